/**
 * Keys, values and ranges as callers give them. Plain keys are bytes or text. The keys of a database are tuples, given
 * as arrays. The library refuses one in place of the other: nobody would find a tuple among plain keys, and a plain key
 * in a database would make every read of Deno KV fail that meets it.
 *
 * @module
 */
import {
  afterAllWith,
  compareBytes,
  type Encoding,
  MAX_KEY_BYTES,
  MAX_SPACE_NAME_BYTES,
  MAX_VALUE_BYTES,
  type Range,
} from "../../../packraft/mod.ts";
import {
  decodeTupleKey,
  encodeTupleKey,
  encodeV8,
  prefixRangeOf,
  type TupleKey,
} from "../../encodings/mod.ts";
import { RequestError } from "../errors.ts";
import { checkedBytes } from "../inputs.ts";
import { kindOf } from "../options.ts";
import { type OptionSchema, validateOptions } from "../validation.ts";
import { Entry } from "./entry.ts";

/** Bytes or text; in a database a tuple, or the bytes of an encoded tuple. */
export type Key = string | Uint8Array | TupleKey;

/** A value with an encoding that the caller chooses. */
export interface EncodedValue {
  /** The bytes of the value. */
  readonly value: Uint8Array;
  /** What the bytes mean. */
  readonly encoding: Encoding;
}

/** Bytes, or text. Text is sent as UTF-8; a database stores it as a JavaScript string. */
export type Value = string | Uint8Array | EncodedValue;

/** A part of a space, in the order of its keys. An empty object selects the whole space. */
export interface Selector {
  /** What the keys begin with. As in Deno KV, a tuple selects the longer tuples that begin with it, and not itself. */
  readonly prefix?: Key | undefined;
  /** The first key of the range. */
  readonly start?: Key | undefined;
  /** The end of the range; this key is not in it. */
  readonly end?: Key | undefined;
}

export const SELECTOR_OPTIONS: OptionSchema<Selector> = { prefix: "any", start: "any", end: "any" };
const NOTHING = new Uint8Array();

/**
 * @param space "" for plain keys, else the name of a database
 * @param maxBytes by default the length of the longest key in the store, so that every listed key can be read, removed
 * and written again
 */
export function keyBytes(space: string, key: Key, maxBytes = MAX_KEY_BYTES): Uint8Array {
  const bytes = boundBytes(space, key);
  if (bytes.length > 0 && bytes.length <= maxBytes) return bytes;
  throw new RequestError(`key has ${bytes.length} B; give 1 to ${maxBytes}`);
}

function boundBytes(space: string, key: Key): Uint8Array {
  if (space === "") {
    if (!Array.isArray(key)) return checkedBytes("key", key as string | Uint8Array, MAX_KEY_BYTES);
    throw new RequestError("key is an array; plain keys are text or bytes, and client.database() has tuples");
  }
  if (typeof key === "string") {
    throw new RequestError(
      `key is ${JSON.stringify(key)}; a database has tuples: give [${JSON.stringify(key)}]`,
    );
  }
  try {
    if (Array.isArray(key)) return encodeTupleKey(key as TupleKey);
    decodeTupleKey(key as Uint8Array);
    return key as Uint8Array;
  } catch (error) {
    throw new RequestError(`key is no tuple: ${error instanceof Error ? error.message : error}`);
  }
}

export function encodedValue(space: string, value: Value): EncodedValue {
  if (typeof value === "string" && space !== "") return { value: encodeV8(value), encoding: "v8" };
  if (typeof value === "object" && value !== null && "encoding" in value) {
    // An entry that was read can be written back as a value. In any other object, an extra field is a mistake.
    const extra = Object.keys(value).find((name) => name !== "value" && name !== "encoding");
    if (extra !== undefined && !(value instanceof Entry)) {
      throw new RequestError(
        `value: unknown field ${
          JSON.stringify(extra)
        }; pass { value, encoding }, and options as the next argument`,
        "unknownOption",
      );
    }
    return { value: checkedBytes("value", value.value, MAX_VALUE_BYTES), encoding: value.encoding };
  }
  return { value: checkedBytes("value", value, MAX_VALUE_BYTES), encoding: "bytes" };
}

/** The bounds of a selector in bytes. An empty bound is none. */
export function boundsOf(space: string, selector: Selector): Pick<Range, "from" | "before"> {
  requireSelector(selector);
  const { prefix, start, end } = selector;
  const bounds = { from: NOTHING as Uint8Array, before: NOTHING as Uint8Array };
  if (prefix !== undefined) {
    const bytes = boundBytes(space, prefix);
    Object.assign(bounds, space === "" ? { from: bytes, before: afterAllWith(bytes) } : prefixRangeOf(bytes));
  }
  if (start !== undefined) {
    const bytes = boundBytes(space, start);
    if (compareBytes(bytes, bounds.from) > 0) bounds.from = bytes;
  }
  if (end !== undefined) {
    const bytes = boundBytes(space, end);
    if (bytes.length === 0) {
      throw new RequestError("end is empty, and no key comes before that; leave it out");
    }
    if (bounds.before.length === 0 || compareBytes(bytes, bounds.before) < 0) bounds.before = bytes;
  }
  return bounds;
}

/** Where no types are checked, `deleteRange("users/")` or `{ from, to }` would otherwise delete everything. */
function requireSelector(selector: Selector): void {
  const kind = kindOf(selector);
  if (kind !== "an object") {
    throw new RequestError(`a range is ${kind}; give { prefix }, or { start, end }`);
  }
  validateOptions("range selector", selector, SELECTOR_OPTIONS);
}

/** The bounds of a range to delete. A bound that is undefined by mistake must not select everything. */
export function boundsToDelete(space: string, selector: Selector): Pick<Range, "from" | "before"> {
  const bounds = boundsOf(space, selector);
  const forgotten = Object.entries(selector).find(([, bound]) => bound === undefined);
  if (forgotten === undefined) return bounds;
  throw new RequestError(`${forgotten[0]} is undefined; give a key, or {} to delete all`);
}

/** The first key after this one. */
export function nextKey(key: Uint8Array): Uint8Array {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}

export function checkedDatabase(name: string): string {
  if (typeof name !== "string") throw new RequestError(`database name must be a string, got ${kindOf(name)}`);
  const { length } = new TextEncoder().encode(name);
  if (length > 0 && length <= MAX_SPACE_NAME_BYTES) return name;
  throw new RequestError(`the name of a database has ${length} B; give 1 to ${MAX_SPACE_NAME_BYTES}`);
}
