/**
 * Stub storage for replica tests that do not exercise the disk.
 *
 * @module
 */
import { NOTHING_RECOVERED, type Persist } from "../../src/raft/mod.ts";
import type { DurableStorage } from "../../src/storage/durable_storage.ts";

/** Hooks to observe or fail writes and fsyncs. */
export interface StorageHooks {
  readonly append?: (persist: Persist) => void;
  readonly sync?: () => void;
}

/** Discards all writes and does not support snapshots. */
export function createStubStorage(hooks: StorageHooks = {}): DurableStorage {
  const unsupported = () => {
    throw new Error("stub storage does not support snapshots");
  };
  return {
    takeRecovered: () => NOTHING_RECOVERED,
    append: (persist) => hooks.append?.(persist),
    sync: () => hooks.sync?.(),
    readEntries: () => ({ problem: "stub storage has no entries" }),
    rotateLog: () => 0,
    setClusterUid: () => {},
    logBytes: 0,
    snapshot: undefined,
    beginSnapshot: unsupported,
    openSnapshot: () => undefined,
    beginReceiving: unsupported,
  };
}
