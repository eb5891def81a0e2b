/**
 * Manages a directory's newest snapshot and those being written or received. The previous snapshot and the
 * covered segments are removed only after the new snapshot's rename is durable. The removals are not fsynced,
 * because recovery tolerates any of those files reappearing.
 *
 * @module
 */
import { PackraftError } from "../../../packraft/mod.ts";
import type { LogPosition } from "../../raft/mod.ts";
import type {
  RestorableState,
  SnapshotInfo,
  SnapshotReader,
  SnapshotReceiver,
  SnapshotWriter,
} from "../durable_storage.ts";
import { BadSnapshotError, DataDirectoryError, StorageBlockedError } from "../errors.ts";
import { FileSystemError, isRefusal, type ReadFile } from "../file_system.ts";
import { encodeSnapshotHeader, snapshotName } from "./snapshot_format.ts";
import { type BodySummary, readPages, SnapshotDamage, SnapshotFileReader } from "./snapshot_reader.ts";
import { SnapshotFileReceiver } from "./snapshot_receiver.ts";
import { SnapshotFileWriter, type SnapshotSettings } from "./snapshot_writer.ts";
import { AtomicFile } from "../atomic_file.ts";
import type { WriteAheadLog } from "../wal/write_ahead_log.ts";
import { type DiskTask, io } from "../disk_task.ts";

export class SnapshotFiles {
  readonly #settings: SnapshotSettings;
  readonly #log: WriteAheadLog;
  #newest: SnapshotInfo | undefined;
  #isWriting = false;
  #isReceiving = false;

  constructor(settings: SnapshotSettings, log: WriteAheadLog, newest: SnapshotInfo | undefined) {
    this.#settings = settings;
    this.#log = log;
    this.#newest = newest;
  }

  get newest(): SnapshotInfo | undefined {
    return this.#newest;
  }

  *openNewest(): DiskTask<SnapshotReader | undefined> {
    const { fileSystem, guard } = this.#settings;
    const newest = this.#newest;
    if (newest === undefined) return undefined;
    const path = this.#pathOf(newest);
    guard.requireUsable();
    try {
      if ((yield* io(fileSystem, "kindOf", path)) !== "nothing") {
        return new SnapshotFileReader(guard, newest, yield* io(fileSystem, "openRead", path));
      }
    } catch (error) {
      if (error instanceof FileSystemError && isRefusal(error.code)) throw new StorageBlockedError(error);
      if (!(error instanceof FileSystemError && error.code === "notFound")) {
        throw guard.failUnlessShortage(error);
      }
    }
    if (newest !== this.#newest) return yield* this.openNewest();
    // Report the missing file as snapshot damage, not as a disk failure, which would stop the node. The
    // node's memory may hold the last copy of the state.
    throw new SnapshotDamage(0, `${path} was removed while the node was running`);
  }

  *beginWriting(position: LogPosition): DiskTask<SnapshotWriter> {
    if (this.#isWriting) throw new Error("a snapshot is already being written");
    const file = yield* AtomicFile.create(this.#settings, snapshotName(position.index));
    this.#isWriting = true;
    return new SnapshotFileWriter(
      file,
      this.#settings.owner,
      position,
      (info, retainAfter) => this.#installWritten(info, file, retainAfter),
      () => this.#isWriting = false,
    );
  }

  *beginReceiving(info: SnapshotInfo): DiskTask<SnapshotReceiver> {
    if (this.#isReceiving) throw new Error("a snapshot is already being received");
    const { index, term } = info;
    // Use a distinct suffix, because this node may be writing its own snapshot at the same index.
    const file = yield* AtomicFile.create(this.#settings, snapshotName(index), ".received.tmp");
    try {
      yield* file.append(encodeSnapshotHeader({ owner: this.#settings.owner, position: info }));
    } catch (error) {
      yield* file.discard();
      throw error;
    }
    this.#isReceiving = true;
    return new SnapshotFileReceiver(file, info, {
      verify: () => this.#verifyReceived(info, file),
      restore: (state) => this.#restore(file.path, state),
      publish: () => this.#publishReceived(info, file),
      compactLog: (keepsLog) => keepsLog ? this.#log.dropUpTo(index) : this.#log.resetAfter({ index, term }),
    }, () => this.#isReceiving = false);
  }

  *#installWritten(info: SnapshotInfo, file: AtomicFile, retainAfter: number): DiskTask<SnapshotInfo> {
    // Discard this snapshot if a newer one was received while it was being written. One with the same index
    // is published, because that is how a damaged snapshot file gets replaced.
    if (this.#newest !== undefined && this.#newest.index > info.index) {
      yield* file.discard();
      return this.#newest;
    }
    yield* this.#publish(info, file);
    yield* this.#log.dropUpTo(Math.min(info.index, retainAfter));
    return info;
  }

  *#verifyReceived(info: SnapshotInfo, file: AtomicFile): DiskTask {
    if (this.#newest !== undefined && this.#newest.index >= info.index) {
      throw new BadSnapshotError(
        `snapshot at entry ${info.index} is not newer than the current one at entry ${this.#newest.index}`,
      );
    }
    yield* file.prepare(".verified.tmp");
  }

  /**
   * Makes the received file the newest snapshot. Even a blocked rename is fatal here, because the state in
   * memory is already ahead of the log.
   */
  *#publishReceived(info: SnapshotInfo, file: AtomicFile): DiskTask {
    try {
      yield* this.#publish(info, file);
    } catch (error) {
      throw this.#settings.guard.fail(error instanceof StorageBlockedError ? error.cause : error);
    }
  }

  *#publish(info: SnapshotInfo, file: AtomicFile): DiskTask {
    const { fileSystem, guard } = this.#settings;
    const older = this.#newest;
    const path = yield* file.publish();
    this.#log.keep(path);
    this.#newest = info;
    if (older !== undefined && older.index < info.index) {
      yield* guard.removeIfPossible(fileSystem, this.#pathOf(older), { isGarbage: true });
    }
  }

  /**
   * Loads the received snapshot at `path` into `state`. Any failure is fatal, because `state` has lost its
   * previous content.
   */
  #restore(path: string, state: RestorableState): void {
    const { fileSystem, guard } = this.#settings;
    let file: ReadFile | undefined;
    try {
      file = fileSystem.openRead(path);
      restoreFrom(file, state);
    } catch (error) {
      throw guard.fail(
        error instanceof SnapshotDamage
          ? new FileSystemError("io", "read", path, `corrupt at byte ${error.offset}: ${error.message}`)
          : error,
      );
    } finally {
      file?.close();
    }
  }

  #pathOf({ index }: LogPosition): string {
    return `${this.#settings.directory}/${snapshotName(index)}`;
  }
}

/**
 * Restores `state` from a snapshot file whose header has been validated.
 *
 * @throws SnapshotDamage if the file is corrupt; the partial state is discarded
 */
export function restoreFrom(file: ReadFile, state: RestorableState): BodySummary {
  let summary: BodySummary | undefined;
  function* pages(): Generator<Uint8Array> {
    summary = yield* readPages(file);
  }
  try {
    state.restore(pages());
  } catch (error) {
    if (!(error instanceof PackraftError)) throw error;
    const unreadable = new DataDirectoryError(
      file.path,
      `${file.path}: checksums are valid, but this build cannot decode the snapshot (${error.message}); ` +
        "use the build that wrote it",
    );
    unreadable.cause = error.cause ?? error; // keeps the state machine's stack trace
    throw unreadable;
  }
  if (summary === undefined) throw new Error("restore() did not consume all snapshot pages");
  return summary;
}
