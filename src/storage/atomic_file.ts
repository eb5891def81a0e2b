/**
 * Atomic file creation: write to a temporary name, fsync, then rename. A crash leaves the complete file, no
 * file, or a temporary file that the next startup removes.
 *
 * @module
 */
import { appendAll, type DiskGuard } from "./disk_guard.ts";
import { displacedError, StorageBlockedError } from "./errors.ts";
import { type AppendFile, type DirectoryLock, type FileSystem, FileSystemError } from "./file_system.ts";
import { requireOwnLock } from "./file_watch.ts";

export interface DirectoryContext {
  readonly fileSystem: FileSystem;
  readonly guard: DiskGuard;
  readonly directory: string;
  readonly lock: Pick<DirectoryLock, "isReplaced">;
}

/**
 * Methods throw StorageBlockedError if the disk is full or the directory was moved. After that, only
 * `discard` works.
 */
export class AtomicFile {
  readonly #context: DirectoryContext;
  readonly #finalPath: string;
  readonly #file: AppendFile;
  readonly path: string;
  #isOpen = true;
  #blockedError: StorageBlockedError | undefined;

  /** @param suffix appended to `name` to form the temporary name */
  constructor(context: DirectoryContext, name: string, suffix = ".tmp") {
    const { fileSystem, directory } = context;
    requireOwnLock(context);
    this.#context = context;
    this.#finalPath = `${directory}/${name}`;
    this.path = this.#finalPath + suffix;
    this.#file = this.#attempt(() => {
      // On a full disk, removing an earlier attempt's file may have failed.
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

  /** Fsyncs the file, renames it, and fsyncs the directory. Returns the final path. */
  publish(): string {
    this.sync();
    // If a backup has replaced the directory, publishing would overwrite its files or get them
    // garbage-collected.
    requireOwnLock(this.#context);
    this.#attempt(() => {
      this.#close();
      this.#context.fileSystem.rename(this.path, this.#finalPath);
    });
    this.#context.guard.attempt(() => this.#context.fileSystem.syncDirectory(this.#context.directory));
    return this.#finalPath;
  }

  /** Removes the file unless it was published. After a disk failure, leaves it for the next startup. */
  discard(): void {
    this.#close();
    if (!this.#context.guard.hasFailed) {
      this.#context.guard.removeIfPossible(() =>
        this.#context.fileSystem.remove(this.path, { isUnfinished: true })
      );
    }
  }

  /** A blocked write needs no rollback, because the whole file is discarded. */
  #attempt<Result>(run: () => Result): Result {
    if (this.#blockedError !== undefined) throw this.#blockedError;
    this.#context.guard.requireUsable();
    try {
      return run();
    } catch (cause) {
      // A removed file or directory is not a disk failure.
      const error = cause instanceof FileSystemError && cause.code === "notFound"
        ? displacedError(this.#context.directory, "removed, moved or changed")
        : this.#context.guard.failUnlessUndone(cause, () => {});
      if (error instanceof StorageBlockedError) this.#blockedError = error;
      throw error;
    }
  }

  #close(): void {
    if (this.#isOpen) this.#file.close();
    this.#isOpen = false;
  }
}
