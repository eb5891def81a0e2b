/**
 * A node's durable state: the write-ahead log, the latest snapshot, a checkpoint and a lock file.
 *
 * Opening fails if the directory is accessible to other users, is locked, belongs to another node, or
 * contains unknown files, because any of these could lose a vote or a write. Damaged, copied or restored
 * files are reported and left untouched, since only the peers can determine whether the node can recover.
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
import {
  type DirectoryLock,
  type FileSystem,
  FileSystemError,
  isShortage,
  READ_ONLY_REMEDY,
} from "./file_system.ts";
import { LOCK_FILE_NAME } from "./lock_file.ts";
import { SnapshotFiles } from "./snapshot/snapshot_files.ts";
import { isEmptyBatch, type WriteAheadLog } from "./wal/write_ahead_log.ts";
import { type DiskTask, runInBackground, runSync } from "./disk_task.ts";
import { Bookkeeper, type BookkeepingHost } from "./bookkeeper.ts";
import type { CheckpointWriter } from "./checkpoint.ts";
import type { FileWatch } from "./file_watch.ts";

export type { OpenOptions, RecoveryReport };

export interface DirectoryIdentity {
  readonly clusterId: string;
  /** At least 1. */
  readonly node: number;
}

/** An open, locked data directory. */
export class DataDirectory implements DurableStorage {
  readonly path: string;
  #recovered: Recovered;
  /** What opening the directory found, for the startup log. */
  readonly report: RecoveryReport;
  readonly #log: WriteAheadLog;
  readonly #snapshots: SnapshotFiles;
  readonly #lock: DirectoryLock;
  readonly #setClusterUid: (clusterUid: string) => void;
  readonly #guard: DiskGuard;
  readonly #checkpoints: CheckpointWriter;
  readonly #watch: FileWatch;
  #bookkeeper: Bookkeeper | undefined;
  #isClosed = false;

  private constructor(
    path: string,
    lock: DirectoryLock,
    guard: DiskGuard,
    parts: OpenedDirectory,
  ) {
    this.path = path;
    this.#recovered = parts.recovered;
    this.report = parts.report;
    this.#log = parts.log;
    this.#snapshots = parts.snapshots;
    this.#setClusterUid = parts.setClusterUid;
    this.#lock = lock;
    this.#guard = guard;
    this.#checkpoints = parts.checkpoints;
    this.#watch = parts.watch;
  }

  /** The state recovered at startup. Its entries are empty after `takeRecovered`. */
  get recovered(): Recovered {
    return this.#recovered;
  }

  takeRecovered(): Recovered {
    const recovered = this.#recovered;
    this.#recovered = { ...recovered, entries: [] };
    return recovered;
  }

  /**
   * Opens or creates the directory, and restores `state` from the latest snapshot. An intact `recovered`
   * state is durable, unless it has `needsPersist`. If `report.damage` is set, the files are unchanged, and
   * the first appended batch must contain the hard state with which the node rejoins.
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
      ensurePrivateDirectory(fileSystem, path);
      const lock = takeLock(fileSystem, path);
      try {
        const guard = new DiskGuard();
        return new DataDirectory(
          path,
          lock,
          guard,
          openDirectory(fileSystem, guard, path, lock, identity, options, state),
        );
      } catch (error) {
        lock.close();
        throw error;
      }
    } catch (error) {
      // Report a blocked write, such as on a full disk, as a failure to open. A new directory is unusable
      // without its first files, and no node is running yet that could retry the write.
      if (error instanceof StorageBlockedError && error.cause instanceof FileSystemError) {
        throw toDirectoryError(error.cause, path);
      }
      throw toDirectoryError(error, path);
    }
  }

  *append(persist: Persist): DiskTask {
    try {
      this.#watch.requireInPlace();
      if (!this.#checkpoints.isGenuine && !isEmptyBatch(persist)) {
        // The checkpoint file is missing, corrupt or a copy, so the log is not trusted. Such a node writes
        // nothing until it is allowed to rejoin, so the checkpoint can now be replaced. Start a new segment
        // first: in the other order, a crash in between would leave a valid checkpoint that makes the old log
        // look trustworthy.
        yield* this.#log.rotateIfRequired(persist.hardState);
        yield* this.#checkpoints.claim(this.#log.durable);
      }
      yield* this.#log.append(persist);
    } catch (error) {
      // The write is blocked, for example by a full disk. Record in the lock file how far the log is durable.
      // Otherwise a restart could not tell whether the last batch was fsynced, and would have to copy it to a
      // new segment, for which there is no space.
      if (error instanceof StorageBlockedError) yield* this.#recordInLock();
      throw error;
    }
  }

  sync(): DiskTask {
    return this.#log.sync();
  }

  preallocate(): DiskTask {
    return this.#log.preallocate();
  }

  readEntries(after: number, upTo: number): DiskTask<EntriesRead> {
    return this.#log.readEntries(after, upTo);
  }

  rotateLog(): DiskTask<number> {
    return this.#log.rotate();
  }

  setClusterUid(clusterUid: string): void {
    this.#setClusterUid(clusterUid);
  }

  get logBytes(): number {
    return this.#log.sizeBytes;
  }

  get snapshot(): SnapshotInfo | undefined {
    return this.#snapshots.newest;
  }

  beginSnapshot(position: LogPosition): DiskTask<SnapshotWriter> {
    return this.#snapshots.beginWriting(position);
  }

  openSnapshot(): DiskTask<SnapshotReader | undefined> {
    return this.#snapshots.openNewest();
  }

  beginReceiving(info: SnapshotInfo): DiskTask<SnapshotReceiver> {
    return this.#snapshots.beginReceiving(info);
  }

  /** Blocks further appends if the files were removed or replaced, or unblocks them. See `file_watch.ts`. */
  checkFiles(): DiskTask {
    return this.#watch.check();
  }

  /** Records how far the log is durable. Returns the error if it has to be retried. See `checkpoint.ts`. */
  checkpoint(): DiskTask<FileSystemError | undefined> {
    return this.#checkpoints.update(this.#log.durable);
  }

  /** From now on, runs `checkFiles` and `checkpoint` on timers. Offline commands don't call this. */
  startBookkeeping(host: BookkeepingHost): void {
    this.#bookkeeper = new Bookkeeper(this, host);
  }

  /**
   * Seals the log and records where it ends, without blocking. Call it after the last batch, and `close` from
   * `onDone`, which gets any I/O error. It waits for the log for as long as that takes, but gives up on
   * stalled bookkeeping.
   */
  stopBookkeeping(onDone: (error: unknown) => void): void {
    const bookkeeper = this.#bookkeeper;
    if (bookkeeper === undefined) return onDone(undefined);
    bookkeeper.cancel();
    const finish = (sealError: unknown) =>
      bookkeeper.stop(this.#recordInLock(), (error) => onDone(sealError ?? error));
    runInBackground(this.#seal(), bookkeeper.callDisk, () => finish(undefined), finish);
  }

  /**
   * Closes the files and releases the lock. If `startBookkeeping` was never called, it first seals the log
   * and records where the log ends.
   */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#bookkeeper?.cancel();
    try {
      if (this.#bookkeeper === undefined) {
        runSync(this.#seal());
        runSync(this.#recordInLock());
        runSync(this.checkpoint());
      }
    } finally {
      this.#log.close();
      this.#checkpoints.close();
      this.#watch.close();
      const release = () => {
        // Close the watch again: a file check that was still running may have reopened the segment.
        this.#watch.close();
        this.#lock.close();
      };
      // Keep the lock until the background tasks have ended. Otherwise a stalled checkpoint could be written
      // after another process has taken over the directory.
      if (this.#bookkeeper === undefined) release();
      else this.#bookkeeper.whenIdle(release);
    }
  }

  *#seal(): DiskTask {
    try {
      if (!this.#guard.hasFailed) yield* this.#log.seal();
    } catch (error) {
      // Ignore a blocked write, such as on a full disk: the log is valid without its closing record.
      if (!(error instanceof StorageBlockedError)) throw error;
    }
  }

  *#recordInLock(): DiskTask {
    if (!this.#guard.hasFailed) yield* this.#guard.attempt(this.#lock.record(this.#log.durable));
  }
}

function ensurePrivateDirectory(fileSystem: FileSystem, path: string): void {
  const kind = fileSystem.kindOf(path);
  if (kind === "file" || kind === "other") {
    const what = kind === "file" ? "a file" : "a symbolic link or a special file";
    throw new DataDirectoryError(
      path,
      `data directory ${path} is ${what}; specify a directory or a path that does not exist yet`,
    );
  }
  if (kind === "nothing") rejectFileAncestor(fileSystem, path);
  // Call this even if the directory exists, because it also fsyncs the parent. The process that created the
  // directory may have been killed before it did that.
  fileSystem.makeDirectory(path);
  const problem = checkDirectoryMode(fileSystem, path);
  if (problem !== undefined) throw new DataDirectoryError(path, problem);
}

/** Returns an error message if the directory's permissions are too broad. */
export function checkDirectoryMode(fileSystem: FileSystem, path: string): string | undefined {
  const mode = fileSystem.modeOf(path);
  if (mode === undefined || (mode & 0o077) === 0) return undefined;
  // Accept the mode that Kubernetes' `fsGroup` sets: g+rwxs, for the pod's own group. Others may then read
  // but not write, because a volume's root is world-readable and a pod cannot change that. This reveals only
  // file names.
  if ((mode & 0o2072) === 0o2070) return undefined;
  return `data directory ${path} is accessible to other users (mode 0${
    mode.toString(8)
  }); run: chmod 700 ${path} ` +
    "(if the file system has no modes, like /mnt/c in WSL, keep the data in your home directory)";
}

/**
 * Throws if an ancestor of `path` is a regular file. Stops at the first existing ancestor, because the
 * process may lack permission to read higher ones.
 */
function rejectFileAncestor(fileSystem: FileSystem, path: string): void {
  for (let end = path.lastIndexOf("/"); end > 0; end = path.lastIndexOf("/", end - 1)) {
    const above = path.slice(0, end);
    const kind = fileSystem.kindOf(above);
    if (kind === "nothing") continue;
    if (kind !== "file") return;
    throw new DataDirectoryError(
      path,
      `cannot create data directory ${path}: ${above} is a file; specify another path`,
    );
  }
}

/**
 * Throws if the lock file in the directory `path` is a symbolic link or a special file. Locking writes to the
 * file, which would overwrite a symbolic link's target.
 */
export function checkLockFileType(fileSystem: FileSystem, path: string): void {
  const lockPath = `${path}/${LOCK_FILE_NAME}`;
  if (fileSystem.kindOf(lockPath) === "other") {
    throw new DataDirectoryError(
      lockPath,
      `${lockPath} is a symbolic link or a special file, not a regular file; move it elsewhere`,
    );
  }
}

function takeLock(fileSystem: FileSystem, path: string): DirectoryLock {
  checkLockFileType(fileSystem, path);
  try {
    return fileSystem.lock(path);
  } catch (error) {
    if (!(error instanceof FileSystemError) || error.code !== "locked") throw error;
    throw new DataDirectoryError(
      path,
      `data directory ${path} is in use (${error.detail}); stop that process or use another data directory`,
      "directoryInUse",
    );
  }
}

/**
 * Translates an error from opening the directory. Path and permission errors are operator errors, not disk
 * failures.
 */
export function toDirectoryError(error: unknown, path: string): unknown {
  if (!(error instanceof FileSystemError)) return error;
  if (error.code === "io" || isShortage(error.code)) return new StorageIoError(error);
  if (error.operation === "makeDirectory" && error.code === "exists") {
    return new DataDirectoryError(
      path,
      `cannot create data directory ${path}: a symbolic link in the path does not point to a directory; ` +
        "is its volume mounted?",
    );
  }
  if (error.code === "readOnly") {
    return new DataDirectoryError(path, `data directory ${path}: ${error.message}; ${READ_ONLY_REMEDY}`);
  }
  const problem = error.code === "badPath"
    ? `${error.detail}; check the path and its symbolic links`
    : `${error.message}; grant the node's user permission to create, read and write it`;
  return new DataDirectoryError(path, `data directory ${path}: ${problem}`);
}
