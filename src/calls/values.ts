/**
 * Encodes values and jobs by the rules of `docs/reference/values.md`.
 *
 * @module
 */
import { type Encoding, hasPlainKeys, MAX_VALUE_BYTES } from "../../packraft/mod.ts";
import { encodeJsonAsV8, encodeU64, encodeV8, isU64, type Sliced, toSerializable } from "../encodings/mod.ts";
import { Entry } from "./entry.ts";
import { formatCause, RequestError } from "./errors.ts";
import { checkedValue, isBytes } from "./inputs.ts";

const ENCODINGS: ReadonlySet<unknown> = new Set<Encoding>(["bytes", "v8", "u64"]);
/** Up to this size, a value that is too large is still encoded, so that the error can give its size. */
const MAX_MEASURED_BYTES = 8 * MAX_VALUE_BYTES;

/** A value with an explicit encoding. */
export interface EncodedValue {
  /** The bytes of the value. */
  readonly value: Uint8Array;
  /** How `value` is encoded. */
  readonly encoding: Encoding;
}

/**
 * A value that can be written to a key. Strings are stored as UTF-8, bytes and an `EncodedValue` unchanged,
 * and anything else as JSON. In a database other than "etcd", strings and structured data are V8-serialized
 * instead, as in Deno KV. A `KvU64` is stored as a 64-bit counter.
 */
export type Value = string | Uint8Array | EncodedValue | number | boolean | null | object;

/** How text and structured data are stored: as UTF-8 and JSON in "bytes", or as JavaScript values in "v8". */
export type DataEncoding = "bytes" | "v8";

/**
 * The encoding of queue messages other than byte arrays. A job is stored as a JavaScript value in every
 * database, so that its handler need not parse it.
 */
export const JOB_ENCODING: DataEncoding = "v8";

/**
 * Returns the encoding in which a database stores text and structured data. Plain and etcd keys use "bytes",
 * which curl and etcdctl can read, and other databases use "v8", which Deno KV can read.
 */
export function defaultEncoding(database: string): DataEncoding {
  return hasPlainKeys(database) ? "bytes" : "v8";
}

/** Encodes the argument of `put()` or `set()`. */
export function encodedValue(database: string, value: Value): EncodedValue {
  if (typeof value === "string") return encodeText(defaultEncoding(database), value);
  if (isBytes(value)) return { value: checkedValue(value), encoding: "bytes" };
  if (isU64(value)) return { value: encodeU64(value.value), encoding: "u64" };
  if (isEncodedValue(value)) {
    // Reject extra fields, which are probably misplaced options. An `Entry` is exempt, so that the result of
    // a read can be written back as a value.
    const extra = Object.keys(value).find((name) => name !== "value" && name !== "encoding");
    if (extra !== undefined && !(value instanceof Entry)) {
      throw new RequestError(
        `value: unknown field ${
          JSON.stringify(extra)
        }; pass { value, encoding }, and options as the next argument`,
        "unknownOption",
      );
    }
    return { value: checkedValue(value.value), encoding: value.encoding };
  }
  return encodeData(defaultEncoding(database), value);
}

/**
 * Whether the value is `{ value: bytes, encoding }` with a known encoding. JSON data cannot contain bytes, so
 * it never matches.
 */
function isEncodedValue(value: Value): value is EncodedValue {
  return typeof value === "object" && value !== null && !ArrayBuffer.isView(value) && "encoding" in value &&
    "value" in value &&
    ArrayBuffer.isView(value.value) && ENCODINGS.has(value.encoding);
}

/** Encodes a string as a stored value, in UTF-8 or in V8's format. The inverse of `Entry.text`. */
export function encodeText(encoding: DataEncoding, text: string): EncodedValue {
  return { value: checkedValue(encoding === "v8" ? encodeV8(text) : text), encoding };
}

/**
 * Serializes structured data as a stored value, in JSON for "bytes" or in V8's format. The inverse of
 * `Entry.json()`.
 */
export function encodeData(encoding: DataEncoding, value: unknown): EncodedValue {
  let serialized: string | Uint8Array | undefined;
  try {
    serialized = encoding === "v8"
      ? encodeV8(toSerializable(value, "v8", "value"))
      : JSON.stringify(toSerializable(value, "json", "value", MAX_MEASURED_BYTES));
  } catch (error) {
    throw new RequestError(`cannot serialize the value: ${formatCause(error)}`, "notJson");
  }
  if (value === undefined || serialized === undefined) {
    throw new RequestError("value is undefined; use null, or delete the key", "notJson");
  }
  return { value: checkedValue(serialized), encoding };
}

/**
 * Like {@linkcode encodeData}, for a result of `JSON.parse`, which needs no check that it is serializable.
 * This is a generator, so that a node can spread the conversion of a large value over several event loop
 * iterations.
 */
export function* encodeParsedJson(encoding: DataEncoding, json: unknown): Sliced<EncodedValue> {
  if (encoding === "bytes") return encodeText(encoding, JSON.stringify(json));
  return { value: yield* encodeJsonAsV8(json), encoding };
}
