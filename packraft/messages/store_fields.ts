/**
 * The names and fields that the key-value store's messages share.
 *
 * @module
 */
import { MAX_DATABASE_NAME_BYTES, MAX_KEY_BYTES } from "../limits.ts";
import { bytes, oneOf, record, type Schema, text } from "../schema.ts";

/**
 * Schema for a database name. {@linkcode hasPlainKeys} tells from the name whether the database's keys are
 * plain bytes or tuples.
 */
export const DATABASE_NAME: Schema<string> = text({ max: MAX_DATABASE_NAME_BYTES });
/** The database used when none is specified. */
export const DEFAULT_DATABASE = "default";
/** The key-value state machine's name, recorded in every file of its data directory. */
export const KEY_VALUE_NAME = "key-value";
/** The database that stores locks. Each key starts with the lock's database and name. */
export const LOCK_DATABASE = "drafty.locks";
/** The database that etcd's API serves. It always has history. */
export const ETCD_DATABASE = "etcd";

/**
 * Whether a database's keys and values are plain bytes by convention, rather than tuples and JavaScript
 * values.
 */
export function hasPlainKeys(database: string): boolean {
  return database === "" || database === ETCD_DATABASE;
}

/** A range bound; empty means unbounded. The successor of the longest key needs one extra byte. */
export const BOUND: Schema<Uint8Array> = bytes({ max: MAX_KEY_BYTES + 1 });

/** How a value's bytes are interpreted. */
export type Encoding =
  | "bytes"
  /** A JavaScript value, serialised by V8. */
  | "v8"
  /** An unsigned 64-bit little-endian integer. */
  | "u64";
/** Schema for {@linkcode Encoding}. */
export const ENCODING: Schema<Encoding> = oneOf(
  "bytes",
  "v8",
  "u64",
);

/** The half-open range `[from, before)`. An empty bound means unbounded. */
export type KeyRange = { readonly from: Uint8Array; readonly before: Uint8Array };
/** Schema for {@linkcode KeyRange}. */
export const KEY_RANGE: Schema<KeyRange> = record({ from: BOUND, before: BOUND });
