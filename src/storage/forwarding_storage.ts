/**
 * A base class for storage decorators that measure, trace or check selected calls.
 *
 * @module
 */
import type { LogPosition, Persist, Recovered } from "../raft/mod.ts";
import type {
  DurableStorage,
  EntriesRead,
  SnapshotInfo,
  SnapshotReader,
  SnapshotReceiver,
  SnapshotWriter,
} from "./durable_storage.ts";

/**
 * A class because V8 puts object literals with getters in slow dictionary mode, and these getters are hot.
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

  rotateLog(): number {
    return this.#storage.rotateLog();
  }

  setClusterUid(clusterUid: string): void {
    this.#storage.setClusterUid(clusterUid);
  }

  append(persist: Persist): void {
    this.#storage.append(persist);
  }

  sync(): void {
    this.#storage.sync();
  }

  readEntries(after: number, upTo: number): EntriesRead {
    return this.#storage.readEntries(after, upTo);
  }

  beginSnapshot(position: LogPosition): SnapshotWriter {
    return this.#storage.beginSnapshot(position);
  }

  openSnapshot(): SnapshotReader | undefined {
    return this.#storage.openSnapshot();
  }

  beginReceiving(info: SnapshotInfo): SnapshotReceiver {
    return this.#storage.beginReceiving(info);
  }
}
