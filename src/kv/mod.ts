/**
 * The key-value store, which is drafty's default state machine.
 *
 * @module
 */
export {
  type Command,
  decodeCommand,
  encodeCommand,
  isSingleWrite,
  isValidPut,
  tryReadFields,
} from "./command.ts";
export {
  findCommandType,
  formatStoreCommand,
  parseCommand,
  requiredCommandLevel,
  requiredCommandRole,
} from "./command_table.ts";
export { findDatabase, type KeyAccess } from "./key_access.ts";
export { findQueryType } from "./query_table.ts";
export type { History } from "./history/history.ts";
export { RangeRead } from "./history/range_read.ts";
export {
  estimateEntryBytes,
  estimateFixedBytes,
  type PortableEntry,
  type PortableLease,
  type PortableState,
  type RevisionView,
  SortedMap,
} from "./history/transfer.ts";
export { type Change, isDeletion } from "./history/undo_log.ts";
export type { HistoryCursor, HistoryWatch } from "./history/watches.ts";
export type { LoggedChange, WatchCursor, WatchEvent } from "./watch/cursor.ts";
export type { WatchSubscription } from "./watch/subscription.ts";
export { KeyValueMachine } from "./key_value_machine.ts";
export { enableQueueAssertions } from "./queues/invariants.ts";
export type { NamedQueueReport } from "./queues/monitoring.ts";
export { Store } from "./store.ts";
export {
  checkQuotaResult,
  computeEntryBytes,
  DATABASE_OVERHEAD_BYTES,
  LEASE_OVERHEAD_BYTES,
  SPARED_HISTORY_FRACTION,
} from "./quota.ts";
export { Heap } from "./expiry/heap.ts";
export { OPCODE_MARKER } from "./command.ts";
