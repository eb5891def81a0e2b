/**
 * The contents of a data directory's lock file: the holder's process id, or 0 after a clean shutdown, and a
 * durable position of the log (`durable_position.ts`). The lock itself is an operating system lock, released
 * when the process exits.
 *
 * The file is only ever overwritten in place, which works on most full disks. See `checkpoint.ts` for what
 * the position is used for.
 *
 * @module
 */
import { FileSystemError, isShortage } from "./file_system.ts";
import { type DiskTask, io, runSync } from "./disk_task.ts";
import {
  decodePositionLine,
  type DurablePosition,
  encodePositionLine,
  isAfter,
  type PositionLine,
} from "./durable_position.ts";

export const LOCK_FILE_NAME = "lock";

/** Returns undefined if the content is invalid. */
export function decodeLockText(bytes: Uint8Array): PositionLine | undefined {
  // Treat an empty or all-zero file as new: a power failure before its first fsync can leave it like that.
  return bytes.every((byte) => byte === 0) ? { owner: 0, position: undefined } : decodePositionLine(bytes);
}

interface LockFile {
  /** Overwrites the text in place; with `resize`, also sets the file's length. */
  write(text: Uint8Array, resize: boolean): void;
  sync(): void;
}

/** Maintains the lock file's content while the lock is held, preserving what earlier holders recorded. */
export class LockFileWriter {
  position: DurablePosition | undefined;
  /** The position that a running `record` has yet to make durable. */
  #pending: DurablePosition | undefined;
  readonly #pid: number;
  #sizeBytes: number;
  readonly #file: LockFile;

  constructor(found: Uint8Array, pid: number, file: LockFile) {
    this.position = decodeLockText(found)?.position;
    this.#pid = pid;
    this.#sizeBytes = found.length;
    this.#file = file;
    try {
      runSync(this.#write(pid, this.position));
    } catch (error) {
      requireShortage(error);
    }
  }

  /** See `DirectoryLock.record`. */
  *record(position: DurablePosition | undefined): DiskTask<FileSystemError | undefined> {
    if (!isAfter(position, this.#pending ?? this.position)) return undefined;
    // Two calls can overlap, one after a segment rotation and one after a failed checkpoint. They share a
    // file descriptor, so the second only sets `#pending`, and the loop of the first writes that position
    // too.
    const isRunning = this.#pending !== undefined;
    this.#pending = position;
    if (isRunning) return undefined;
    try {
      while (this.position !== this.#pending) {
        const written: DurablePosition | undefined = this.#pending;
        yield* this.#write(this.#pid, written);
        yield* io(this.#file, "sync");
        this.position = written;
      }
      return undefined;
    } catch (error) {
      return requireShortage(error);
    } finally {
      this.#pending = undefined;
    }
  }

  /** Clears the pid. */
  release(): void {
    try {
      runSync(this.#write(0, this.position));
    } catch {
      // A stale pid is harmless once the lock is released.
    }
  }

  *#write(pid: number, position: DurablePosition | undefined): DiskTask {
    const text = encodePositionLine({ owner: pid, position });
    yield* io(this.#file, "write", text, text.length !== this.#sizeBytes);
    this.#sizeBytes = text.length;
  }
}

/**
 * Returns `error` if it is a resource shortage, such as a full disk, and rethrows any other. On a
 * copy-on-write file system, even overwriting the lock file needs space, and the log is valid without that
 * write.
 */
function requireShortage(error: unknown): FileSystemError {
  if (error instanceof FileSystemError && isShortage(error.code)) return error;
  throw error;
}
