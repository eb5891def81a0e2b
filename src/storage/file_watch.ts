/**
 * Notices that somebody has taken the files away from under a running node. An open file takes writes and syncs when it
 * has lost its name, too. But no start would find them.
 *
 * @module
 */
import type { DiskGuard } from "./disk_guard.ts";
import { displacedError } from "./errors.ts";
import { type AppendFile, type DirectoryLock, type FileSystem, FileSystemError } from "./file_system.ts";
import { LOCK_FILE_NAME } from "./lock_file.ts";

/** A look before each batch made a lone put a tenth dearer. And no look saves what was written before it. */
export const LOOK_EVERY_MS = 20;

interface WatchedDirectory {
  readonly fileSystem: Pick<FileSystem, "nowMs">;
  readonly guard: DiskGuard;
  readonly directory: string;
  readonly lock: Pick<DirectoryLock, "isReplaced">;
}

export class FileWatch {
  readonly #watched: WatchedDirectory;
  /** When all was last found in its place. */
  #foundMs = -Infinity;

  constructor(watched: WatchedDirectory) {
    this.#watched = watched;
  }

  /** @throws StorageBlockedError if the segment is not under its name, or the lock file is another one */
  requireInPlace(segment: AppendFile): void {
    const { fileSystem, guard } = this.#watched;
    const nowMs = fileSystem.nowMs();
    // This clock may be set back.
    if (Math.abs(nowMs - this.#foundMs) < LOOK_EVERY_MS) return;
    this.#foundMs = -Infinity;
    if (sees(guard, () => !segment.isInPlace())) {
      throw displacedError(segment.path, "removed, moved or changed");
    }
    // Another process may have begun a segment, which makes void all that is added to this one.
    requireOwnLock(this.#watched);
    this.#foundMs = nowMs;
  }
}

/** @throws StorageBlockedError if the lock file is another one */
export function requireOwnLock({ guard, lock, directory }: Omit<WatchedDirectory, "fileSystem">): void {
  if (sees(guard, () => lock.isReplaced())) {
    throw displacedError(`${directory}/${LOCK_FILE_NAME}`, "replaced");
  }
}

/**
 * A look that is denied shows nothing, and the open files still work. It must not end the node: a wrong chmod of a
 * directory above them often comes to all nodes at once.
 */
function sees(guard: DiskGuard, look: () => boolean): boolean {
  return guard.attempt(() => {
    try {
      return look();
    } catch (error) {
      if (error instanceof FileSystemError && error.code === "denied") return false;
      throw error;
    }
  });
}
