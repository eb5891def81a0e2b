/**
 * The KV service. `EtcdService` implements the semantics; this translates its requests and responses.
 *
 * @module
 */
import { ETCD_DATABASE, type HistoryEntry } from "../../../packraft/mod.ts";
import { HistoryClient, type RangeRequest, type RangeResponse } from "../../calls/mod.ts";
import type {
  Compare,
  DeleteRangeResponse,
  EntryEncoder,
  EntryStreamer,
  PutResponse,
  RequestOp,
  RetainedRead,
  TxnRequest,
  TxnResponse,
} from "../../service/mod.ts";
import type { HttpRequest } from "../../net/http/mod.ts";
import { requireRole } from "../http/gateway/callers.ts";
import { etcdError, GrpcError, toGrpcError } from "./errors.ts";
import * as pb from "./etcd_pb.ts";
import type { LocalMember } from "./local_member.ts";
import { defineMethod } from "./method.ts";
import type { Deferred, Encoded, Init, Protocol } from "./protocol.ts";
import { StreamedItems } from "./streaming.ts";

/** The names of the sort orders, indexed by the values of the protobuf enum. */
const SORT_ORDERS = ["none", "ascend", "descend"] as const;
const SORT_TARGETS = ["key", "writeCount", "createRevision", "modRevision", "value"] as const;
const COMPARE_TARGETS = ["writeCount", "createRevision", "modRevision", "value", "lease"] as const;
const OPERATORS = ["equal", "greater", "less", "notEqual"] as const;

/**
 * The estimated memory of one decoded transaction operation and its part of the response. On the wire, an
 * operation may be as small as 5 bytes.
 */
const OPERATION_BYTES = 2_048;
const COMPARISON_BYTES = 512;

const ENTRY_FIELDS = {
  range: pb.RangeResponseSchema.field.kvs,
  put: pb.PutResponseSchema.field.prevKv,
  deleteRange: pb.DeleteRangeResponseSchema.field.prevKvs,
};

export const KV_METHODS = [
  defineMethod({
    name: "KV/Range",
    paths: ["kv/range"],
    input: pb.RangeRequestSchema,
    output: pb.RangeResponseSchema,
    readOnly: true,
    // This method needs the "read" role, but the handler checks that itself, so that it can confirm a quorum
    // before it denies a request (see below).
    role: "monitor",
    async handle(request, { caller, etcd, member }, options) {
      try {
        requireRole(caller, "read");
        return toRangeResponse(await etcd.range(parseRange(request), options), member);
      } catch (error) {
        // Confirm a quorum before denying a linearizable read. `etcdctl endpoint health` reads a key, and
        // treats "permission denied" as proof that the node is healthy.
        const isDenied = toGrpcError(error).status === "PermissionDenied";
        if (isDenied && !request.serializable) await member.confirmQuorum(options.timeoutMs);
        throw error;
      }
    },
  }),
  defineMethod({
    name: "KV/Put",
    paths: ["kv/put"],
    input: pb.PutRequestSchema,
    output: pb.PutResponseSchema,
    handle: async (request, { etcd, member }, options) =>
      toPutResponse(await etcd.put(request, options), member),
  }),
  defineMethod({
    name: "KV/DeleteRange",
    paths: ["kv/deleterange"],
    input: pb.DeleteRangeRequestSchema,
    output: pb.DeleteRangeResponseSchema,
    handle: async (request, { etcd, member }, options) =>
      toDeleteResponse(await etcd.deleteRange(request, options), member),
  }),
  defineMethod({
    name: "KV/Txn",
    paths: ["kv/txn"],
    input: pb.TxnRequestSchema,
    output: pb.TxnResponseSchema,
    estimateBytes: estimateTxnBytes,
    handle: async (request, { etcd, member }, options) =>
      toTxnResponse(await etcd.txn(parseTxn(request), options), member),
  }),
  defineMethod({
    name: "KV/Compact",
    paths: ["kv/compaction"],
    input: pb.CompactionRequestSchema,
    output: pb.EmptyResponseSchema,
    async handle(request, { caller, member }, { timeoutMs, presence }) {
      const history = new HistoryClient(caller.store.onBehalfOf(presence), ETCD_DATABASE);
      const { revision } = await history.compact(Number(request.revision), { timeoutMs });
      return { header: member.createHeader(revision) };
    },
  }),
];

function parseRange(request: pb.RangeRequest): RangeRequest {
  const sortOrder = SORT_ORDERS[request.sortOrder];
  const sortTarget = SORT_TARGETS[request.sortTarget];
  if (sortOrder === undefined || sortTarget === undefined) throw etcdError("invalidSort");
  return {
    key: request.key,
    rangeEnd: request.rangeEnd,
    limit: Number(request.limit),
    revision: Number(request.revision),
    sortOrder,
    sortTarget,
    serializable: request.serializable,
    keysOnly: request.keysOnly,
    countOnly: request.countOnly,
    minModRevision: Number(request.minModRevision),
    maxModRevision: Number(request.maxModRevision),
    minCreateRevision: Number(request.minCreateRevision),
    maxCreateRevision: Number(request.maxCreateRevision),
  };
}

function parseTxn({ compare, success, failure }: pb.TxnRequest): TxnRequest {
  return {
    compare: compare.map(parseCompare),
    success: success.map(parseOperation),
    failure: failure.map(parseOperation),
  };
}

function parseCompare(compare: pb.Compare): Compare {
  const { key, rangeEnd, value } = compare;
  const target = COMPARE_TARGETS[compare.target];
  const operator = OPERATORS[compare.result];
  if (target === undefined || operator === undefined) {
    throw new GrpcError(
      "InvalidArgument",
      `unknown comparison: target ${compare.target}, result ${compare.result}`,
    );
  }
  if (target === "value") return { key, rangeEnd, target, operator, value };
  return {
    key,
    rangeEnd,
    target,
    operator,
    operand: target === "writeCount" ? compare.version : compare[target],
  };
}

function estimateTxnBytes({ compare, success, failure }: pb.TxnRequest): number {
  return success.concat(failure).reduce(
    (sum, { requestTxn }) => sum + OPERATION_BYTES + (requestTxn ? estimateTxnBytes(requestTxn) : 0),
    compare.length * COMPARISON_BYTES,
  );
}

function parseOperation(
  { requestRange, requestPut, requestDeleteRange, requestTxn }: pb.RequestOp,
): RequestOp {
  if (requestRange) return { range: parseRange(requestRange) };
  if (requestPut) return { put: requestPut };
  if (requestDeleteRange) return { deleteRange: requestDeleteRange };
  return requestTxn ? { txn: parseTxn(requestTxn) } : {};
}

export function createEntryEncoder(protocol: Protocol): EntryEncoder<Encoded | Deferred> {
  return (entries, kind) => [protocol.encodeItems(ENTRY_FIELDS[kind], entries.map(toKeyValue))];
}

export class KeyValueStreamer implements EntryStreamer<Deferred> {
  constructor(readonly protocol: Protocol, readonly request: Pick<HttpRequest, "isClosed" | "onClose">) {}

  get isClosed(): boolean {
    return this.request.isClosed;
  }

  measure(entries: readonly HistoryEntry[], kind: keyof typeof ENTRY_FIELDS): number {
    return this.protocol.measureItems(ENTRY_FIELDS[kind], entries.map(toKeyValue));
  }

  defer(read: RetainedRead<HistoryEntry>, kind: keyof typeof ENTRY_FIELDS): Deferred {
    const items = new StreamedItems(this.protocol, ENTRY_FIELDS[kind], read, toKeyValue);
    this.request.onClose(() => items.close());
    return items;
  }
}

export function toKeyValue(
  { key, value, createRevision, modRevision, writeCount, lease }: HistoryEntry,
): Init {
  return { key, createRevision, modRevision, version: writeCount, value, lease };
}

function toRangeResponse(
  { revision, kvs, more, count }: RangeResponse<Encoded | Deferred>,
  member: LocalMember,
) {
  return { header: member.createHeader(revision), kvs, more, count };
}

function toPutResponse({ revision, prevKv }: PutResponse<Encoded | Deferred>, member: LocalMember) {
  return { header: member.createHeader(revision), prevKv };
}

function toDeleteResponse(
  { revision, deleted, prevKvs }: DeleteRangeResponse<Encoded | Deferred>,
  member: LocalMember,
) {
  return { header: member.createHeader(revision), deleted, prevKvs };
}

function toTxnResponse(result: TxnResponse<Encoded | Deferred>, member: LocalMember): Init {
  const responses = result.responses.map(({ range, put, deleteRange, txn }) => ({
    responseRange: range && toRangeResponse(range, member),
    responsePut: put && toPutResponse(put, member),
    responseDeleteRange: deleteRange && toDeleteResponse(deleteRange, member),
    responseTxn: txn && toTxnResponse(txn, member),
  }));
  return { header: member.createHeader(result.revision), succeeded: result.succeeded, responses };
}
