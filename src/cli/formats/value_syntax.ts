/**
 * Parses and formats values. Unless `--as` is set, plain keys store bytes and tuple keys store V8-serialized
 * strings.
 *
 * @module
 */
import { hasPlainKeys } from "../../../packraft/mod.ts";
import type { EncodedValue, Entry } from "../../client/mod.ts";
import { formatV8AsJson, previewV8, runToEnd } from "../../formats/deno_kv/mod.ts";
import { encodeValueAs, keyToJson, metadataToJson } from "../../formats/mod.ts";
import type { Arguments } from "../arguments.ts";
import { bytesToJson } from "./json.ts";
import { escapeBytes, escapeJson, printable } from "./render.ts";

/** The length of the preview of a value that JSON cannot represent. */
const PREVIEW_CHARACTERS = 10_000;
/** Caps the formatted size: this many characters per byte, plus a fixed allowance for repeated references. */
const CHARACTERS_PER_BYTE = 8;
const MAX_REPEATED_CHARACTERS = 200_000;
const encoder = new TextEncoder();

/** @param input an argument or the contents of a file */
export function parseValue(
  { values }: Pick<Arguments, "values">,
  database: string,
  input: string | Uint8Array,
): EncodedValue {
  const bytes = typeof input === "string" ? encoder.encode(input) : input;
  const kind = values.get("as") ?? (hasPlainKeys(database) ? "bytes" : "text");
  return runToEnd(encodeValueAs(kind, bytes, "--as "));
}

/** One line: bytes as escaped text, and structured values as JSON. */
export function formatValue(entry: Entry): string {
  if (entry.encoding === "bytes") return escapeBytes(entry.value);
  if (entry.encoding === "u64") return `${entry.data}`;
  const json = formatAsJson(entry);
  return json === undefined ? printable(previewV8(entry.value, PREVIEW_CHARACTERS)) : escapeJson(json);
}

/** For `get`: bytes and strings are returned exactly as they were written. */
export function formatRawValue(entry: Entry): string | Uint8Array {
  if (entry.encoding === "bytes") return entry.value;
  const json = entry.encoding === "v8" ? formatAsJson(entry) : undefined;
  return json?.startsWith('"') ? JSON.parse(json) : formatValue(entry);
}

/** Values that JSON cannot represent become tagged objects, such as `{"u64":"7"}`. */
export function valueToJson(entry: Entry): unknown {
  if (entry.encoding === "bytes") return bytesToJson(entry.value);
  if (entry.encoding === "u64") return { u64: `${entry.data}` };
  const json = formatAsJson(entry);
  return json === undefined ? { v8: entry.value.toHex() } : JSON.parse(json);
}

export function readEntryToJson(database: string, entry: Entry, isKeysOnly = false): Record<string, unknown> {
  return {
    key: keyToJson(database, entry.key),
    ...!isKeysOnly && { value: valueToJson(entry) },
    ...metadataToJson(entry),
  };
}

function formatAsJson({ value }: Entry): string | undefined {
  return formatV8AsJson(value, CHARACTERS_PER_BYTE * value.length + MAX_REPEATED_CHARACTERS);
}
