/**
 * The file system interface that storage depends on. The platform implements it with `Deno`, and the
 * simulator in memory with fault injection.
 *
 * The methods block. A serving node therefore calls them only through a `DiskTask` (`disk_task.ts`), which the
 * platform runs off the event loop. Calls throw only {@linkcode FileSystemError}.
 *
 * @module
 */
import { DraftyError } from "../../packraft/drafty_error.ts";
import type { DiskTask } from "./disk_task.ts";

/** Recoverable resource shortages and their fixes. */
export const SHORTAGE_REMEDIES = {
  noSpace: "free up disk space",
  noDescriptor: "raise the open file limit (ulimit -n, or the system-wide limit)",
  fileTooLarge: "raise the file size limit (ulimit -f)",
} as const;

export type Shortage = keyof typeof SHORTAGE_REMEDIES;

export function isShortage(code: FileSystemErrorCode): code is Shortage {
  return code in SHORTAGE_REMEDIES;
}

export type FileSystemErrorCode =
  | "notFound"
  | "exists"
  | "denied"
  /** Unusable regardless of permissions: a symbolic link loop, an overlong name or a mount point. */
  | "badPath"
  | Shortage
  | "locked"
  | "io";

/** A file operation failed. Never retry a failed `sync`: the disk's contents are unknown. */
export class FileSystemError extends DraftyError {
  override readonly name = "FileSystemError";
  override readonly code: FileSystemErrorCode;
  override readonly fault = "machine";
  /** For example, `sync` or `append`. */
  readonly operation: string;
  readonly path: string;
  readonly detail: string;

  constructor(code: FileSystemErrorCode, operation: string, path: string, detail: string) {
    super(`${operation} ${path}: ${detail}`);
    this.code = code;
    this.operation = operation;
    this.path = path;
    this.detail = detail;
  }
}

/** An open file whose data is append-only. Zeros may follow the data, as preallocated space. */
export interface AppendFile {
  readonly path: string;
  /** Includes preallocated space, and bytes that are not yet durable. */
  readonly sizeBytes: number;
  /**
   * Returns the number of bytes written, which may be short.
   *
   * @param offset where the data ends, if preallocated space follows it; by default, the end of the file
   */
  append(bytes: Uint8Array, offset?: number): number;
  /** See `ReadFile.read`. */
  read(offset: number, into: Uint8Array): number;
  /** Makes appends and truncations durable (`fdatasync`). */
  sync(): void;
  /** Durable only after `sync`. */
  truncate(sizeBytes: number): void;
  /** Whether `path` still refers to this file, and no other process has changed its size. */
  isInPlace(): boolean;
  close(): void;
}

/** A file open for random-access reads. It stays readable after being unlinked. */
export interface ReadFile {
  readonly path: string;
  readonly sizeBytes: number;
  /** Returns the number of bytes read, which is short only at the end of the file. */
  read(offset: number, into: Uint8Array): number;
  close(): void;
}

/** A tail identifies a state of the log: it is the CRC of the record that precedes the last mark. */
export interface LogTails {
  /** As of the last fsync that is known to have succeeded: a power failure can roll the log back to this. */
  readonly synced?: number | undefined;
  /** As of the last completed write. */
  readonly written?: number | undefined;
  /** After the node's next change. Absent if it will record another state before it changes the log. */
  readonly pending?: number | undefined;
}

/** A directory lock, held until it is closed or the process exits or crashes. */
export interface DirectoryLock {
  /** The time of the last `recordTails` by this or an earlier holder; 0 if none. */
  readonly recordedMs: number;
  /** The state of the log at `recordedMs`. */
  readonly tails: LogTails | undefined;
  /** Records the time and the state of the log (`lock_file.ts`). A full disk is not an error. */
  recordTails(tails: LogTails, durable: boolean): DiskTask;
  /** The last segment sequence recorded by any holder. */
  readonly lastSegment: number | undefined;
  /**
   * Durably records that this segment exists. A full disk is not an error: the log is valid without the
   * record.
   */
  recordSegment(sequence: number): DiskTask;
  /** Whether the lock file was replaced, in which case the lock no longer excludes other processes. */
  isReplaced(): boolean;
  close(): void;
}

/** A hint that allows a large file to be removed without delaying the log. */
export interface RemoveOptions {
  /** The name is never reused, so the removal may be asynchronous and may fail silently. */
  readonly isGarbage?: boolean;
}

export interface FileSystem {
  /**
   * Creates a directory and any missing parents with mode 0700. Fsyncs the parents even if it already exists.
   */
  makeDirectory(path: string): void;
  /** Does not follow symbolic links, which count as "other". */
  kindOf(path: string): "file" | "directory" | "other" | "nothing";
  /** The permission bits of a path (0o700 …), or undefined where the platform has none. */
  modeOf(path: string): number | undefined;
  /** Sets mode 0600. */
  makePrivate(path: string): void;
  /** Names in a directory, sorted. */
  list(path: string): string[];
  read(path: string): Uint8Array;
  openRead(path: string): ReadFile;
  /**
   * A positive integer, derived from the inode and birth time, that is stable for a file and differs for a
   * copy. Undefined if the platform has none.
   */
  identityOf(path: string): number | undefined;
  /**
   * The file's ctime, on the clock of `nowMs` and possibly rounded down to a second. It cannot be set, so it
   * reveals when a file was copied or restored. Undefined if the platform has none.
   */
  changedMsOf(path: string): number | undefined;
  /** The later of the file's mtime and birth time. Unlike the ctime, it is unaffected by chmod and chown. */
  modifiedMsOf(path: string): number | undefined;
  /** The clock used for file timestamps. */
  nowMs(): number;
  /** With `create`, creates the file with mode 0600 and fails with `exists` if it already exists. */
  openAppend(path: string, options: { create: boolean }): AppendFile;
  rename(from: string, to: string): void;
  remove(path: string, options?: RemoveOptions): void;
  /** Makes creations, renames and removals in a directory durable (`fsync` on the directory). */
  syncDirectory(path: string): void;
  /**
   * Locks a directory against other processes, creating its lock file (`lock_file.ts`) if needed. Throws
   * `locked`, with the holder's pid if known.
   */
  lock(path: string): DirectoryLock;
}
