/**
 * Detects that a running node's files were removed, replaced or overwritten. Writes to an unlinked file still
 * succeed, but would be lost on restart.
 *
 * The check runs on a timer (`bookkeeper.ts`), while the log goes on writing. It therefore reads through a
 * descriptor of its own, since a seek on the log's would misplace a batch, and reads only durable records. A
 * commit just looks at the last result.
 *
 * @module
 */
import { type DirectoryContext, requireOwnLock } from "./atomic_file.ts";
import { type DiskTask, io } from "./disk_task.ts";
import { type DurablePosition, hasRecordAt, isAfter } from "./durable_position.ts";
import { displacedError, StorageBlockedError } from "./errors.ts";
import type { AppendFile, ReadFile } from "./file_system.ts";
import type { WriteAheadLog } from "./wal/write_ahead_log.ts";

type WatchedLog = Pick<WriteAheadLog, "activeFile" | "durable">;

export class FileWatch {
  readonly #context: DirectoryContext;
  readonly #log: WatchedLog;
  /** The log segment being watched, to which `#reader`, `#previousEnd` and `#displaced` refer. */
  #segment: AppendFile | undefined;
  #reader: ReadFile | undefined;
  /** Where the log ended at the last successful check. */
  #previousEnd: DurablePosition | undefined;
  #displaced: StorageBlockedError | undefined;

  constructor(context: DirectoryContext, log: WatchedLog) {
    this.#context = context;
    this.#log = log;
  }

  /**
   * Checks the result of the last `check`, without a disk call.
   *
   * @throws StorageBlockedError if the active segment or the lock file was removed, replaced or overwritten
   */
  requireInPlace(): void {
    // Ignore the failure if the checked segment is no longer the active one. The log itself may have moved on
    // to a new segment and removed the old one during the check.
    if (this.#displaced !== undefined && this.#segment === this.#log.activeFile) throw this.#displaced;
  }

  /**
   * Checks that the active segment and the lock file are still in place, and keeps the result for
   * `requireInPlace`. Calls must not overlap.
   *
   * @throws StorageIoError
   */
  *check(): DiskTask {
    const { activeFile, durable } = this.#log;
    if (activeFile !== this.#segment) {
      this.close();
      this.#segment = activeFile;
      this.#previousEnd = undefined;
      this.#displaced = undefined;
    }
    if (activeFile === undefined || durable === undefined) return;
    try {
      const isInPlace = yield* this.#context.guard.probe(this.#verify(activeFile, durable));
      if (isInPlace === undefined) return;
      if (!isInPlace) throw displacedError(activeFile.path, "removed, moved or changed");
      // Also check that the lock file is still ours. If it was replaced, another process may have started a
      // newer segment, and recovery would ignore whatever we append to this one.
      yield* requireOwnLock(this.#context);
      this.#previousEnd = durable;
      this.#displaced = undefined;
    } catch (error) {
      if (!(error instanceof StorageBlockedError)) throw error;
      this.#displaced = error;
      this.close();
    }
  }

  close(): void {
    this.#reader?.close();
    this.#reader = undefined;
  }

  *#verify(segment: AppendFile, durable: DurablePosition): DiskTask<boolean> {
    if (!(yield* io(segment, "isInPlace"))) return false;
    const reader = this.#reader ??= yield* io(this.#context.fileSystem, "openRead", segment.path);
    // Verify the record at which the log ended at the previous check, not the newest record. If an older,
    // shorter copy has overwritten the segment, the log has kept writing at its own offset. The newest
    // records are then intact, and the hole lies before them.
    const position = this.#previousEnd ?? durable;
    return yield* hasRecordAt(reader, position, isAfter(durable, position));
  }
}
