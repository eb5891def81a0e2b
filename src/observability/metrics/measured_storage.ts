/**
 * Storage wrappers for measuring fsync latency.
 *
 * @module
 */
import { type DiskTask, type DurableStorage, ForwardingStorage } from "../../storage/mod.ts";
import type { Histogram } from "./histogram.ts";

export function measuredStorage(
  storage: DurableStorage,
  fsyncs: Histogram,
  now: () => number,
): DurableStorage {
  return new StorageWithSync(storage, function* () {
    const startMs = now();
    yield* storage.sync();
    fsyncs.add(now() - startMs);
  });
}

/** Overrides `sync` and forwards everything else. */
export class StorageWithSync extends ForwardingStorage {
  override readonly sync: () => DiskTask;

  constructor(storage: DurableStorage, sync: () => DiskTask) {
    super(storage);
    this.sync = sync;
  }
}
