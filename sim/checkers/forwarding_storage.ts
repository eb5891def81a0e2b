/**
 * A base class for storage decorators that check selected calls.
 *
 * @module
 */
import type { LogPosition, Persist, Recovered } from "../../src/raft/mod.ts";
import type {
  DiskTask,
  DurableStorage,
  EntriesRead,
  SnapshotInfo,
  SnapshotReader,
  SnapshotReceiver,
  SnapshotWriter,
} from "../../src/storage/mod.ts";

/**
 * A `DurableStorage` that forwards every call to another one, so that a subclass can override selected calls.
 * It is a class because V8 puts object literals with getters in slow dictionary mode, and these getters are
 * hot.
 */
export class ForwardingStorage implements DurableStorage {
  readonly #storage: DurableStorage;

  constructor(storage: DurableStorage) {
    this.#storage = storage;
  }

  get logBytes(): number {
    return this.#storage.logBytes;
  }

  get snapshot(): SnapshotInfo | undefined {
    return this.#storage.snapshot;
  }

  takeRecovered(): Recovered {
    return this.#storage.takeRecovered();
  }

  rotateLog(): DiskTask<number> {
    return this.#storage.rotateLog();
  }

  setClusterUid(clusterUid: string): void {
    this.#storage.setClusterUid(clusterUid);
  }

  append(persist: Persist): DiskTask {
    return this.#storage.append(persist);
  }

  sync(): DiskTask {
    return this.#storage.sync();
  }

  preallocate(): DiskTask {
    return this.#storage.preallocate();
  }

  readEntries(after: number, upTo: number): DiskTask<EntriesRead> {
    return this.#storage.readEntries(after, upTo);
  }

  beginSnapshot(position: LogPosition): DiskTask<SnapshotWriter> {
    return this.#storage.beginSnapshot(position);
  }

  openSnapshot(): DiskTask<SnapshotReader | undefined> {
    return this.#storage.openSnapshot();
  }

  beginReceiving(info: SnapshotInfo): DiskTask<SnapshotReceiver> {
    return this.#storage.beginReceiving(info);
  }
}
