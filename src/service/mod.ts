/**
 * Typed reads, writes and watches, served by the local node on behalf of an identity. The HTTP APIs parse
 * requests, call this and encode the results (docs/internals/design/request-path.md).
 *
 * @module
 */
export { Elections } from "./etcd/elections.ts";
export {
  copyEntries,
  copyEntry,
  type EntryEncoder,
  type EntryStreamer,
  type EtcdOptions,
} from "./etcd/response_reader.ts";
export { RetainedRead } from "./etcd/retained_read.ts";
export { EtcdService } from "./etcd/service.ts";
export type * from "./etcd/requests.ts";
export { FlatTransaction } from "./etcd/transaction.ts";
export { type WatchMessage, WatchSession } from "./etcd/watch_session.ts";
export { ReplicaReader, REQUEST_TIMEOUT_MS } from "./replica_reader.ts";
export { claimJob } from "./queue_claims.ts";
export type { QueryPages } from "./query_pages.ts";
export { type ResponsePermit, SMALL_RESPONSE_BYTES, StoreService } from "./store_service.ts";
export { EventCache, type StoreWatch, type WatchEncoder } from "./store_watch.ts";
export type { LoggedChange, WatchCursor } from "../kv/mod.ts";
