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
import { BadSnapshotError, DataDirectoryError } from "../errors.ts";
import { FileSystemError, type ReadFile } from "../file_system.ts";
import { snapshotName } from "./snapshot_format.ts";
import { type BodySummary, readPages, SnapshotDamage, SnapshotFileReader } from "./snapshot_reader.ts";
import { SnapshotFileReceiver } from "./snapshot_receiver.ts";
import { SnapshotFileWriter, type SnapshotSettings } from "./snapshot_writer.ts";
import type { AtomicFile } from "../atomic_file.ts";
import type { WriteAheadLog } from "../wal/write_ahead_log.ts";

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

  openNewest(): SnapshotReader | undefined {
    const { fileSystem, guard } = this.#settings;
    const newest = this.#newest;
    if (newest === undefined) return undefined;
    const path = this.#pathOf(newest);
    // Not a fatal disk failure: the node's memory may hold the last copy of the state.
    if (guard.attempt(() => fileSystem.kindOf(path)) === "nothing") {
      throw new SnapshotDamage(0, `${path} was removed while the node was running`);
    }
    return new SnapshotFileReader(
      guard,
      newest,
      guard.attemptOrUndo(() => fileSystem.openRead(path), () => {}),
    );
  }

  beginWriting(position: LogPosition): SnapshotWriter {
    if (this.#isWriting) throw new Error("a snapshot is already being written");
    const writer = new SnapshotFileWriter(
      this.#settings,
      position,
      (...written) => this.#installWritten(...written),
      () => this.#isWriting = false,
    );
    this.#isWriting = true;
    return writer;
  }

  beginReceiving(info: SnapshotInfo): SnapshotReceiver {
    if (this.#isReceiving) throw new Error("a snapshot is already being received");
    const receiver = new SnapshotFileReceiver(
      this.#settings,
      info,
      (...received) => this.#installReceived(...received),
      () => this.#isReceiving = false,
    );
    this.#isReceiving = true;
    return receiver;
  }

  #installWritten(info: SnapshotInfo, file: AtomicFile, retainAfter: number): SnapshotInfo {
    // A newer snapshot was received meanwhile. An equal index is allowed, because that replaces a damaged
    // file.
    if (this.#newest !== undefined && this.#newest.index > info.index) {
      file.discard();
      return this.#newest;
    }
    this.#publish(info, file);
    this.#log.dropUpTo(Math.min(info.index, retainAfter));
    return info;
  }

  #installReceived(
    info: SnapshotInfo,
    file: AtomicFile,
    state: RestorableState,
    keepsLog: boolean,
  ): void {
    if (this.#newest !== undefined && this.#newest.index >= info.index) {
      throw new BadSnapshotError(
        `snapshot at entry ${info.index} is not newer than the current one at entry ${this.#newest.index}`,
      );
    }
    const path = this.#publish(info, file);
    this.#restore(path, state);
    if (keepsLog) this.#log.dropUpTo(info.index);
    else this.#log.resetAfter({ index: info.index, term: info.term });
  }

  #publish(info: SnapshotInfo, file: AtomicFile): string {
    const { fileSystem, guard } = this.#settings;
    const older = this.#newest;
    const path = file.publish();
    this.#log.keep(path);
    this.#newest = info;
    if (older !== undefined && older.index < info.index) {
      guard.removeIfPossible(() => fileSystem.remove(this.#pathOf(older), { isGarbage: true }));
    }
    return path;
  }

  /** Any failure here is fatal, because the snapshot is already published. */
  #restore(path: string, state: RestorableState): void {
    const { fileSystem, guard } = this.#settings;
    guard.attempt(() => {
      const file = fileSystem.openRead(path);
      try {
        restoreFrom(file, state);
      } catch (error) {
        if (!(error instanceof SnapshotDamage)) throw error;
        throw new FileSystemError(
          "io",
          "read",
          path,
          `corrupt at byte ${error.offset}: ${error.message}`,
        );
      } finally {
        file.close();
      }
    });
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
