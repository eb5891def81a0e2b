/**
 * Converts values between typed text and stored bytes. The values of plain keys are bytes. Those of a database are
 * values of JavaScript: text, unless `--as` names another type.
 *
 * @module
 */
import { type EncodedValue, encodeV8, type Entry } from "../../client/mod.ts";
import { formatV8AsJson, previewV8 } from "../../encodings/mod.ts";
import { textOf } from "../../diagnostics/explain/json.ts";
import type { Arguments } from "../arguments.ts";
import { UsageError } from "../errors.ts";
import { jsonOf } from "./json.ts";
import { escapeJson, lineOf, printable } from "./render.ts";

/** The length of the preview of a value that JSON cannot represent. */
const PREVIEW_CHARACTERS = 10_000;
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
  const json = formatAsJson(entry);
  return json === undefined ? printable(previewV8(entry.value, PREVIEW_CHARACTERS)) : escapeJson(json);
}

/** The same for a value that is printed alone: the output equals what was put. */
export function valueAlone(entry: Entry): string | Uint8Array {
  if (entry.encoding === "bytes") return entry.value;
  const json = entry.encoding === "v8" ? formatAsJson(entry) : undefined;
  return json?.startsWith('"') ? JSON.parse(json) : valueLine(entry);
}

/** A value for programs: data as JSON. What JSON cannot express becomes an object with one member. */
export function valueJson(entry: Entry): unknown {
  if (entry.encoding === "bytes") return jsonOf(entry.value);
  if (entry.encoding === "u64") return { u64: `${entry.data}` };
  const json = formatAsJson(entry);
  return json === undefined ? { v8: entry.value.toHex() } : JSON.parse(json);
}

function formatAsJson({ value }: Entry): string | undefined {
  return formatV8AsJson(value, CHARACTERS_PER_BYTE * value.length + MAX_REPEATED_CHARACTERS);
}
