/**
 * The key-value store as a program uses it.
 *
 * @module
 */
export { AtomicOperation, type Committed, type Lifetime } from "./atomic_operation.ts";
export { type RangePage, type ReadResult, StoreCalls, type Told, type WriteResult } from "./calls.ts";
export { connect } from "./connect.ts";
export { Entry } from "./entry.ts";
export type { EncodedValue, Key, Selector, Value } from "./keys.ts";
export { Lease, type LeaseOptions } from "./lease.ts";
export { EntryList, type ListOptions } from "./list.ts";
export { type Holder, Lock, type LockOptions } from "./lock.ts";
export { DraftyStore, type Snapshot, type Watched } from "./store.ts";
export { type Change, ChangeWatch, type WatchOptions, type WatchStatus } from "./watch.ts";
