/**
 * Detects that a running node's files were removed or replaced. Writes to an unlinked file still succeed, but
 * would be lost on restart.
 *
 * @module
 */
import type { DiskGuard } from "./disk_guard.ts";
import { displacedError } from "./errors.ts";
import { type AppendFile, type DirectoryLock, type FileSystem, FileSystemError } from "./file_system.ts";
import { FILE_HEADER_BYTES } from "./file_header.ts";
import { LOCK_FILE_NAME } from "./lock_file.ts";
import { concurrently, type DiskTask, io } from "./disk_task.ts";

/** Checking before every batch made a single put 10% more expensive, and no check can save earlier writes. */
export const CHECK_INTERVAL_MS = 20;

interface WatchedDirectory {
  readonly fileSystem: Pick<FileSystem, "nowMs">;
  readonly guard: DiskGuard;
  readonly directory: string;
  readonly lock: Pick<DirectoryLock, "isReplaced">;
}

interface SegmentEnd {
  readonly endBytes: number;
  readonly crc: number;
}

export class FileWatch {
  readonly #watched: WatchedDirectory;
  /** The time of the last successful check. */
  #checkedMs = -Infinity;
  #checked: { readonly segment: AppendFile; readonly end: SegmentEnd } | undefined;

  constructor(watched: WatchedDirectory) {
    this.#watched = watched;
  }

  /**
   * @param end where the segment's records end, and the CRC of the last one
   * @throws StorageBlockedError if the segment was moved or overwritten, or the lock file was replaced
   */
  *requireInPlace(segment: AppendFile, end: SegmentEnd): DiskTask {
    const { fileSystem, guard } = this.#watched;
    const nowMs = fileSystem.nowMs();
    // This clock can step backward.
    if (Math.abs(nowMs - this.#checkedMs) < CHECK_INTERVAL_MS) return;
    this.#checkedMs = -Infinity;
    // A batch since then may have been written after the hole that an overwrite left.
    const earlier = this.#checked?.segment === segment ? [this.#checked.end] : [];
    function* requireTrue(check: DiskTask<boolean>): DiskTask {
      if ((yield* checkUnlessDenied(guard, check)) !== false) return;
      throw displacedError(segment.path, "removed, moved or changed");
    }
    yield* concurrently(
      requireTrue(io(segment, "isInPlace")),
      requireTrue(hasRecordsAt(segment, [...earlier, end])),
      // Another process may have started a segment, which would invalidate further appends to this one.
      requireOwnLock(this.#watched),
    );
    this.#checkedMs = nowMs;
    this.#checked = { segment, end };
  }
}

/** With preallocation, an older copy that was written over the segment can have the same size. */
function* hasRecordsAt(segment: AppendFile, ends: readonly SegmentEnd[]): DiskTask<boolean> {
  for (const { endBytes, crc } of ends.filter(({ endBytes }) => endBytes > FILE_HEADER_BYTES)) {
    const stored = new Uint8Array(4);
    yield* io(segment, "read", endBytes - stored.length, stored);
    if (new DataView(stored.buffer).getUint32(0) !== crc) return false;
  }
  return true;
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
