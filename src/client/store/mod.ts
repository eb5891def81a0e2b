/**
 * The public key-value API.
 *
 * @module
 */
export { AtomicOperation, type CommitResult, type ExpiryOptions } from "../../calls/atomic_operation.ts";
export { connect } from "./connect.ts";
export { Entry } from "../../calls/entry.ts";
export { DatabaseHistory, type HistoryRetention, type HistoryStatus } from "./history.ts";
export type { DeleteSelector, EncodedValue, Key, Selector, Value } from "../../calls/keys.ts";
export { Lease, type LeaseOptions } from "./lease.ts";
export { EntryList, type ListOptions } from "./list.ts";
export { Lock, type LockHolder, type LockOptions } from "./lock.ts";
export { type EnqueueOptions, Queue, type QueuedMessage } from "./queue.ts";
export type { QueueStats } from "../../calls/queue_calls.ts";
export type { QueueState } from "../../formats/deno_kv/mod.ts";
export type { Job, ListenOptions } from "./queue_consumer.ts";
export {
  Client,
  type DatabaseInfo,
  type PutOptions,
  type RangesResult,
  type WatchSelector,
  type WriteCondition,
} from "./store.ts";
export { type WatchBatch, Watcher, type WatchEvent, type WatchOptions, type WatchStatus } from "./watch.ts";
export type { GetOptions, PointInTime } from "../../calls/history/reads.ts";
