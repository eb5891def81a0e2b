/**
 * Storage wrappers for measuring fsync latency.
 *
 * @module
 */
import { type DurableStorage, ForwardingStorage } from "../../storage/mod.ts";
import type { Histogram } from "./histogram.ts";

export function measuredStorage(
  storage: DurableStorage,
  fsyncs: Histogram,
  now: () => number,
): DurableStorage {
  return new StorageWithSync(storage, () => {
    const startMs = now();
    storage.sync();
    fsyncs.add(now() - startMs);
  });
}

/** Overrides `sync` and forwards everything else. */
export class StorageWithSync extends ForwardingStorage {
  override readonly sync: () => void;

  constructor(storage: DurableStorage, sync: () => void) {
    super(storage);
    this.sync = sync;
  }
}
