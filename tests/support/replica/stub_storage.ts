/**
 * Stub storage for replica tests that do not exercise the disk.
 *
 * @module
 */
import { NOTHING_RECOVERED, type Persist } from "../../../src/raft/mod.ts";
import type { DurableStorage } from "../../../src/storage/durable_storage.ts";
import { type DiskTask, io } from "../../../src/storage/disk_task.ts";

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
    append: (persist) => task(() => hooks.append?.(persist)),
    sync: () => task(() => hooks.sync?.()),
    *preallocate() {},
    readEntries: () => task(() => ({ problem: "stub storage has no entries" })),
    rotateLog: () => task(() => 0),
    setClusterUid: () => {},
    logBytes: 0,
    snapshot: undefined,
    beginSnapshot: unsupported,
    openSnapshot: () => task(() => undefined),
    beginReceiving: unsupported,
  };
}

/** A task with a single disk call. */
export function task<Result>(run: () => Result): DiskTask<Result> {
  return io({ run }, "run");
}
