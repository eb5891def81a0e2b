/**
 * Storage errors. Messages about a misconfigured directory end with the fix; the CLI adds advice for disk
 * failures (`src/cli/hints.ts`).
 *
 * @module
 */
import { DraftyError, type Fault } from "../../packraft/mod.ts";
import {
  FileSystemError,
  type FileSystemErrorCode,
  isRefusal,
  isShortage,
  READ_ONLY_REMEDY,
  SHORTAGE_REMEDIES,
} from "./file_system.ts";

export type StorageErrorCode =
  | DirectoryErrorCode
  | IdentityErrorCode
  | "corruptLog"
  | "diskFailed"
  | "noSpace"
  | "badSnapshot";

/** The base class of all storage errors. */
export abstract class StorageError extends DraftyError {
  abstract override readonly code: StorageErrorCode;
}

export type DirectoryErrorCode =
  | "badDirectory"
  /** Another process holds the lock. */
  | "directoryInUse"
  /** `drafty recover` was interrupted before its last step. */
  | "unfinishedRecovery"
  /** The snapshot does not fit in the memory available to the process. */
  | "insufficientMemory"
  /** The last segment is missing, and there is no other voter. */
  | "missingSegment"
  /** The node has since been readmitted on another directory, and no quorum can admit it on this one. */
  | "supersededDirectory"
  /** Acknowledged state was lost, and no peer can restore it. */
  | "lostDurableState";

/** The data directory is unusable because of its file type, permissions, lock or contents. */
export class DataDirectoryError extends StorageError {
  override readonly name = "DataDirectoryError";
  override readonly code: DirectoryErrorCode;
  override readonly fault = "operator";
  /** The directory or the offending file. */
  readonly path: string;

  constructor(path: string, message: string, code: DirectoryErrorCode = "badDirectory") {
    super(message);
    this.path = path;
    this.code = code;
  }
}

/** The location and extent of corruption in durable data. */
export interface Damage {
  readonly path: string;
  /** The file offset of the first invalid data. */
  readonly offset: number;
  /** The first entry that cannot be trusted. */
  readonly index: number;
  readonly problem: string;
}

/**
 * The node cannot start because of corruption; the files are unchanged. Opening a directory only reports
 * {@linkcode Damage}. The caller throws this if no peer can supply the lost entries.
 */
export class CorruptLogError extends StorageError {
  override readonly name = "CorruptLogError";
  override readonly code = "corruptLog";
  override readonly fault = "machine";
  readonly damage: Damage;
  /** The data directory of `node`. */
  readonly directory: string;
  readonly node: number;

  constructor(damage: Damage, directory: string, node: number) {
    super(`${describeDamage(damage)}; nothing was changed`);
    this.damage = damage;
    this.directory = directory;
    this.node = node;
  }
}

/** Formats as `PATH: corrupt at byte N (entry I): problem`. */
export function describeDamage({ path, offset, index, problem }: Damage): string {
  return `${path}: corrupt at byte ${offset} (entry ${index}): ${problem}`;
}

/** A file operation failed, and it is unknown whether the data is durable. */
export class StorageIoError extends StorageError {
  override readonly name = "StorageIoError";
  override readonly code = "diskFailed";
  override readonly fault = "machine";
  readonly path: string;
  readonly problem: FileSystemErrorCode;

  constructor(cause: FileSystemError) {
    super(cause.message, { cause });
    this.path = cause.path;
    this.problem = cause.code;
  }
}

const WRITE_BLOCK_REMEDIES = {
  ...SHORTAGE_REMEDIES,
  noPermission: "make the directory writable for the node's user",
};

/**
 * A resource is exhausted, or the files are moved or inaccessible. Nothing was written, so it can be retried.
 */
export class StorageBlockedError extends StorageError {
  override readonly name = "StorageBlockedError";
  override readonly code = "noSpace";
  override readonly fault = "machine";
  readonly path: string;
  readonly writeBlock: keyof typeof WRITE_BLOCK_REMEDIES | "displacedFiles";

  constructor(cause: FileSystemError) {
    const otherReason = isRefusal(cause.code) ? "noPermission" : "displacedFiles";
    const writeBlock = isShortage(cause.code) ? cause.code : otherReason;
    const advice = writeBlock === "displacedFiles"
      ? "if it was moved, move it back; otherwise export the node's data (unless other nodes have it on disk), " +
        "then restart the node"
      : `${
        cause.code === "readOnly" ? READ_ONLY_REMEDY : WRITE_BLOCK_REMEDIES[writeBlock]
      }, and writes will resume automatically`;
    super(`${cause.message}; ${advice}`, { cause });
    this.path = cause.path;
    this.writeBlock = writeBlock;
  }
}

/**
 * Creates the error for a file that was removed or replaced under a running node. Like a full disk, this
 * blocks writes but is not fatal, because the node's memory may hold the last copy of the data.
 */
export function displacedError(path: string, what: string): StorageBlockedError {
  return new StorageBlockedError(
    new FileSystemError("notFound", "write", path, `${what} while the node was running`),
  );
}

/** A snapshot received from a peer failed validation and was not installed. */
export class BadSnapshotError extends StorageError {
  override readonly name = "BadSnapshotError";
  override readonly code = "badSnapshot";
  override readonly fault = "sender";
}

export type IdentityErrorCode =
  /** The directory belongs to another node, cluster or state machine. */
  | "foreignDirectory"
  /** The nodes at the members' addresses belong to another cluster. */
  | "foreignCluster"
  /** Another process is running with the same node id and a different directory. */
  | "duplicateNodeId";

/** The directory belongs to another node or another cluster, or is a copy. */
export class IdentityError extends StorageError {
  override readonly name = "IdentityError";
  override readonly code: IdentityErrorCode;
  override readonly fault: Fault = "operator";

  constructor(message: string, code: IdentityErrorCode = "foreignDirectory") {
    super(message);
    this.code = code;
  }
}
