/**
 * Keys and values as a person reads them: plain ones as text, those of a database as a program would write them.
 *
 * @module
 */
import { decodeTupleKey, decodeV8, type EncodedValue, Entry } from "../../client/mod.ts";
import { textOf } from "../../explanation/json.ts";

/** A pair for the page. */
export interface ShownPair {
  readonly key: string;
  readonly value: string;
  /** How long it has left; null if it has no such end. */
  readonly ttlMs: number | null;
}

/** A longer value is cut: the page is for looking, and a value may have a megabyte. */
const MAX_CHARACTERS = 2_000;
/**
 * A value holds an object once, however often it names it, but its text repeats the object each time. So 10 KB can make
 * a text of 100 MB, and hold up the node for seconds. A text may be longer than its value by about this much.
 */
const MAX_REPEATED_CHARACTERS = 200_000;
/** `Deno.inspect` names the parts at this depth, and shows nothing of what is in them. */
const MAX_DEPTH = 5;
const DATE_CHARACTERS = 24;

export function shownPair(space: string, entry: Entry): ShownPair {
  return {
    key: shownKey(space, entry.key),
    value: shownValue(entry),
    ttlMs: entry.ttlMs ?? null,
  };
}

export function shownKey(space: string, key: Uint8Array): string {
  return space === "" ? shownBytes(key) : shownData(decodeTupleKey(key));
}

export function shownValue({ value, encoding }: EncodedValue): string {
  if (encoding === "bytes") return cut(shownBytes(value.subarray(0, MAX_CHARACTERS * 2)));
  if (encoding === "v8") return shownV8(value);
  return `${new DataView(value.buffer, value.byteOffset).getBigUint64(0, true)}`;
}

function shownV8(value: Uint8Array): string {
  const data = decodeV8(value);
  return isTextWithin(value.length + MAX_REPEATED_CHARACTERS, data)
    ? cut(shownData(data))
    : `(${value.length} bytes, with too many repeated parts to show)`;
}

/** Whether the text of the data has at most about so many characters. A part counts each time that it is named. */
function isTextWithin(maxCharacters: number, data: unknown): boolean {
  let left = maxCharacters;
  const walk = (part: unknown, depth: number): boolean => {
    left -= 1 + charactersOf(part);
    if (left < 0) return false;
    if (typeof part !== "object" || part === null || depth > MAX_DEPTH) return true;
    return partsOf(part).every((inner) => walk(inner, depth + 1));
  };
  return walk(data, 0);
}

/** About how long the text of a part is, without the parts in it. */
function charactersOf(part: unknown): number {
  // Decimal digits are slow to make, and none is left out.
  if (typeof part === "bigint") return 4 * part.toString(16).length;
  if (typeof part === "string" || part instanceof String) return Math.min(part.length, MAX_CHARACTERS);
  if (part instanceof Error) return part.stack?.length ?? 0;
  if (part instanceof RegExp) return part.source.length;
  if (ArrayBuffer.isView(part) || part instanceof ArrayBuffer) {
    return Math.min(part.byteLength, MAX_CHARACTERS);
  }
  return part instanceof Date ? DATE_CHARACTERS : 0;
}

function partsOf(data: object): unknown[] {
  if (data instanceof Map) return [...data].flat();
  if (data instanceof Set) return [...data];
  if (data instanceof Error) return [data.cause];
  if (ArrayBuffer.isView(data) || data instanceof String) return [];
  return Array.isArray(data) ? Object.values(data) : Object.entries(data).flat();
}

function shownBytes(bytes: Uint8Array): string {
  return textOf(bytes) ?? `bytes ${bytes.toHex()}`;
}

function shownData(data: unknown): string {
  return Deno.inspect(data, { compact: true, breakLength: Infinity, strAbbreviateSize: MAX_CHARACTERS });
}

/** A copy: in V8 a slice keeps the whole text in memory. */
function cut(text: string): string {
  return text.length > MAX_CHARACTERS ? structuredClone(`${text.slice(0, MAX_CHARACTERS)}…`) : text;
}
