/**
 * A storage that hands every call on to another. Whoever times, traces or checks a storage overrides the calls that it
 * cares about.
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

/** A class, because V8 keeps an object literal with getters as a slow dictionary, and every turn reads these. */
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

  nameCluster(clusterUid: string): void {
    this.#storage.nameCluster(clusterUid);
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
