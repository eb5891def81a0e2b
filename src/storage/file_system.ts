/**
 * The little that storage asks of a file system. The platform implements it over `Deno`, the simulator over
 * memory with faults. All calls are synchronous: a node has nothing better to do than to wait for its disk
 * before it promises anything, and one blocking call is faster than a round through the event loop.
 *
 * Every call may throw {@linkcode FileSystemError} and nothing else.
 *
 * @module
 */
import { DraftyError } from "../../packraft/drafty_error.ts";

/** What a node can lack for a time, and what ends that. */
export const SHORTAGE_REMEDIES = {
  noSpace: "free some space",
  noDescriptor: "raise the limit for open files (ulimit -n, or that of the whole system)",
  fileTooLarge: "raise the limit for the size of files (ulimit -f)",
} as const;

export type Shortage = keyof typeof SHORTAGE_REMEDIES;

export function isShortage(code: FileSystemErrorCode): code is Shortage {
  return code in SHORTAGE_REMEDIES;
}

/** What went wrong, in the operating system's words where there are any. */
export type FileSystemErrorCode =
  | "notFound"
  | "exists"
  | "denied"
  /** Nobody can use this path so, whatever the rights and the disk: a loop of links, too long a name, a mount point. */
  | "badPath"
  | Shortage
  | "locked"
  | "io";

/** A file operation failed. After a failed `sync` nothing is known of what is on the disk: never retry it. */
export class FileSystemError extends DraftyError {
  override readonly name = "FileSystemError";
  override readonly code: FileSystemErrorCode;
  override readonly fault = "machine";
  /** The operation (`sync`, `append`, …) and the path, for the one line that a person gets to see. */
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

/** An open file that grows at its end only. */
export interface AppendFile {
  readonly path: string;
  /** The size in bytes, unsynced bytes included. */
  readonly sizeBytes: number;
  /** Appends some of `bytes` and returns how many (a short write is allowed: call again with the rest). */
  append(bytes: Uint8Array): number;
  /** Makes all that was appended or truncated durable (`fdatasync`). */
  sync(): void;
  /** Cuts the file to `sizeBytes`; durable only after `sync`. */
  truncate(sizeBytes: number): void;
  /** Whether `path` still leads to this file, and nobody else has changed its size. */
  isInPlace(): boolean;
  close(): void;
}

/** An open file that is read in pieces. It stays readable when its name is removed meanwhile. */
export interface ReadFile {
  readonly path: string;
  readonly sizeBytes: number;
  /** Fills `into` from `offset` on and returns how many bytes that were: fewer only at the end of the file. */
  read(offset: number, into: Uint8Array): number;
  close(): void;
}

/** A tail identifies a state of the log: it is the CRC of the record that precedes the last mark. */
export interface LogTails {
  /** As of the last fsync: a power failure can roll the log back to this. */
  readonly synced?: number | undefined;
  /** As of the last completed write. */
  readonly written?: number | undefined;
  /** After the change that the node is about to make. */
  readonly pending?: number | undefined;
}

/** A lock on a directory: held until closed or until the process ends, however it ends. */
export interface DirectoryLock {
  /** The last note of any holder of the lock, now or before; 0 for none. */
  readonly notedMs: number;
  /** The state of the log at `notedMs`. */
  readonly tails: LogTails | undefined;
  /** Records the time and the state of the log (`lock_file.ts`). A full disk is not an error. */
  note(tails: LogTails, durable: boolean): void;
  /** The sequence of the last segment that any holder has noted. */
  readonly lastSegment: number | undefined;
  /** Notes, durably, that this segment is there. Want of room is no failure: the log is whole without the note. */
  noteSegment(sequence: number): void;
  /** Whether another file has the name of the lock file now. Whoever made that one was not kept out. */
  isReplaced(): boolean;
  close(): void;
}

/** What lets a large file go without holding up the node. */
export interface Removal {
  /** Nobody waits for it, and the name is never used again. The file may then go later, and stays if that fails. */
  readonly isGarbage?: boolean;
  /** Nobody needs its content, not even whoever has it open. The name goes at once, and its room may be free later. */
  readonly isUnfinished?: boolean;
}

export interface FileSystem {
  /**
   * Creates a directory and its missing parents, mode 0700, and syncs the parent directories; where it is
   * there already, it only syncs.
   */
  makeDirectory(path: string): void;
  /** Whether something is at `path`, and what. A symbolic link is "other": it is not followed. */
  kindOf(path: string): "file" | "directory" | "other" | "nothing";
  /** The permission bits of a path (0o700 …), or undefined where the platform has none. */
  modeOf(path: string): number | undefined;
  /** Closes a file to all users but its owner: mode 0600. */
  makePrivate(path: string): void;
  /** Names in a directory, sorted. */
  list(path: string): string[];
  /** The whole content of a file. */
  read(path: string): Uint8Array;
  openRead(path: string): ReadFile;
  /**
   * A whole number from 1 that a file keeps as long as it exists and that a copy of it does not have (from its
   * inode and its time of birth), or undefined where the platform has none.
   */
  identityOf(path: string): number | undefined;
  /**
   * When a file was last changed, its attributes included, in milliseconds of `nowMs`; it may be rounded down to a second.
   * Nobody can set it, so it tells when a file was copied or put back. Undefined where the platform has none.
   */
  changedMsOf(path: string): number | undefined;
  /** The clock by which files are stamped. */
  nowMs(): number;
  /** Opens a file for appending; `create` makes a new one (mode 0600) and fails with `exists` if it is there. */
  openAppend(path: string, options: { create: boolean }): AppendFile;
  rename(from: string, to: string): void;
  remove(path: string, options?: Removal): void;
  /** Makes creations, renames and removals in a directory durable (`fsync` on the directory). */
  syncDirectory(path: string): void;
  /**
   * Locks a directory against other processes by a file in it (`lock_file.ts`), which is made if it is missing and
   * is empty again after `close`; throws `locked` with the holder's pid where it is known.
   */
  lock(path: string): DirectoryLock;
}
