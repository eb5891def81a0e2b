/**
 * What storage refuses to do, and why: one line for a person, a code for a program. A message about a wrong directory
 * ends in the fix. What to do about a disk that fails is said by the command line (`src/cli/hints.ts`).
 *
 * @module
 */
import { DraftyError, type Fault } from "../../packraft/mod.ts";
import {
  FileSystemError,
  type FileSystemErrorCode,
  isShortage,
  type Shortage,
  SHORTAGE_REMEDIES,
} from "./file_system.ts";

export type StorageErrorCode =
  | DirectoryErrorCode
  | IdentityErrorCode
  | "corruptLog"
  | "diskFailed"
  | "noSpace"
  | "badSnapshot";

/** Any refusal of storage. */
export abstract class StorageError extends DraftyError {
  abstract override readonly code: StorageErrorCode;
}

export type DirectoryErrorCode =
  | "badDirectory"
  /** Another process has it. */
  | "directoryInUse"
  /** The last step of a recovery is still to be done. */
  | "unfinishedRecovery"
  /** Its last segment is gone, and there is no other voter. */
  | "missingSegment"
  /** It lacks what the node has promised, and nobody can help. */
  | "forgottenPromises";

/** The data directory is not one that this node may use (its kind, its mode, its lock, its files). */
export class DataDirectoryError extends StorageError {
  override readonly name = "DataDirectoryError";
  override readonly code: DirectoryErrorCode;
  override readonly fault = "operator";
  /** The directory, or the file in it. */
  readonly path: string;

  constructor(path: string, message: string, code: DirectoryErrorCode = "badDirectory") {
    super(message);
    this.path = path;
    this.code = code;
  }
}

/** Where bytes that were once durable are not what was written, and what is lost with them. */
export interface Damage {
  readonly path: string;
  /** Where in the file the first invalid bytes start. */
  readonly offset: number;
  /** The first entry that cannot be relied on any more. */
  readonly index: number;
  readonly problem: string;
}

/**
 * A node cannot go on from damaged bytes. Nothing was cut, nothing is served. Opening a directory never throws
 * this: it reports {@linkcode Damage}, and a caller that knows that nobody else has the lost entries turns that into
 * this error.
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

/** One line without a fix: `PATH: corrupt at byte N (entry I): problem`. */
export function describeDamage({ path, offset, index, problem }: Damage): string {
  return `${path}: corrupt at byte ${offset} (entry ${index}): ${problem}`;
}

/** The operating system failed a file operation. Whether the bytes are durable is unknown. */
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

/** There is no room, or the files are not in their place. Nothing was written, and the same may be tried again. */
export class StorageBlockedError extends StorageError {
  override readonly name = "StorageBlockedError";
  override readonly code = "noSpace";
  override readonly fault = "machine";
  readonly path: string;
  readonly obstacle: Shortage | "displacedFiles";

  constructor(cause: FileSystemError) {
    const obstacle = isShortage(cause.code) ? cause.code : "displacedFiles";
    const advice = obstacle === "displacedFiles"
      ? "if it was moved, move it back; else restart the node, but first export its data unless other nodes have it " +
        "on their disks"
      : `${SHORTAGE_REMEDIES[obstacle]}: writes go on as soon as there is room`;
    super(`${cause.message}: ${advice}`, { cause });
    this.path = cause.path;
    this.obstacle = obstacle;
  }
}

/**
 * Somebody has taken a file away from under the running node. That is waited out like a full disk, and does not end the
 * node: its memory may hold the last copy of the data.
 */
export function displacedError(path: string, what: string): StorageBlockedError {
  return new StorageBlockedError(
    new FileSystemError("notFound", "write", path, `it was ${what} while the node ran`),
  );
}

/** Bytes that another node sent are not the snapshot that it announced. Nothing of them was used. */
export class BadSnapshotError extends StorageError {
  override readonly name = "BadSnapshotError";
  override readonly code = "badSnapshot";
  override readonly fault = "sender";
}

export type IdentityErrorCode =
  /** The directory is that of another node, cluster or state machine. */
  | "foreignDirectory"
  /** The nodes at the addresses of the members are of another cluster. */
  | "foreignCluster"
  /** The same node runs with another directory. */
  | "runsElsewhere";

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
