/**
 * The requests and responses of `HistoryClient`. They mirror etcd's v3 API, and omitted fields have protobuf's defaults.
 *
 * @module
 */
import {
  compareBytes,
  type Comparison,
  type HistoryEntry,
  type KeyRange,
  MAX_KEY_BYTES,
  nextKey,
} from "../../../packraft/mod.ts";
import { historyError } from "./errors.ts";

export const EMPTY: Uint8Array = new Uint8Array();

export interface KeySpan {
  readonly key: Uint8Array;
  /** Exclusive. Empty selects only `key`, and a single zero byte selects all keys from `key` on. */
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

export interface RangeResponse {
  readonly revision: number;
  readonly kvs: readonly HistoryEntry[];
  readonly more: boolean;
  readonly count: number;
}

export interface PutRequest {
  readonly key: Uint8Array;
  readonly value?: Uint8Array;
  readonly lease?: bigint;
  readonly prevKv?: boolean;
  readonly ignoreValue?: boolean;
  readonly ignoreLease?: boolean;
}

export interface PutResponse {
  readonly revision: number;
  readonly prevKv: HistoryEntry | undefined;
}

export interface DeleteRangeRequest extends KeySpan {
  readonly prevKv?: boolean;
}

export interface DeleteRangeResponse {
  readonly revision: number;
  readonly deleted: number;
  readonly prevKvs: readonly HistoryEntry[];
}

export type Compare =
  & KeySpan
  & Pick<Comparison, "target" | "operator">
  & Partial<Pick<Comparison, "operand" | "value">>;

/** Exactly one field is set. */
export interface RequestOp {
  readonly range?: RangeRequest;
  readonly put?: PutRequest;
  readonly deleteRange?: DeleteRangeRequest;
  readonly txn?: TxnRequest;
}

/** Has the same field as its request. */
export interface ResponseOp {
  readonly range?: RangeResponse;
  readonly put?: PutResponse;
  readonly deleteRange?: DeleteRangeResponse;
  readonly txn?: TxnResponse;
}

export interface TxnRequest {
  readonly compare?: readonly Compare[];
  readonly success?: readonly RequestOp[];
  readonly failure?: readonly RequestOp[];
}

export interface TxnResponse {
  /** 0 in a nested transaction, as in etcd. */
  readonly revision: number;
  readonly succeeded: boolean;
  readonly responses: readonly ResponseOp[];
}

export interface LeaseResponse {
  readonly revision: number;
  readonly id: bigint;
  readonly ttlSeconds: number;
}

export interface TimeToLiveResponse extends LeaseResponse {
  readonly grantedTtlSeconds: number;
  readonly keys: readonly Uint8Array[];
}

export interface WatchRequest extends KeySpan {
  /** Inclusive. By default the watch starts after the current revision. */
  readonly startRevision?: number;
  readonly prevKv?: boolean;
  readonly noPut?: boolean;
  readonly noDelete?: boolean;
  /** Throws a `FailedPreconditionError` instead of waiting, if a subscription limit keeps the watch from starting. */
  readonly failAtLimit?: boolean;
  /** Called with the size of the events that wait for the rest of their revision. Throwing ends the iteration. */
  readonly onPartialRevision?: (sizeBytes: number) => void;
}

export interface RevisionEvent {
  readonly kind: "set" | "deleted" | "expired";
  readonly kv: HistoryEntry;
  readonly prevKv: HistoryEntry | undefined;
}

export interface RevisionBatch {
  /** Every event up to this revision has been delivered. */
  readonly revision: number;
  /** Whole revisions, oldest first. Empty in a progress notification. */
  readonly events: readonly RevisionEvent[];
  /** Set in the last batch of a watch whose history was compacted: the oldest revision that a watch can start from. */
  readonly compactRevision?: number;
}

export function checkKey(key: Uint8Array, maxBytes = MAX_KEY_BYTES): Uint8Array {
  if (key.length === 0) throw historyError("emptyKey");
  if (key.length > maxBytes) throw historyError("keyTooLong", key.length);
  return key;
}

export function toKeyRange({ key, rangeEnd = EMPTY }: KeySpan): KeyRange {
  if (rangeEnd.length === 0) return { from: checkKey(key), before: nextKey(key) };
  // A page that follows the longest key starts at its successor.
  const from = checkKey(key, MAX_KEY_BYTES + 1);
  if (rangeEnd.length === 1 && rangeEnd[0] === 0) return { from, before: EMPTY };
  return { from, before: compareBytes(rangeEnd, from) < 0 ? from : checkKey(rangeEnd, MAX_KEY_BYTES + 1) };
}

/** Fits one of etcd's signed 64-bit numbers into a varint. */
export function toUnsigned(value = 0): number {
  return Math.min(Math.max(value, 0), Number.MAX_SAFE_INTEGER);
}
