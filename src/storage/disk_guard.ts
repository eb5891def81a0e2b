/**
 * Makes the first I/O error permanent. After a failed write or fsync, the disk's contents are unknown (the
 * kernel may drop the dirty pages and report success next time), so every later operation fails too. The
 * exception is a resource shortage, such as a full disk, if the operation can be rolled back.
 *
 * @module
 */
import { StorageBlockedError, StorageIoError } from "./errors.ts";
import { type AppendFile, FileSystemError, isShortage } from "./file_system.ts";

export class DiskGuard {
  #failure: Error | undefined;

  get hasFailed(): boolean {
    return this.#failure !== undefined;
  }

  /** Rethrows the recorded failure, if any. */
  requireUsable(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Runs file operations. @throws StorageIoError if this or an earlier operation failed */
  attempt<Result>(run: () => Result): Result {
    this.requireUsable();
    try {
      return run();
    } catch (error) {
      throw this.fail(error);
    }
  }

  /**
   * Runs file operations, and rolls them back with `undo` on a resource shortage.
   *
   * @throws StorageBlockedError after a rollback; StorageIoError for any other failure, including one in
   * `undo`
   */
  attemptOrUndo<Result>(run: () => Result, undo: () => void): Result {
    this.requireUsable();
    try {
      return run();
    } catch (error) {
      throw this.failUnlessUndone(error, undo);
    }
  }

  /** Rolls back after a resource shortage, or else records the failure. Returns the error to throw. */
  failUnlessUndone(error: unknown, undo: () => void): Error {
    if (!(error instanceof FileSystemError) || !isShortage(error.code)) return this.fail(error);
    this.attempt(undo);
    return new StorageBlockedError(error);
  }

  /** Removes an obsolete file. Only an I/O error is fatal; otherwise the file is left for a later cleanup. */
  removeIfPossible(remove: () => void): void {
    this.attempt(() => {
      try {
        remove();
      } catch (error) {
        if (!(error instanceof FileSystemError) || error.code === "io") throw error;
      }
    });
  }

  /** Records the first failure and returns it. */
  fail(error: unknown): Error {
    this.#failure ??= error instanceof FileSystemError
      ? new StorageIoError(error)
      : error instanceof Error
      ? error
      : new Error(String(error));
    return this.#failure;
  }
}

/** Appends all of `bytes`, continuing after short writes. */
export function appendAll(file: AppendFile, bytes: Uint8Array): void {
  let done = 0;
  while (done < bytes.length) {
    const count = file.append(done === 0 ? bytes : bytes.subarray(done));
    // Avoid looping forever on a write that makes no progress.
    if (count < 1) throw new FileSystemError("io", "append", file.path, "write returned 0 bytes");
    done += count;
  }
}
