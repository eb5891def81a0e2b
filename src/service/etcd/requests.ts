/**
 * etcd's writes and their responses. Omitted fields have protobuf's defaults. `Kv` is the caller's form of
 * entries.
 *
 * @module
 */
import type { Comparison, HistoryEntry } from "../../../packraft/mod.ts";
import type { KeySpan, RangeRequest, RangeResponse } from "../../calls/mod.ts";

export interface PutRequest {
  readonly key: Uint8Array;
  readonly value?: Uint8Array;
  readonly lease?: bigint;
  readonly prevKv?: boolean;
  readonly ignoreValue?: boolean;
  readonly ignoreLease?: boolean;
}

export interface PutResponse<Kv = HistoryEntry> {
  readonly revision: number;
  readonly prevKv: Kv | undefined;
}

export interface DeleteRangeRequest extends KeySpan {
  readonly prevKv?: boolean;
}

export interface DeleteRangeResponse<Kv = HistoryEntry> {
  readonly revision: number;
  readonly deleted: number;
  readonly prevKvs: readonly Kv[];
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

/**
 * The response to one operation of a transaction. The field that is set is the same as in its `RequestOp`.
 */
export interface ResponseOp<Kv = HistoryEntry> {
  readonly range?: RangeResponse<Kv>;
  readonly put?: PutResponse<Kv>;
  readonly deleteRange?: DeleteRangeResponse<Kv>;
  readonly txn?: TxnResponse<Kv>;
}

export interface TxnRequest {
  readonly compare?: readonly Compare[];
  readonly success?: readonly RequestOp[];
  readonly failure?: readonly RequestOp[];
}

export interface TxnResponse<Kv = HistoryEntry> {
  /** 0 in a nested transaction, as in etcd. */
  readonly revision: number;
  readonly succeeded: boolean;
  readonly responses: readonly ResponseOp<Kv>[];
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
