/**
 * Makes the first I/O error permanent. After a failed write or fsync, the disk's contents are unknown (the
 * kernel may drop the dirty pages and report success next time), so every later operation fails too. The
 * exception is a resource shortage, such as a full disk, if the operation can be rolled back.
 *
 * @module
 */
import { StorageBlockedError, StorageIoError } from "./errors.ts";
import {
  type AppendFile,
  type FileSystem,
  FileSystemError,
  isShortage,
  type RemoveOptions,
} from "./file_system.ts";
import { type DiskTask, io } from "./disk_task.ts";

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
  *attempt<Result>(task: DiskTask<Result>): DiskTask<Result> {
    this.requireUsable();
    try {
      return yield* task;
    } catch (error) {
      throw this.fail(error);
    }
  }

  /**
   * Returns the error to throw: StorageBlockedError for a resource shortage, or else the recorded failure.
   */
  failUnlessShortage(error: unknown): Error {
    return error instanceof FileSystemError && isShortage(error.code)
      ? new StorageBlockedError(error)
      : this.fail(error);
  }

  /**
   * Runs a task that the node can do without, and returns undefined if the file system rejects it. Only an
   * I/O error is fatal: a wrong `chmod` often hits all nodes simultaneously, and their open files still work.
   */
  *probe<Result>(task: DiskTask<Result>): DiskTask<Result | undefined> {
    this.requireUsable();
    try {
      return yield* task;
    } catch (error) {
      if (error instanceof FileSystemError && error.code !== "io") return undefined;
      throw this.fail(error);
    }
  }

  /** Removes an obsolete file. Only an I/O error is fatal; otherwise the file is left for a later cleanup. */
  *removeIfPossible(fileSystem: FileSystem, path: string, options?: RemoveOptions): DiskTask {
    this.requireUsable();
    try {
      yield* io(fileSystem, "remove", path, options);
    } catch (error) {
      if (!(error instanceof FileSystemError) || error.code === "io") throw this.fail(error);
    }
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

/** Appends all of `bytes` at `offset`, continuing after short writes. */
export function* appendAll(file: AppendFile, bytes: Uint8Array, offset = file.sizeBytes): DiskTask {
  let done = 0;
  while (done < bytes.length) {
    const count = yield* io(file, "append", done === 0 ? bytes : bytes.subarray(done), offset + done);
    // Avoid looping forever on a write that makes no progress.
    if (count < 1) throw new FileSystemError("io", "append", file.path, "write returned 0 bytes");
    done += count;
  }
}
