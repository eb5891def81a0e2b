/**
 * Converts pairs to JSON without a loss. `export` writes this format, and `import` and `atomic` read it.
 *
 * ```
 * {"key":"colour","value":"green"}                          plain, text
 * {"key":{"hex":"00ff"},"value":{"hex":"00"}}               plain, bytes
 * {"db":"default","key":["users",1],"json":{"name":"ada"}}  input only: JSON, stored as a V8 value
 * {"db":"default","key":["hits"],"u64":"7"}                 a number of 64 bits
 * {"db":"default","key":["when"],"v8":"ff0f44..."}          a V8 value, byte for byte
 * {"db":"default","key":{"tuple":"210007ffffffffffff"},...} a tuple that JSON would change, as its bytes
 * ```
 *
 * `expires_at` and `ttl_ms` say when a pair ends. `leased` is true for a pair with a lease. `import` skips such pairs,
 * because a file cannot keep a lease alive. `{"no_tuple":"7701"}` is a database key that is not a valid tuple.
 *
 * @module
 */
import { compareBytes } from "../../../packraft/mod.ts";
import {
  type EncodedValue,
  encodeTupleKey,
  encodeV8,
  type Entry,
  type ExpiryOptions,
} from "../../client/mod.ts";
import { tupleIn } from "../../encodings/mod.ts";
import { UsageError } from "../errors.ts";
import { jsonOf } from "./json.ts";
import { jsonExcerpt } from "./render.ts";
import { jsonOfKey, jsonOfPart, partOf, type TypedKey } from "./key_syntax.ts";
import { u64Bytes } from "./value_syntax.ts";

export type JsonObject = Readonly<Record<string, unknown>>;

const encoder = new TextEncoder();
const HEX = /^([0-9a-f]{2})*$/i;

export function pairJson(space: string, entry: Entry, isLeased = false): JsonObject {
  const { key, expiresAt, ttlMs } = entry;
  return {
    ...(space === "" ? {} : { db: space }),
    key: exactJsonOfKey(space, key),
    ...storedJson(entry),
    ...(expiresAt === undefined ? {} : { expires_at: expiresAt.toISOString() }),
    ...(ttlMs === undefined ? {} : { ttl_ms: ttlMs }),
    ...(isLeased ? { leased: true } : {}),
  };
}

/** A NaN has several bit patterns, and each is a key of its own. As parts of a tuple they would all become one. */
function exactJsonOfKey(space: string, key: Uint8Array): unknown {
  const tuple = space === "" ? undefined : tupleIn(key);
  if (tuple === undefined) return jsonOfKey(space, key);
  return compareBytes(encodeTupleKey(tuple), key) === 0 ? tuple.map(jsonOfPart) : { tuple: key.toHex() };
}

function storedJson(entry: Entry): JsonObject {
  if (entry.encoding === "bytes") return { value: jsonOf(entry.value) };
  if (entry.encoding === "u64") return { u64: `${entry.data}` };
  // Never decoded: that is unsafe for untrusted values, and encoding them again could change their bytes and size.
  return { v8: entry.value.toHex() };
}

/**
 * The key in a member of such an object.
 *
 * @param database the database of a tuple key, unless the object names one
 * @param where the place that errors name
 */
export function keyOfJson(key: unknown, database: string, where: string): TypedKey {
  if (Array.isArray(key)) {
    const parts = key.map((part) => partOf(part, where));
    return { space: database, bytes: encodedAt(where, encodeTupleKey, parts) };
  }
  if (typeof key === "object" && key !== null && "tuple" in key) {
    const bytes = bytesOfHex(key.tuple, `${where}: tuple`);
    if (tupleIn(bytes) !== undefined) return { space: database, bytes };
    throw new UsageError(`${where}: the key ${key.tuple} is no tuple; give the line as export wrote it`);
  }
  if (typeof key === "object" && key !== null && "no_tuple" in key) {
    return { space: database, bytes: bytesOfHex(key.no_tuple, `${where}: no_tuple`) };
  }
  return { space: "", bytes: bytesOfJson(key, `${where}: the key`) };
}

/** The value of such an object. It is in one of four members. */
export function valueOfJson(pair: JsonObject, where: string): EncodedValue {
  const given = ["value", "json", "u64", "v8"].filter((name) => pair[name] !== undefined);
  if (given.length !== 1) {
    throw new UsageError(
      `${where} has ${given.join(" and ") || "no value"}; give one of value, json, u64 and v8`,
    );
  }
  const { value, json, u64, v8 } = pair;
  if (json !== undefined) return { value: encodedAt(where, encodeV8, json), encoding: "v8" };
  if (u64 !== undefined) {
    return { value: encodedAt(where, u64Bytes, digitsOfJson(u64, where)), encoding: "u64" };
  }
  if (v8 !== undefined) return { value: bytesOfHex(v8, `${where}: v8`), encoding: "v8" };
  return { value: bytesOfJson(value, `${where}: the value`), encoding: "bytes" };
}

/** The text of a member `u64`. A large number of JSON has lost its last digits when it gets here. */
export function digitsOfJson(u64: unknown, where: string): string {
  if (typeof u64 !== "number" || u64 <= Number.MAX_SAFE_INTEGER) return stringify(u64);
  throw new UsageError(
    `${where}: u64 may have been rounded to ${u64}; give a number above ${Number.MAX_SAFE_INTEGER} in quotes`,
  );
}

export function lifetimeOfJson(
  { expires_at: expiresAt, ttl_ms: ttlMs }: JsonObject,
  where: string,
): ExpiryOptions {
  const time = expiresAt === undefined ? undefined : new Date(stringify(expiresAt));
  if (time !== undefined && !(time.getTime() > 0)) {
    throw new UsageError(
      `${where}: expires_at is ${stringify(expiresAt)}; give a time such as "2030-01-31T12:00:00Z"`,
    );
  }
  if (ttlMs !== undefined && !(typeof ttlMs === "number" && Number.isSafeInteger(ttlMs) && ttlMs > 0)) {
    throw new UsageError(`${where}: ttl_ms is ${jsonExcerpt(ttlMs)}; give a whole number of milliseconds`);
  }
  return { ...(time === undefined ? {} : { expiresAt: time }), ...(ttlMs === undefined ? {} : { ttlMs }) };
}

/** The object in a line of JSON. Throws if the line holds something else. */
export function objectOf(text: string, where: string): JsonObject {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new UsageError(`${where} is no JSON: ${error instanceof Error ? error.message : error}`);
  }
  if (typeof value === "object" && value !== null && !Array.isArray(value)) return value as JsonObject;
  throw new UsageError(
    `${where} is ${text.slice(0, 40)}; give an object, as in {"key":"colour","value":"green"}`,
  );
}

/** Template literals throw on JSON such as `{"toString":1}`. */
function stringify(value: unknown): string {
  return typeof value === "string" ? value : jsonExcerpt(value);
}

function bytesOfJson(data: unknown, what: string): Uint8Array {
  if (typeof data === "string") return encoder.encode(data);
  const hex = typeof data === "object" && data !== null && "hex" in data ? data.hex : undefined;
  if (typeof hex === "string" && HEX.test(hex)) return Uint8Array.fromHex(hex);
  throw new UsageError(`${what} is ${jsonExcerpt(data)}; give text or {"hex":"00ff"}`);
}

function bytesOfHex(hex: unknown, what: string): Uint8Array {
  if (typeof hex === "string" && HEX.test(hex)) return Uint8Array.fromHex(hex);
  throw new UsageError(`${what} is ${jsonExcerpt(hex)}; give pairs of hex digits, as export wrote them`);
}

/** The encoders do not know the place, and refuse what is beyond their limits with a TypeError, as Deno KV does. */
function encodedAt<Data>(where: string, encode: (data: Data) => Uint8Array, data: Data): Uint8Array {
  try {
    return encode(data);
  } catch (error) {
    if (error instanceof UsageError) throw new UsageError(`${where}: ${error.message}`);
    if (error instanceof TypeError) throw new UsageError(`${where}: ${error.message}; give a smaller one`);
    throw error;
  }
}
