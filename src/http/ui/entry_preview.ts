/**
 * Keys and values as a person reads them: plain ones as text, those of a database as a program would write them.
 *
 * @module
 */
import { type EncodedValue, Entry } from "../../client/mod.ts";
import { previewV8, tupleIn } from "../../encodings/mod.ts";
import { textOf } from "../../diagnostics/explain/json.ts";

/** A pair for the page. */
export interface ShownPair {
  readonly key: string;
  readonly value: string;
  /** How long it has left; null if it has no such end. */
  readonly ttlMs: number | null;
}

/** A longer value is cut: the page is for looking, and a value may have a megabyte. */
const MAX_CHARACTERS = 2_000;
/** In UTF-8. */
const MAX_CHARACTER_BYTES = 4;

export function shownPair(space: string, entry: Entry): ShownPair {
  return {
    key: shownKey(space, entry.key),
    value: shownValue(entry),
    ttlMs: entry.ttlMs ?? null,
  };
}

export function shownKey(space: string, key: Uint8Array): string {
  const tuple = space === "" ? undefined : tupleIn(key);
  return tuple === undefined ? shownBytes(key) : shownData(tuple);
}

export function shownValue({ value, encoding }: EncodedValue): string {
  if (encoding === "bytes") return cut(shownBytes(beginningOf(value)));
  if (encoding === "v8") return previewV8(value, MAX_CHARACTERS);
  return `${new DataView(value.buffer, value.byteOffset).getBigUint64(0, true)}`;
}

/** Enough bytes for more characters than are shown. They end between two characters, or text would look like bytes. */
function beginningOf(value: Uint8Array): Uint8Array {
  const least = MAX_CHARACTER_BYTES * (MAX_CHARACTERS + 1);
  const goesOn = (at: number) => ((value[at] ?? 0) & 0xc0) === 0x80;
  let end = least;
  while (end < least + MAX_CHARACTER_BYTES && goesOn(end)) end++;
  return value.subarray(0, end);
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
