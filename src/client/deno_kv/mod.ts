/**
 * The Deno KV API over the native protocol.
 *
 * @module
 */
export type { AtomicOperation as KvAtomicOperation } from "./atomic_operation.ts";
export { UnreadableValueError } from "./entries.ts";
export type { Kv } from "./kv.ts";
export type { KvListIterator } from "./list_iterator.ts";
export { openKv } from "./open_kv.ts";
export type {
  AtomicCheck,
  KvCommitError,
  KvCommitResult,
  KvConsistencyLevel,
  KvEnqueueOptions,
  KvEntry,
  KvEntryMaybe,
  KvKey,
  KvKeyPart,
  KvListOptions,
  KvListSelector,
  KvMutation,
} from "./types.ts";
export { KvU64 } from "./u64.ts";
