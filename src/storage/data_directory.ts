/**
 * The directory in which a node keeps all that it must not forget: one lock, one log, one snapshot.
 *
 * It refuses a directory that another user could have read or written, that another process uses, that another node
 * wrote, or that holds files it does not know. If it let one of these pass, a vote or a write could be forgotten. It
 * does not refuse damage, or files that were copied or put back: it reports them, and leaves them as they are. Only the
 * other nodes know whether they can make up for it.
 *
 * @module
 */
import type { LogPosition, Persist, Recovered } from "../raft/mod.ts";
import {
  openDirectory,
  type OpenedDirectory,
  type OpenOptions,
  type RecoveryReport,
} from "./directory_opening.ts";
import { DiskGuard } from "./disk_guard.ts";
import type {
  DurableStorage,
  EntriesRead,
  RestorableState,
  SnapshotInfo,
  SnapshotReader,
  SnapshotReceiver,
  SnapshotWriter,
} from "./durable_storage.ts";
import { DataDirectoryError, StorageBlockedError, StorageIoError } from "./errors.ts";
import { type DirectoryLock, type FileSystem, FileSystemError, isShortage } from "./file_system.ts";
import { LOCK_FILE_NAME } from "./lock_file.ts";
import { SnapshotFiles } from "./snapshot/snapshot_files.ts";
import { WriteAheadLog } from "./wal/write_ahead_log.ts";

export type { OpenOptions, RecoveryReport };

/** Whose directory it is. */
export interface DirectoryIdentity {
  readonly clusterId: string;
  /** The node's id, from 1. */
  readonly node: number;
}

/** A locked directory that a replica keeps its log and its snapshots in. */
export class DataDirectory implements DurableStorage {
  readonly path: string;
  #recovered: Recovered;
  /** What was found, for the node's first lines of output. */
  readonly report: RecoveryReport;
  readonly #log: WriteAheadLog;
  readonly #snapshots: SnapshotFiles;
  readonly #lock: DirectoryLock;
  readonly #nameCluster: (clusterUid: string) => void;

  private constructor(
    path: string,
    lock: DirectoryLock,
    parts: OpenedDirectory,
  ) {
    this.path = path;
    this.#recovered = parts.recovered;
    this.report = parts.report;
    this.#log = parts.log;
    this.#snapshots = parts.snapshots;
    this.#nameCluster = parts.nameCluster;
    this.#lock = lock;
  }

  /** What was found at the start; without its entries once they were taken. */
  get recovered(): Recovered {
    return this.#recovered;
  }

  takeRecovered(): Recovered {
    const recovered = this.#recovered;
    this.#recovered = { ...recovered, entries: [] };
    return recovered;
  }

  /**
   * Opens the directory at `path`, or makes one, and brings `state` to its newest snapshot. All that `recovered` says
   * is durable. Damage is in `report.damage`; then nothing was changed, and the first batch that is appended must say
   * in which term the node rejoins.
   *
   * @throws DataDirectoryError, IdentityError, StorageIoError
   */
  static open(
    fileSystem: FileSystem,
    path: string,
    identity: DirectoryIdentity,
    options: OpenOptions,
    state: RestorableState,
  ): DataDirectory {
    try {
      prepareDirectory(fileSystem, path);
      const lock = takeLock(fileSystem, path);
      try {
        const guard = new DiskGuard();
        return new DataDirectory(
          path,
          lock,
          openDirectory(fileSystem, guard, path, lock, identity, options, state),
        );
      } catch (error) {
        lock.close();
        throw error;
      }
    } catch (error) {
      // There is no node yet that could wait for room.
      if (error instanceof StorageBlockedError && error.cause instanceof FileSystemError) {
        throw new StorageIoError(error.cause);
      }
      throw directoryErrorOf(error, path);
    }
  }

  append(persist: Persist): void {
    this.#log.append(persist);
  }

  sync(): void {
    this.#log.sync();
  }

  readEntries(after: number, upTo: number): EntriesRead {
    return this.#log.readEntries(after, upTo);
  }

  nameCluster(clusterUid: string): void {
    this.#nameCluster(clusterUid);
  }

  get logBytes(): number {
    return this.#log.sizeBytes;
  }

  get snapshot(): SnapshotInfo | undefined {
    return this.#snapshots.newest;
  }

  beginSnapshot(position: LogPosition): SnapshotWriter {
    return this.#snapshots.beginWriting(position);
  }

  openSnapshot(): SnapshotReader | undefined {
    return this.#snapshots.openNewest();
  }

  beginReceiving(info: SnapshotInfo): SnapshotReceiver {
    return this.#snapshots.beginReceiving(info);
  }

  /** Seals and closes the log, then lets go of the lock. */
  close(): void {
    try {
      this.#log.close();
    } finally {
      this.#lock.close();
    }
  }
}

function prepareDirectory(fileSystem: FileSystem, path: string): void {
  const kind = fileSystem.kindOf(path);
  if (kind === "file" || kind === "other") {
    const what = kind === "file" ? "a file" : "a symbolic link or a special file";
    throw new DataDirectoryError(
      path,
      `data directory ${path} is ${what}: name a directory, or one to be made`,
    );
  }
  if (kind === "nothing") refuseFileAbove(fileSystem, path);
  // Even if it exists: the process that made it may have been killed before it synced the parent.
  fileSystem.makeDirectory(path);
  const problem = modeProblemOf(fileSystem, path);
  if (problem !== undefined) throw new DataDirectoryError(path, problem);
}

/** Why a start refuses the mode of this directory, or undefined. */
export function modeProblemOf(fileSystem: FileSystem, path: string): string | undefined {
  const mode = fileSystem.modeOf(path);
  if (mode === undefined || (mode & 0o077) === 0) return undefined;
  return `data directory ${path} has mode 0${mode.toString(8)}, which lets other users in: chmod 700 ${path}`;
}

/** Looks no further up than the first thing that is there: a node may not be allowed to see more. */
function refuseFileAbove(fileSystem: FileSystem, path: string): void {
  for (let end = path.lastIndexOf("/"); end > 0; end = path.lastIndexOf("/", end - 1)) {
    const above = path.slice(0, end);
    const kind = fileSystem.kindOf(above);
    if (kind === "nothing") continue;
    if (kind !== "file") return;
    throw new DataDirectoryError(
      path,
      `data directory ${path} cannot be made, because ${above} is a file: name a directory, or one to be made`,
    );
  }
}

/** Taking the lock writes to the file, and would overwrite whatever a link leads to. */
export function refuseLinkAsLock(fileSystem: FileSystem, path: string): void {
  const lockPath = `${path}/${LOCK_FILE_NAME}`;
  if (fileSystem.kindOf(lockPath) === "other") {
    throw new DataDirectoryError(
      lockPath,
      `${lockPath} is not a file but a symbolic link or a special file: move it away`,
    );
  }
}

function takeLock(fileSystem: FileSystem, path: string): DirectoryLock {
  refuseLinkAsLock(fileSystem, path);
  try {
    return fileSystem.lock(path);
  } catch (error) {
    if (!(error instanceof FileSystemError) || error.code !== "locked") throw error;
    throw new DataDirectoryError(
      path,
      `data directory ${path} is in use (${error.detail}): stop that process or use another data directory`,
      "directoryInUse",
    );
  }
}

/**
 * The error to throw for one that came while the directory at `path` was opened. What the operating system refuses
 * before anything is written is the directory's fault, not the disk's.
 */
export function directoryErrorOf(error: unknown, path: string): unknown {
  if (!(error instanceof FileSystemError)) return error;
  if (error.code === "io" || isShortage(error.code)) return new StorageIoError(error);
  if (error.operation === "makeDirectory" && error.code === "exists") {
    return new DataDirectoryError(
      path,
      `data directory ${path} cannot be made, because a link above it leads to no directory: is its volume mounted?`,
    );
  }
  const problem = error.code === "badPath"
    ? `${error.detail}: check the path and the links in it`
    : `${error.message}: let the user that runs the node create, read and write it`;
  return new DataDirectoryError(path, `data directory ${path}: ${problem}`);
}
