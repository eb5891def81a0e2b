/**
 * The KV service. `HistoryClient` implements the semantics; this translates its requests and responses.
 *
 * @module
 */
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { HistoryEntry } from "../../../packraft/mod.ts";
import type { history } from "../../client/mod.ts";
import { etcdError, GrpcError } from "./errors.ts";
import * as pb from "./etcd_pb.ts";
import { type Call, defineMethod } from "./method.ts";
import { mapInSlices } from "./slices.ts";

/** Indexed by the values of the protobuf enums. */
const SORT_ORDERS = ["none", "ascend", "descend"] as const;
const SORT_TARGETS = ["key", "writeCount", "createRevision", "modRevision", "value"] as const;
const COMPARE_TARGETS = ["writeCount", "createRevision", "modRevision", "value", "lease"] as const;
const OPERATORS = ["equal", "greater", "less", "notEqual"] as const;

export const KV_METHODS = [
  defineMethod({
    name: "KV/Range",
    paths: ["kv/range"],
    input: pb.RangeRequestSchema,
    output: pb.RangeResponseSchema,
    readOnly: true,
    async handle(request, call) {
      const read = () => call.history.range(parseRange(request), call.options, call.beforeLargeRead);
      return toRangeResponse(await call.principal.store.batch("read", read), call);
    },
  }),
  defineMethod({
    name: "KV/Put",
    paths: ["kv/put"],
    input: pb.PutRequestSchema,
    output: pb.PutResponseSchema,
    async handle(request, call) {
      const write = () => call.history.put(request, call.options, call.beforeLargeRead);
      return toPutResponse(await call.principal.store.batch("write", write), call);
    },
  }),
  defineMethod({
    name: "KV/DeleteRange",
    paths: ["kv/deleterange"],
    input: pb.DeleteRangeRequestSchema,
    output: pb.DeleteRangeResponseSchema,
    handle: async (request, call) =>
      toDeleteResponse(await call.history.deleteRange(request, call.options, call.beforeLargeRead), call),
  }),
  defineMethod({
    name: "KV/Txn",
    paths: ["kv/txn"],
    input: pb.TxnRequestSchema,
    output: pb.TxnResponseSchema,
    handle: async (request, call) =>
      toTxnResponse(await call.history.txn(parseTxn(request), call.options, call.beforeLargeRead), call),
  }),
  defineMethod({
    name: "KV/Compact",
    paths: ["kv/compaction"],
    input: pb.CompactionRequestSchema,
    output: pb.EmptyResponseSchema,
    async handle(request, { history, options, member }) {
      const { revision } = await history.compact(Number(request.revision), options);
      return { header: member.createHeader(revision) };
    },
  }),
];

function parseRange(request: pb.RangeRequest): history.RangeRequest {
  const [sortOrder, sortTarget] = [SORT_ORDERS[request.sortOrder], SORT_TARGETS[request.sortTarget]];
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

function parseTxn({ compare, success, failure }: pb.TxnRequest): history.TxnRequest {
  return {
    compare: compare.map(parseCompare),
    success: success.map(parseOperation),
    failure: failure.map(parseOperation),
  };
}

function parseCompare(compare: pb.Compare): history.Compare {
  const { key, rangeEnd, value } = compare;
  const [target, operator] = [COMPARE_TARGETS[compare.target], OPERATORS[compare.result]];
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

function parseOperation(
  { requestRange, requestPut, requestDeleteRange, requestTxn }: pb.RequestOp,
): history.RequestOp {
  if (requestRange) return { range: parseRange(requestRange) };
  if (requestPut) return { put: requestPut };
  if (requestDeleteRange) return { deleteRange: requestDeleteRange };
  return requestTxn ? { txn: parseTxn(requestTxn) } : {};
}

export function toKeyValue(
  { key, value, createRevision, modRevision, writeCount, lease }: HistoryEntry,
): pb.KeyValue {
  return {
    $typeName: "etcd.KeyValue",
    key,
    createRevision: BigInt(createRevision),
    modRevision: BigInt(modRevision),
    version: BigInt(writeCount),
    value,
    lease,
  };
}

async function toRangeResponse(
  { revision, kvs, more, count }: history.RangeResponse,
  { member, connection }: Call,
) {
  const header = member.createHeader(revision);
  return { header, kvs: await mapInSlices(connection, kvs, toKeyValue), more, count: BigInt(count) };
}

function toPutResponse({ revision, prevKv }: history.PutResponse, { member }: Call) {
  return { header: member.createHeader(revision), prevKv: prevKv && toKeyValue(prevKv) };
}

async function toDeleteResponse(
  { revision, deleted, prevKvs }: history.DeleteRangeResponse,
  { member, connection }: Call,
) {
  const header = member.createHeader(revision);
  return { header, deleted: BigInt(deleted), prevKvs: await mapInSlices(connection, prevKvs, toKeyValue) };
}

async function toTxnResponse(result: history.TxnResponse, call: Call) {
  const responses: MessageInitShape<typeof pb.ResponseOpSchema>[] = [];
  for (const { range, put, deleteRange, txn } of result.responses) {
    responses.push({
      responseRange: range && await toRangeResponse(range, call),
      responsePut: put && toPutResponse(put, call),
      responseDeleteRange: deleteRange && await toDeleteResponse(deleteRange, call),
      responseTxn: txn && await toTxnResponse(txn, call),
    });
  }
  return { header: call.member.createHeader(result.revision), succeeded: result.succeeded, responses };
}
