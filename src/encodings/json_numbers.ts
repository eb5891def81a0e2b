/**
 * Finds the numbers that `JSON.parse` would change. JavaScript's numbers are doubles, so the id
 * 1234567890123456789 comes back as 1234567890123456800, and 1e400 as Infinity.
 *
 * What counts is whether an integer prints with the same digits, not whether a double can hold it.
 * 1212161655204048896 is a double, but its readers would see 1212161655204049000. It follows that any number
 * that drafty prints is accepted again.
 *
 * @module
 */
import { truncate } from "./excerpts.ts";
import { formatFieldPath } from "./field_path.ts";

/**
 * Matches text with a number that parsing might change, which takes at least 16 digits or a three-digit
 * exponent. Most documents have neither.
 */
const LARGE_NUMBER = /\d{16}|\d[eE]\+?\d{3}/;

/** The position in one enclosing array or object. */
interface Level {
  index: number;
  /** Where the current field's name starts in the text; -1 in an array. */
  nameAt: number;
}

/**
 * Describes the first integer to which `JSON.parse` would give other digits, or number that would overflow.
 * Returns undefined if there is none. The caller appends advice on how to fix it.
 *
 * @param json valid JSON
 * @param skipped the path of an object's field whose numbers do not count
 * @returns for example "the number 9007199254740993 at users[0].id would become 9007199254740992"
 */
export function describeChangedNumber(json: string, skipped?: readonly string[]): string | undefined {
  if (!LARGE_NUMBER.test(json)) return undefined;
  const path: Level[] = [];
  let level: Level = { index: 0, nameAt: -1 };
  let stringAt = 0;
  const isInField = (name: string, depth: number) => json.startsWith(`"${name}"`, path[depth]?.nameAt ?? 0);
  // This loop blocks the event loop until it ends, so for speed it tracks offsets instead of creating
  // strings.
  for (let at = 0; at < json.length; at++) {
    const character = json[at];
    if (character === '"') {
      stringAt = at;
      at = findStringEnd(json, at) - 1;
    } else if (character === ",") {
      level.index++;
    } else if (character === ":") {
      level.nameAt = stringAt;
    } else if (character === "[" || character === "{") {
      level = { index: 0, nameAt: -1 };
      path.push(level);
    } else if (character === "]" || character === "}") {
      path.pop();
      level = path.at(-1) ?? level;
    } else if (character === "-" || isDigit(json, at)) {
      const end = findNumberEnd(json, at);
      const token = end - at < "1e400".length ? undefined : json.slice(at, end);
      if (token !== undefined && wouldChange(token) && !skipped?.every(isInField)) {
        return `the number ${truncate(token)}${formatLocation(json, path)} would become ${Number(token)}`;
      }
      at = end - 1;
    }
  }
  return undefined;
}

function formatLocation(json: string, path: readonly Level[]): string {
  const fields = path.map(({ index, nameAt }) =>
    nameAt < 0 ? index : JSON.parse(json.slice(nameAt, findStringEnd(json, nameAt)))
  );
  return fields.length === 0 ? "" : ` at ${formatFieldPath(fields)}`;
}

function findStringEnd(json: string, start: number): number {
  let at = start + 1;
  while (at < json.length && json[at] !== '"') at += json[at] === "\\" ? 2 : 1;
  return at + 1;
}

function findNumberEnd(json: string, start: number): number {
  for (let at = start + 1; at < json.length; at++) {
    if (isDigit(json, at)) continue;
    const next = json[at];
    if (next !== "." && next !== "e" && next !== "E" && next !== "+" && next !== "-") return at;
  }
  return json.length;
}

function isDigit(json: string, at: number): boolean {
  const code = json.charCodeAt(at);
  return code >= 0x30 && code <= 0x39;
}

function wouldChange(token: string): boolean {
  if (!LARGE_NUMBER.test(token)) return false;
  const number = Number(token);
  const isInteger = /^-?\d+$/.test(token);
  return isInteger ? `${number}` !== token : !Number.isFinite(number);
}
