/**
 * Atomic file creation: write to a temporary name, fsync, then rename. A crash leaves the complete file, no
 * file, or a temporary file that the next startup removes.
 *
 * @module
 */
import { appendAll, type DiskGuard } from "./disk_guard.ts";
import { displacedError, StorageBlockedError } from "./errors.ts";
import {
  type AppendFile,
  type DirectoryLock,
  type FileSystem,
  FileSystemError,
  isRefusal,
} from "./file_system.ts";
import { LOCK_FILE_NAME } from "./lock_file.ts";
import { type DiskTask, io } from "./disk_task.ts";

/**
 * An `AtomicFile` is fsynced whenever this many bytes are unsynced, because on a journaling file system, the
 * log's fsync can wait for other files' dirty pages.
 */
const SYNC_BYTES = 4 * 1024 * 1024;

export interface DirectoryContext {
  readonly fileSystem: FileSystem;
  readonly guard: DiskGuard;
  readonly directory: string;
  readonly lock: Pick<DirectoryLock, "isReplaced">;
}

/**
 * A file that is written under a temporary name, and gets its final name from `publish`. Methods throw
 * StorageBlockedError if the disk is full or the directory is moved or inaccessible. After that, only
 * `discard` works.
 */
export class AtomicFile {
  readonly #context: DirectoryContext;
  readonly #finalPath: string;
  readonly #file: AppendFile;
  /** The temporary name. */
  path: string;
  #isOpen = true;
  #unsyncedBytes = 0;
  #blockedError: StorageBlockedError | undefined;

  private constructor(context: DirectoryContext, finalPath: string, file: AppendFile) {
    this.#context = context;
    this.#finalPath = finalPath;
    this.#file = file;
    this.path = file.path;
  }

  /** @param suffix appended to `name` to form the temporary name */
  static *create(context: DirectoryContext, name: string, suffix = ".tmp"): DiskTask<AtomicFile> {
    const { fileSystem, directory } = context;
    const finalPath = `${directory}/${name}`;
    const path = finalPath + suffix;
    yield* requireOwnLock(context);
    try {
      // Remove any temporary file that an earlier attempt left. Its own cleanup may have failed on a full
      // disk.
      if ((yield* io(fileSystem, "kindOf", path)) === "file") yield* io(fileSystem, "remove", path);
      return new AtomicFile(context, finalPath, yield* io(fileSystem, "openAppend", path, { create: true }));
    } catch (cause) {
      throw toStorageError(context, cause);
    }
  }

  *append(bytes: Uint8Array): DiskTask {
    yield* this.#attempt(appendAll(this.#file, bytes));
    this.#unsyncedBytes += bytes.length;
    if (this.#unsyncedBytes >= SYNC_BYTES) yield* this.sync();
  }

  *sync(): DiskTask {
    yield* this.#attempt(io(this.#file, "sync"));
    this.#unsyncedBytes = 0;
  }

  /**
   * Fsyncs and closes the file, and gives it a second temporary name. A caller that could not recover from a
   * blocked `publish` learns from this rename whether the directory can still be changed.
   */
  *prepare(suffix: string): DiskTask {
    yield* this.#renameTo(this.#finalPath + suffix);
    this.path = this.#finalPath + suffix;
  }

  /** Fsyncs the file, renames it, and fsyncs the directory. Returns the final path. */
  *publish(): DiskTask<string> {
    const { fileSystem, guard, directory } = this.#context;
    yield* this.#renameTo(this.#finalPath);
    yield* guard.attempt(io(fileSystem, "syncDirectory", directory));
    return this.#finalPath;
  }

  *#renameTo(path: string): DiskTask {
    if (this.#isOpen) yield* this.sync();
    // Check that the directory is still ours. If a backup was restored in its place, publishing this file
    // would overwrite the backup's files, or make them look obsolete and get them deleted.
    yield* requireOwnLock(this.#context);
    this.#close();
    yield* this.#attempt(io(this.#context.fileSystem, "rename", this.path, path));
  }

  /** Removes the file unless it was published. After a disk failure, leaves it for the next startup. */
  *discard(): DiskTask {
    const { fileSystem, guard } = this.#context;
    this.#close();
    if (!guard.hasFailed) yield* guard.removeIfPossible(fileSystem, this.path);
  }

  /**
   * Runs an operation on the file. Once one is blocked, for example by a full disk, all later ones throw the
   * same error. A blocked write needs no rollback, because the whole file is discarded.
   */
  *#attempt(task: DiskTask): DiskTask {
    if (this.#blockedError !== undefined) throw this.#blockedError;
    this.#context.guard.requireUsable();
    try {
      yield* task;
    } catch (cause) {
      const error = toStorageError(this.#context, cause);
      if (error instanceof StorageBlockedError) this.#blockedError = error;
      throw error;
    }
  }

  #close(): void {
    if (this.#isOpen) this.#file.close();
    this.#isOpen = false;
  }
}

/** @throws StorageBlockedError if the lock file was replaced */
export function* requireOwnLock({ guard, lock, directory }: DirectoryContext): DiskTask {
  if (yield* guard.probe(io(lock, "isReplaced"))) {
    throw displacedError(`${directory}/${LOCK_FILE_NAME}`, "replaced");
  }
}

/**
 * Converts a file system error to the error to throw. A resource shortage, a removed directory or a wrong
 * `chown` only blocks writes: none is a disk failure, and the last two can hit all nodes simultaneously. Any
 * other error is recorded as fatal.
 */
function toStorageError({ directory, guard }: DirectoryContext, cause: unknown): Error {
  if (cause instanceof FileSystemError && isRefusal(cause.code)) return new StorageBlockedError(cause);
  return cause instanceof FileSystemError && cause.code === "notFound"
    ? displacedError(directory, "removed, moved or changed")
    : guard.failUnlessShortage(cause);
}
