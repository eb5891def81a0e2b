/**
 * A node's storage with a clock beside it.
 *
 * @module
 */
import type { DurableStorage } from "../storage/durable_storage.ts";
import type { Histogram } from "./histogram.ts";

/** The same storage, with the times of its syncs in `syncs`. */
export function measuredStorage(
  storage: DurableStorage,
  syncs: Histogram,
  now: () => number,
): DurableStorage {
  return storageWithSync(storage, () => {
    const beganMs = now();
    storage.sync();
    syncs.observe(now() - beganMs);
  });
}

/** The same storage, with another way to sync. */
export function storageWithSync(storage: DurableStorage, sync: () => void): DurableStorage {
  return {
    takeRecovered: () => storage.takeRecovered(),
    nameCluster: (clusterUid) => storage.nameCluster(clusterUid),
    get logBytes() {
      return storage.logBytes;
    },
    get snapshot() {
      return storage.snapshot;
    },
    append: (persist) => storage.append(persist),
    sync,
    readEntries: (after, upTo) => storage.readEntries(after, upTo),
    beginSnapshot: (position) => storage.beginSnapshot(position),
    openSnapshot: () => storage.openSnapshot(),
    beginReceiving: (info) => storage.beginReceiving(info),
  };
}
