/**
 * A storage wrapper that reports durable writes to the checker and lets a mutant alter them.
 *
 * @module
 */
import type { LogPosition, NodeId, Persist, Recovered } from "../../src/raft/mod.ts";
import type {
  DiskTask,
  DurableStorage,
  EntriesRead,
  SnapshotInfo,
  SnapshotReceiver,
  SnapshotWriter,
} from "../../src/storage/mod.ts";
import type { Checker } from "./checker.ts";
import type { MutantHooks } from "../mutant.ts";
import { ForwardingStorage } from "./forwarding_storage.ts";

/** The steps of installing a peer's snapshot that wait for the disk. */
export type InstallStep = "VerifyingSnapshot" | "PublishingSnapshot" | "CompactingLog";

export class InstrumentedStorage extends ForwardingStorage {
  /** The step of a snapshot installation that is in progress, if any. */
  installStep: InstallStep | undefined;
  onInstallStep = () => {};
  readonly #node: NodeId;
  readonly #recovered: Recovered;
  readonly #checker: Checker;
  readonly #hooks: MutantHooks;
  readonly #onDurable: () => void;
  /** Batches appended since the last fsync. */
  #written: Persist[] = [];

  /** @param recovered the recovered state to give the node, possibly altered by a mutant */
  constructor(
    node: NodeId,
    storage: DurableStorage,
    recovered: Recovered,
    checker: Checker,
    hooks: MutantHooks,
    onDurable: () => void,
  ) {
    super(storage);
    this.#node = node;
    this.#recovered = recovered;
    this.#checker = checker;
    this.#hooks = hooks;
    this.#onDurable = onDurable;
  }

  override takeRecovered(): Recovered {
    return this.#recovered;
  }

  override *append(persist: Persist): DiskTask {
    const changed = this.#hooks.persist?.(persist) ?? persist;
    this.#checker.onWrite(this.#node, persist);
    yield* super.append(changed);
    this.#written.push(changed);
  }

  override *sync(): DiskTask {
    if (this.#written.some((persist) => this.#hooks.skipsSync?.(persist) ?? false)) return;
    yield* super.sync();
    for (const persist of this.#written) this.#checker.onDurable(this.#node, persist);
    if (this.#written.length > 0) this.#onDurable();
    this.#written = [];
  }

  override *readEntries(after: number, upTo: number): DiskTask<EntriesRead> {
    const read = yield* super.readEntries(after, upTo);
    const { readBack } = this.#hooks;
    return "entries" in read && readBack !== undefined ? { entries: readBack(read.entries) } : read;
  }

  override *beginReceiving(info: SnapshotInfo): DiskTask<SnapshotReceiver> {
    const receiver = yield* super.beginReceiving(info);
    return {
      info,
      get receivedBytes() {
        return receiver.receivedBytes;
      },
      write: (data) => receiver.write(data),
      verify: () => this.#track("VerifyingSnapshot", receiver.verify()),
      restore: (state) => receiver.restore(state),
      publish: () => this.#track("PublishingSnapshot", receiver.publish()),
      compactLog: (keepsLog) => this.#track("CompactingLog", receiver.compactLog(keepsLog)),
      abort: () => receiver.abort(),
    };
  }

  *#track(step: InstallStep, task: DiskTask): DiskTask {
    this.installStep = step;
    this.onInstallStep();
    try {
      yield* task;
    } finally {
      this.installStep = undefined;
    }
  }

  override *beginSnapshot(position: LogPosition): DiskTask<SnapshotWriter> {
    const writer = yield* super.beginSnapshot(position);
    const onSnapshot = (index: number) => this.#checker.onSnapshot(this.#node, index);
    return {
      position,
      get writtenBytes() {
        return writer.writtenBytes;
      },
      write: (key) => writer.write(key),
      sync: () => writer.sync(),
      abort: () => writer.abort(),
      flush: () => writer.flush(),
      *finish(retainAfter) {
        const info = yield* writer.finish(retainAfter);
        onSnapshot(info.index);
        return info;
      },
    };
  }
}
