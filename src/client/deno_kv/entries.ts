/**
 * Converts keys and values between their Deno KV and store representations.
 *
 * @module
 */
import { type Encoding, formatVersionstamp, type Range, type StoredEntry } from "../../../packraft/mod.ts";
import {
  decodeTupleKey,
  decodeU64,
  decodeV8,
  encodeTupleKey,
  encodeU64,
  encodeV8,
  type TupleKey,
} from "../../encodings/mod.ts";
import { nextKey } from "../store/keys.ts";
import type { KvEntry, KvEntryMaybe, KvKey } from "./types.ts";
import { createU64, isU64 } from "./u64.ts";

export function encodeKey(key: KvKey): Uint8Array {
  if (!Array.isArray(key)) throw new TypeError(`key must be an array: received ${typeof key}`);
  return encodeTupleKey(key as TupleKey);
}

/** The range that contains only this key. */
export function singleKeyRange(key: KvKey): Range {
  const from = encodeKey(key);
  return { from, before: nextKey(from), limit: 1, reverse: false, select: "entries" };
}

export function encodeValue(value: unknown): { readonly value: Uint8Array; readonly encoding: Encoding } {
  if (isU64(value)) return { value: encodeU64(value.value), encoding: "u64" };
  const isBytes = ArrayBuffer.isView(value) &&
    Object.prototype.toString.call(value) === "[object Uint8Array]";
  return isBytes
    ? { value: value as Uint8Array, encoding: "bytes" }
    : { value: encodeV8(value), encoding: "v8" };
}

export function toKvEntry<T>({ key, value, encoding, version }: StoredEntry): KvEntry<T> {
  return {
    key: decodeTupleKey(key),
    value: decodeValue(value, encoding) as T,
    versionstamp: formatVersionstamp(version),
  };
}

export function toKvEntryMaybe<T>(key: KvKey, entry: StoredEntry | undefined): KvEntryMaybe<T> {
  return entry === undefined ? { key, value: null, versionstamp: null } : toKvEntry<T>(entry);
}

function decodeValue(value: Uint8Array, encoding: Encoding): unknown {
  switch (encoding) {
    case "bytes":
      return value.slice(); // callers may access the underlying buffer
    case "v8":
      return decodeV8(value);
    case "u64":
      return createU64(decodeU64(value) ?? 0n);
  }
}
