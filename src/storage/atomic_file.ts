/**
 * A file that is made under another name and gets its own only when it is whole and durable: whatever stands under
 * the final name was synced before. A crash leaves the file, no file, or one under the other name, which the next
 * start removes.
 *
 * @module
 */
import { appendAll, type DiskGuard } from "./disk_guard.ts";
import { displacedError, StorageBlockedError } from "./errors.ts";
import { type AppendFile, type DirectoryLock, type FileSystem, FileSystemError } from "./file_system.ts";
import { requireOwnLock } from "./file_watch.ts";

/** Where a file is made. */
export interface FilePlace {
  readonly fileSystem: FileSystem;
  readonly guard: DiskGuard;
  readonly directory: string;
  readonly lock: Pick<DirectoryLock, "isReplaced">;
}

/** Each method throws StorageBlockedError where there is no room or no place: then the file can only be discarded. */
export class UnfinishedFile {
  readonly #place: FilePlace;
  readonly #finalPath: string;
  readonly #file: AppendFile;
  readonly path: string;
  #isOpen = true;
  /** There was no room for a part of it. */
  #full: StorageBlockedError | undefined;

  /** @param suffix what the name ends with until it is final */
  constructor(place: FilePlace, name: string, suffix = ".tmp") {
    const { fileSystem, directory } = place;
    requireOwnLock(place);
    this.#place = place;
    this.#finalPath = `${directory}/${name}`;
    this.path = this.#finalPath + suffix;
    this.#file = this.#attempt(() => {
      // A full disk may have refused to remove that of an earlier attempt.
      if (fileSystem.kindOf(this.path) === "file") fileSystem.remove(this.path);
      return fileSystem.openAppend(this.path, { create: true });
    });
  }

  append(bytes: Uint8Array): void {
    this.#attempt(() => appendAll(this.#file, bytes));
  }

  sync(): void {
    this.#attempt(() => this.#file.sync());
  }

  /** Syncs it, gives it its name, and makes the name durable. Returns the path. */
  publish(): string {
    this.sync();
    // A backup may have taken the place of the directory. A new file would replace its files, or have them removed.
    requireOwnLock(this.#place);
    this.#attempt(() => {
      this.#close();
      this.#place.fileSystem.rename(this.path, this.#finalPath);
    });
    this.#place.guard.attempt(() => this.#place.fileSystem.syncDirectory(this.#place.directory));
    return this.#finalPath;
  }

  /** Removes it, unless it has been published. After a failure of the disk it is left for the next start. */
  discard(): void {
    this.#close();
    if (!this.#place.guard.hasFailed) {
      this.#place.guard.removeIfPossible(() =>
        this.#place.fileSystem.remove(this.path, { isUnfinished: true })
      );
    }
  }

  /** Nothing to undo for want of room: nobody relies on the file, and it goes away as a whole. */
  #attempt<Result>(run: () => Result): Result {
    if (this.#full !== undefined) throw this.#full;
    this.#place.guard.requireUsable();
    try {
      return run();
    } catch (cause) {
      // A file or a directory that was taken away is no failure of the disk.
      const error = cause instanceof FileSystemError && cause.code === "notFound"
        ? displacedError(this.#place.directory, "removed, moved or changed")
        : this.#place.guard.failUnlessUndone(cause, () => {});
      if (error instanceof StorageBlockedError) this.#full = error;
      throw error;
    }
  }

  #close(): void {
    if (this.#isOpen) this.#file.close();
    this.#isOpen = false;
  }
}
