/**
 * A node's storage with a clock beside it.
 *
 * @module
 */
import { type DurableStorage, ForwardingStorage } from "../../storage/mod.ts";
import type { Histogram } from "./histogram.ts";

/** The same storage, with the times of its syncs in `syncs`. */
export function measuredStorage(
  storage: DurableStorage,
  syncs: Histogram,
  now: () => number,
): DurableStorage {
  return new StorageWithSync(storage, () => {
    const beganMs = now();
    storage.sync();
    syncs.add(now() - beganMs);
  });
}

/** The same storage, with another way to sync. */
export class StorageWithSync extends ForwardingStorage {
  override readonly sync: () => void;

  constructor(storage: DurableStorage, sync: () => void) {
    super(storage);
    this.sync = sync;
  }
}
