/**
 * Converts values between typed text and stored bytes. The values of plain keys are bytes. Those of a database are
 * values of JavaScript: text, unless `--as` names another type.
 *
 * @module
 */
import { type EncodedValue, encodeV8, type Entry } from "../client/mod.ts";
import { textOf } from "../explanation/json.ts";
import { readableData, showableData } from "../explanation/showable_data.ts";
import type { Arguments } from "./arguments.ts";
import { UsageError } from "./errors.ts";
import { jsonOf } from "./json.ts";
import { jsonText, lineOf } from "./render.ts";

/** Data with more levels is shown in another form than JSON. */
const MAX_DEPTH = 100;
/** The text of a value may have so many characters for each byte, and so many more for parts that it repeats. */
const CHARACTERS_PER_BYTE = 8;
const MAX_REPEATED_CHARACTERS = 200_000;
const U64_BYTES = 8;
const encoder = new TextEncoder();

/** @param typed a word, or the bytes of a file */
export function typedValue(
  { values }: Pick<Arguments, "values">,
  space: string,
  typed: string | Uint8Array,
): EncodedValue {
  const bytes = typeof typed === "string" ? encoder.encode(typed) : typed;
  const kind = values.get("as") ?? (space === "" ? "bytes" : "text");
  if (kind === "bytes") return { value: bytes, encoding: "bytes" };
  const text = textOf(bytes);
  if (text === undefined) {
    throw new UsageError("the value is no UTF-8 text; give --as bytes to store it as it is");
  }
  switch (kind) {
    case "text":
      return { value: encodeV8(text), encoding: "v8" };
    case "json":
      return { value: encodeV8(parsed(text)), encoding: "v8" };
    case "u64":
      return { value: u64Bytes(text.trim()), encoding: "u64" };
    default:
      throw new UsageError(`--as ${kind} is not known; give text, json, bytes or u64`);
  }
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new UsageError(`the value is no JSON: ${error instanceof Error ? error.message : error}`);
  }
}

/** 8 bytes, little-endian. */
export function u64Bytes(text: string): Uint8Array {
  const number = /^\d{1,20}$/.test(text) ? BigInt(text) : -1n;
  if (number < 0n || number >= 2n ** 64n) {
    throw new UsageError(`${text} is no number of 64 bits; give 0 to 18446744073709551615`);
  }
  const bytes = new Uint8Array(U64_BYTES);
  new DataView(bytes.buffer).setBigUint64(0, number, true);
  return bytes;
}

/** A value in one line for people: text unchanged, data as JSON. */
export function valueLine(entry: Entry): string {
  if (entry.encoding === "bytes") return lineOf(entry.value);
  if (entry.encoding === "u64") return `${entry.data}`;
  const shown = showable(entry);
  if ("instead" in shown) return shown.instead;
  return isPlainData(shown.data) ? jsonText(shown.data) : shownData(shown.data);
}

/** The same for a value that is printed alone: the output equals what was put. */
export function valueAlone(entry: Entry): string | Uint8Array {
  if (entry.encoding === "bytes") return entry.value;
  const data = entry.encoding === "v8" ? readableData(entry.value)?.data : undefined;
  return typeof data === "string" ? data : valueLine(entry);
}

/** A value for programs: data as JSON. What JSON cannot express becomes an object with one member. */
export function valueJson(entry: Entry): unknown {
  if (entry.encoding === "bytes") return jsonOf(entry.value);
  if (entry.encoding === "u64") return { u64: `${entry.data}` };
  const shown = showable(entry);
  return "data" in shown && isPlainData(shown.data) ? shown.data : { v8: entry.value.toHex() };
}

/** Whether JSON can express the data. With `isExact`, no object may be named twice: JSON would make two of it. */
export function isPlainData(data: unknown, { isExact = false } = {}): boolean {
  // The objects around the present part; if exact, all that were met.
  const met = new Set<object>();
  const isPlain = (part: unknown, depth: number): boolean => {
    if (depth > MAX_DEPTH) return false;
    if (part === null || typeof part === "string" || typeof part === "boolean") return true;
    if (typeof part === "number") return Number.isFinite(part) && !Object.is(part, -0);
    if (typeof part !== "object" || met.has(part)) return false;
    if (!(Array.isArray(part) ? isPlainList(part) : Object.getPrototypeOf(part) === Object.prototype)) {
      return false;
    }
    met.add(part);
    const areMembersPlain = Object.values(part).every((member) => isPlain(member, depth + 1));
    if (!isExact) met.delete(part);
    return areMembersPlain;
  };
  return isPlain(data, 0);
}

/** Whether an array has no holes, and no members with names. Those would come after the last index. */
function isPlainList(list: readonly unknown[]): boolean {
  const keys = Object.keys(list);
  return keys.length === list.length && (keys.length === 0 || keys.at(-1) === `${list.length - 1}`);
}

function showable({ value }: Entry) {
  const characters = CHARACTERS_PER_BYTE * value.length + MAX_REPEATED_CHARACTERS;
  return showableData(value, { characters, partCharacters: Infinity, depth: MAX_DEPTH });
}

function shownData(data: unknown): string {
  const text = Deno.inspect(data, { compact: true, breakLength: Infinity, colors: false, depth: MAX_DEPTH });
  return lineOf(encoder.encode(text));
}
