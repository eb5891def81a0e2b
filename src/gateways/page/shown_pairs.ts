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
 * a text of 100 MB, and hold up the node for seconds. Each repetition counts as if it were the whole value.
 */
const MAX_REPEATED_BYTES = 1_000_000;
/** `Deno.inspect` names the parts at this depth, and shows nothing of what is in them. */
const MAX_DEPTH = 5;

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
  return repeatsAtMost(MAX_REPEATED_BYTES / value.length, data)
    ? cut(shownData(data))
    : `(${value.length} bytes, with too many repeated parts to show)`;
}

/** Whether a walk through the data comes to an object again at most so many times. */
function repeatsAtMost(maxRepeats: number, data: unknown): boolean {
  const seen = new Set<object>();
  let repeats = 0;
  const walk = (part: unknown, depth: number): boolean => {
    if (typeof part !== "object" || part === null || depth > MAX_DEPTH) return true;
    if (seen.has(part) && ++repeats > maxRepeats) return false;
    seen.add(part);
    return partsOf(part).every((inner) => walk(inner, depth + 1));
  };
  return walk(data, 0);
}

function partsOf(data: object): unknown[] {
  if (data instanceof Map) return [...data].flat();
  if (data instanceof Set) return [...data];
  if (data instanceof Error) return [data.cause];
  return ArrayBuffer.isView(data) || data instanceof String ? [] : Object.values(data);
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
