/**
 * Parses and formats values. Unless `--as` is set, plain keys store bytes and tuple keys store V8-serialized
 * strings.
 *
 * @module
 */
import { type EncodedValue, encodeV8, type Entry } from "../../client/mod.ts";
import { formatV8AsJson, previewV8 } from "../../encodings/mod.ts";
import { tryDecodeUtf8 } from "../../diagnostics/explain/json.ts";
import type { Arguments } from "../arguments.ts";
import { UsageError } from "../errors.ts";
import { bytesToJson } from "./json.ts";
import { escapeBytes, escapeJson, printable } from "./render.ts";

/** The length of the preview of a value that JSON cannot represent. */
const PREVIEW_CHARACTERS = 10_000;
/** Caps the formatted size: this many characters per byte, plus a fixed allowance for repeated references. */
const CHARACTERS_PER_BYTE = 8;
const MAX_REPEATED_CHARACTERS = 200_000;
const U64_BYTES = 8;
const encoder = new TextEncoder();

/** @param input an argument or the contents of a file */
export function parseValue(
  { values }: Pick<Arguments, "values">,
  database: string,
  input: string | Uint8Array,
): EncodedValue {
  const bytes = typeof input === "string" ? encoder.encode(input) : input;
  const kind = values.get("as") ?? (database === "" ? "bytes" : "text");
  if (kind === "bytes") return { value: bytes, encoding: "bytes" };
  const text = tryDecodeUtf8(bytes);
  if (text === undefined) {
    throw new UsageError("the value is not valid UTF-8; use --as bytes to store it unchanged");
  }
  switch (kind) {
    case "text":
      return { value: encodeV8(text), encoding: "v8" };
    case "json":
      return { value: encodeV8(parseJson(text)), encoding: "v8" };
    case "u64":
      return { value: u64Bytes(text.trim()), encoding: "u64" };
    default:
      throw new UsageError(`invalid --as ${kind}: expected text, json, bytes or u64`);
  }
}

export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new UsageError(`the value is not valid JSON: ${error instanceof Error ? error.message : error}`);
  }
}

/** Parses a signed integer. The client checks its range. */
export function parseAmount(text: string): bigint {
  if (/^-?\d{1,20}$/.test(text)) return BigInt(text);
  throw new UsageError(`invalid amount ${text}: expected a 64-bit integer, such as 5 or -1`);
}

/** 8 bytes, little-endian. */
export function u64Bytes(text: string): Uint8Array {
  const number = /^\d{1,20}$/.test(text) ? BigInt(text) : -1n;
  if (number < 0n || number >= 2n ** 64n) {
    throw new UsageError(`invalid u64 ${text}: expected an integer from 0 to 18446744073709551615`);
  }
  const bytes = new Uint8Array(U64_BYTES);
  new DataView(bytes.buffer).setBigUint64(0, number, true);
  return bytes;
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

function formatAsJson({ value }: Entry): string | undefined {
  return formatV8AsJson(value, CHARACTERS_PER_BYTE * value.length + MAX_REPEATED_CHARACTERS);
}
