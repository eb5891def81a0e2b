/**
 * The file system interface that storage depends on. The platform implements it with `Deno`, and the
 * simulator in memory with fault injection.
 *
 * The methods block. A serving node therefore calls them only through a `DiskTask` (`disk_task.ts`), which
 * the platform runs off the event loop. Calls throw only {@linkcode FileSystemError}.
 *
 * @module
 */
import { DraftyError } from "../../packraft/drafty_error.ts";
import type { DiskTask } from "./disk_task.ts";
import type { DurablePosition } from "./durable_position.ts";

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

export const READ_ONLY_REMEDY = "check the kernel log for disk errors, and mount the file system read-write";

/**
 * Whether the error is a denied permission or a read-only file system. The operation then had no effect, so
 * it can be retried once an operator allows it.
 */
export function isRefusal(code: FileSystemErrorCode): boolean {
  return code === "denied" || code === "readOnly";
}

export type FileSystemErrorCode =
  | "notFound"
  | "exists"
  | "denied"
  /** The file system is mounted read-only. */
  | "readOnly"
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
  /** See `FileSystem.identityOf`. */
  readonly identity: number | undefined;
  /** Includes preallocated space, and bytes that are not yet durable. */
  readonly sizeBytes: number;
  /**
   * Returns the number of bytes written, which may be short.
   *
   * @param offset where the data ends, if preallocated space follows it; by default, the end of the file
   */
  append(bytes: Uint8Array, offset?: number): number;
  /** Makes appends and truncations durable (`fdatasync`). */
  sync(): void;
  /** Durable only after `sync`. */
  truncate(sizeBytes: number): void;
  /** Whether `path` still refers to this file. May be called during another call, or after `close`. */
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

/** A directory lock, held until it is closed or the process exits or crashes. */
export interface DirectoryLock {
  /**
   * The last durable log position that this or an earlier holder recorded in the lock file (`lock_file.ts`).
   */
  readonly position: DurablePosition | undefined;
  /**
   * Durably records a log position in the lock file, if it is later than the recorded one. If another call is
   * running, returns early and lets that call write the position. A full disk is returned as an error, not
   * thrown: the log is valid without the record.
   */
  record(position: DurablePosition | undefined): DiskTask<FileSystemError | undefined>;
  /** Whether the lock file was replaced, usually together with its directory. */
  isReplaced(): boolean;
  close(): void;
}

/** A hint that allows a large file to be removed without delaying the log. */
export interface RemoveOptions {
  /**
   * Set if the file's name is never reused, so that the removal may be asynchronous and may fail silently.
   */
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
   * Whether the file system records when this file was created. If not, a new file that reuses an inode
   * number has the same `identityOf` as the old one.
   */
  hasBirthTime(path: string): boolean;
  /** The wall-clock time, which the log records for operators. No decision depends on it. */
  nowMs(): number;
  /** With `create`, creates the file with mode 0600 and fails with `exists` if it already exists. */
  openAppend(path: string, options: { create: boolean }): AppendFile;
  rename(from: string, to: string): void;
  /**
   * Renames a file and fsyncs its directory. Unlike `rename` followed by `syncDirectory`, it may run
   * concurrently with the rename of another file.
   */
  renameDurably(from: string, to: string): void;
  remove(path: string, options?: RemoveOptions): void;
  /** Makes an existing file's contents durable, whichever process wrote them. The file may be read-only. */
  syncFile(path: string): void;
  /** Makes creations, renames and removals in a directory durable (`fsync` on the directory). */
  syncDirectory(path: string): void;
  /**
   * Locks a directory against other processes, creating its lock file (`lock_file.ts`) if needed. Throws
   * `locked`, with the holder's pid if known.
   */
  lock(path: string): DirectoryLock;
}
