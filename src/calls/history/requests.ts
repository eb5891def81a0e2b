/**
 * The requests and responses of history reads. They mirror etcd's v3 API, and omitted fields have protobuf's
 * defaults.
 *
 * @module
 */
import {
  compareBytes,
  type HistoryEntry,
  type HistoryRead,
  type KeyRange,
  MAX_KEY_BYTES,
  nextKey,
} from "../../../packraft/mod.ts";
import { historyError } from "./errors.ts";

export const EMPTY: Uint8Array = new Uint8Array();

export interface KeySpan {
  readonly key: Uint8Array;
  /**
   * The end of the range, exclusive. Empty selects only `key`, and a single zero byte selects all keys from
   * `key` on.
   */
  readonly rangeEnd?: Uint8Array;
}

export interface RangeRequest extends KeySpan {
  readonly limit?: number;
  readonly revision?: number;
  readonly sortOrder?: "none" | "ascend" | "descend";
  readonly sortTarget?: "key" | "writeCount" | "createRevision" | "modRevision" | "value";
  readonly serializable?: boolean;
  readonly keysOnly?: boolean;
  readonly countOnly?: boolean;
  readonly minModRevision?: number;
  readonly maxModRevision?: number;
  readonly minCreateRevision?: number;
  readonly maxCreateRevision?: number;
}

export interface RangeResponse<Kv = HistoryEntry> {
  readonly revision: number;
  readonly kvs: readonly Kv[];
  readonly more: boolean;
  readonly count: number;
}

export interface WatchRequest extends KeySpan {
  /** The first revision to deliver, inclusive. By default the watch starts after the current revision. */
  readonly startRevision?: number;
  readonly prevKv?: boolean;
  readonly noPut?: boolean;
  readonly noDelete?: boolean;
}

export interface RevisionEvent {
  readonly kind: "set" | "deleted" | "expired";
  readonly kv: HistoryEntry;
  readonly prevKv: HistoryEntry | undefined;
}

export function checkKey(key: Uint8Array, maxBytes = MAX_KEY_BYTES): Uint8Array {
  if (key.length === 0) throw historyError("emptyKey");
  if (key.length > maxBytes) throw historyError("keyTooLong", key.length);
  return key;
}

export function toKeyRange({ key, rangeEnd = EMPTY }: KeySpan): KeyRange {
  if (rangeEnd.length === 0) return { from: checkKey(key), before: nextKey(key) };
  // Allow one byte more than the key limit. A client that pages through a range starts each page at the
  // previous page's last key plus a zero byte.
  const from = checkKey(key, MAX_KEY_BYTES + 1);
  if (rangeEnd.length === 1 && rangeEnd[0] === 0) return { from, before: EMPTY };
  return { from, before: compareBytes(rangeEnd, from) < 0 ? from : checkKey(rangeEnd, MAX_KEY_BYTES + 1) };
}

/**
 * Clamps one of etcd's signed 64-bit numbers to the non-negative safe integers, so that it fits into a
 * varint.
 */
export function toUnsigned(value = 0): number {
  return Math.min(Math.max(value, 0), Number.MAX_SAFE_INTEGER);
}

/**
 * Converts an etcd range request to the store's history query. The query reads in key order, whatever
 * `sortTarget` is.
 */
export function toHistoryRead(
  database: string,
  request: RangeRequest,
  position: number,
): HistoryRead {
  const { from, before } = toKeyRange(request);
  // A negative maximum revision excludes every key, so then only the count is read.
  const matchesNothing = (request.maxModRevision ?? 0) < 0 || (request.maxCreateRevision ?? 0) < 0;
  return {
    database,
    from,
    before,
    revision: toUnsigned(request.revision),
    position,
    limit: toUnsigned(request.limit),
    reverse: request.sortOrder === "descend",
    select: request.countOnly || matchesNothing ? "count" : request.keysOnly ? "keys" : "entries",
    minModRevision: toUnsigned(request.minModRevision),
    maxModRevision: toUnsigned(request.maxModRevision),
    minCreateRevision: toUnsigned(request.minCreateRevision),
    maxCreateRevision: toUnsigned(request.maxCreateRevision),
  };
}

/**
 * Converts the keys of an etcd watch request to a key range. Unlike a read, a watch may have an empty key,
 * but not an empty range.
 */
export function toWatchedRange({ key, rangeEnd }: KeySpan): KeyRange {
  const range = toKeyRange({ key: key.length > 0 ? key : Uint8Array.of(0), rangeEnd });
  if (compareBytes(range.from, range.before) === 0) throw historyError("emptyRange");
  return range;
}
