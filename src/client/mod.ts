/**
 * The client library that applications and the CLI use. This module is the public API (`public.ts`) plus the RPC layer.
 *
 * @module
 */
export * from "./public.ts";
export { RpcClient } from "./client.ts";
export { checkedKey } from "../calls/inputs.ts";
export { checkInteger, CLIENT_OPTIONS } from "./options.ts";
export { validateOptions } from "../calls/validation.ts";
export { readAge } from "../calls/read_results.ts";
export {
  decodeResult,
  encodeQuery,
  StoreCalls,
  type WatchResponse,
  type WriteResult,
} from "../calls/store_calls.ts";
export { formatServerAddress, isSameServer, withConnect, writeAll } from "./transport/platform.ts";
export { denoPlatform, nodePlatform, runtimePlatform } from "./transport/runtimes.ts";
export { tlsPlatform } from "./transport/tls.ts";
export type { Member, MemberAddress, MembersResponse, StatusResponse } from "../../packraft/mod.ts";
export { createClient } from "./store/connect.ts";
export { MAX_DATE_MS } from "../calls/entry.ts";
export { checkedDatabase, encodedValue, keyBounds, keyBytes, selectorBounds } from "../calls/keys.ts";
export { toRejectedError } from "../calls/rejections.ts";
export { encodeValue as encodeKvValue } from "./deno_kv/entries.ts";
export { decodeContender, decodeLockKey } from "./store/lock.ts";
export { createEnqueue, createQueueCalls } from "./store/queue.ts";
export {
  checkedQueueState,
  describeMessage,
  formatJobError,
  formatMessageId,
  type MessageRecord,
  MIN_CLAIM_TTL_MS,
  parseMessageId,
  QueueCalls,
} from "../calls/queue_calls.ts";
export { pause } from "./store/pause.ts";
export { commitIncrement, versionToCheck } from "../calls/atomic_operation.ts";
export { RetryPolicy } from "./routing/retry_policy.ts";
export type { EventPlatform } from "./transport/event_platform.ts";
export { Caller } from "./routing/caller.ts";
export { DELETE, PUT, submitTo, Write, type WriteKind, Writer } from "./session/writes.ts";
export { decodeHistoryResult, HistoryClient } from "../calls/history/history_client.ts";
export * from "../calls/history/errors.ts";
export * from "../calls/history/requests.ts";
export { clientClosed } from "../calls/errors.ts";
export type { Outcome } from "./transport/connection.ts";
export { WaitMonitor } from "./routing/wait_monitor.ts";
export {
  aheadError,
  decodePastPages,
  findWatchStart,
  parsePoint,
  readPast,
  toPastRead,
} from "../calls/history/reads.ts";
export { ResumableWatch } from "./store/watch.ts";
export type { WatchChange } from "./store/watched_contents.ts";
