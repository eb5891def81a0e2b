/**
 * Detects that a running node's files were removed or replaced. Writes to an unlinked file still succeed, but
 * would be lost on restart.
 *
 * @module
 */
import type { DiskGuard } from "./disk_guard.ts";
import { displacedError } from "./errors.ts";
import { type AppendFile, type DirectoryLock, type FileSystem, FileSystemError } from "./file_system.ts";
import { LOCK_FILE_NAME } from "./lock_file.ts";
import { type DiskTask, io } from "./disk_task.ts";

/** Checking before every batch made a single put 10% more expensive, and no check can save earlier writes. */
export const CHECK_INTERVAL_MS = 20;

interface WatchedDirectory {
  readonly fileSystem: Pick<FileSystem, "nowMs">;
  readonly guard: DiskGuard;
  readonly directory: string;
  readonly lock: Pick<DirectoryLock, "isReplaced">;
}

export class FileWatch {
  readonly #watched: WatchedDirectory;
  /** The time of the last successful check. */
  #checkedMs = -Infinity;

  constructor(watched: WatchedDirectory) {
    this.#watched = watched;
  }

  /** @throws StorageBlockedError if the segment was moved or the lock file was replaced */
  *requireInPlace(segment: AppendFile): DiskTask {
    const { fileSystem, guard } = this.#watched;
    const nowMs = fileSystem.nowMs();
    // This clock can step backward.
    if (Math.abs(nowMs - this.#checkedMs) < CHECK_INTERVAL_MS) return;
    this.#checkedMs = -Infinity;
    if ((yield* checkUnlessDenied(guard, io(segment, "isInPlace"))) === false) {
      throw displacedError(segment.path, "removed, moved or changed");
    }
    // Another process may have started a segment, which would invalidate further appends to this one.
    yield* requireOwnLock(this.#watched);
    this.#checkedMs = nowMs;
  }
}

/** @throws StorageBlockedError if the lock file was replaced */
export function* requireOwnLock({ guard, lock, directory }: Omit<WatchedDirectory, "fileSystem">): DiskTask {
  if (yield* checkUnlessDenied(guard, io(lock, "isReplaced"))) {
    throw displacedError(`${directory}/${LOCK_FILE_NAME}`, "replaced");
  }
}

/**
 * A permission error is inconclusive, and open files still work. It must not be fatal, because a bad chmod of
 * a parent directory often hits all nodes simultaneously.
 */
function* checkUnlessDenied(guard: DiskGuard, check: DiskTask<boolean>): DiskTask<boolean | undefined> {
  guard.requireUsable();
  try {
    return yield* check;
  } catch (error) {
    if (error instanceof FileSystemError && error.code === "denied") return undefined;
    throw guard.fail(error);
  }
}
