/**
 * Detects a data directory that was copied or restored, or whose log has lost its end.
 *
 * **The problem.** Raft relies on a node to remember its votes and acknowledgements. Yesterday's copy of a
 * log has forgotten some, and so has a log whose last sectors read as zeros, yet every checksum in them is
 * valid. The evidence must be kept outside the log, must not survive copying, and must cost a commit nothing.
 *
 * **The evidence.** The file `checkpoint` says, for example, "I am inode 58, and the log is durable up to
 * byte 30,000 of segment 7". It is never overwritten. At start, at stop, and every few seconds while the log
 * advances, a new file with a new identity (inode number and birth time) replaces it. At the next start:
 *
 * - If the log does not reach the position, its end was lost or it alone was restored. It is *damaged*.
 * - If the file is not the one that it names, the directory is *restored*: a copy has a new identity, and an
 *   old copy that was written over the directory names a file that has since been replaced. Only the peers
 *   know whether such files lack anything (`rejoin.ts`).
 *
 * **An untouched directory always passes.** A position is recorded only after its fsync, and the file is
 * replaced atomically, so a crash leaves the old checkpoint or the new one, and both are true. A failure
 * leaves the old one. The first one precedes the first segment. `chown`, `touch` and clock steps change no
 * identity. A position in an earlier segment counts as reached, because the next header says where that
 * segment ends, and no recorded segment number is ever reused. A restore in place forgets which numbers were
 * used, so the log then skips far ahead.
 *
 * **A suspect directory stays suspect.** Its log has no position to record until the readmitted node starts a
 * new segment, and only that batch may replace a checkpoint that is not genuine. Otherwise a second restart
 * would trust it.
 *
 * **`lock` holds a position too**, and the later of the two counts. It is overwritten in place, which closes
 * three gaps:
 *
 * - It names each new segment right away, so deleting that segment is noticed before the next checkpoint.
 * - A backup made of hard links keeps the old checkpoint's inode, but shares `lock`, which names the segments
 *   it lacks.
 * - A full disk has no space for a checkpoint, but `lock` needs none.
 *
 * Each file header names the identity of `lock`, so that this evidence cannot be deleted or replaced
 * unnoticed.
 *
 * **What goes unnoticed** is a rollback of the whole disk, inodes included, and after a crash, the loss of
 * what was written since the last checkpoint. `bookkeeper.ts` keeps that below five seconds, or warns.
 * Without birth times, a reused inode number can hide a restore too. `docs/internals/data-directory.md` has
 * the full list.
 *
 * @module
 */
import { type DiskState, isNewer, lastIndexAfter } from "../raft/mod.ts";
import type { DirectoryContext } from "./atomic_file.ts";
import { CHECKPOINT_FILE_NAME, type DirectoryScan } from "./directory_scan.ts";
import { appendAll } from "./disk_guard.ts";
import { type DiskTask, io, runSync } from "./disk_task.ts";
import {
  decodePositionLine,
  type DurablePosition,
  encodePositionLine,
  hasRecordAt,
  isAfter,
} from "./durable_position.ts";
import { type Damage, StorageBlockedError } from "./errors.ts";
import { type AppendFile, type DirectoryLock, type FileSystem, FileSystemError } from "./file_system.ts";
import { LOCK_FILE_NAME } from "./lock_file.ts";
import type { RecoveredLog } from "./wal/recovery.ts";
import { segmentName } from "./wal/segment_format.ts";

/**
 * How many segment numbers the log skips when its checkpoint file shows that it may have been restored, so
 * that no number is reused. It is more than a node plausibly writes between two backups: 64 TB at the default
 * segment size.
 */
const SKIPPED_SEGMENTS = 1_000_000;

/**
 * What the files `checkpoint` and `lock` reveal about a data directory: how far its log was durable, and
 * whether it may be a copy.
 */
export interface Evidence {
  /**
   * The later of the durable log positions in the files `checkpoint` and `lock`, if either has one. A copied
   * file's position still applies to the log that was copied with it.
   */
  readonly recorded: DurablePosition | undefined;
  /**
   * What is wrong with the file `checkpoint`. Undefined if the file is genuine, which means that the file
   * identity stored in it is its own.
   */
  readonly problem: "missing" | "corrupt" | "not the original" | undefined;
}

export interface Findings {
  /**
   * Set if the log's last segment does not reach the position that `checkpoint` or `lock` recorded as
   * durable.
   */
  readonly lostEnd: Damage | undefined;
  /**
   * The name of the segment that `checkpoint` or `lock` recorded as the last, if the log's segments end
   * before it.
   */
  readonly missingSegment: string | undefined;
  /** Why the files appear to be copied or restored. */
  readonly copied: string | undefined;
  /** New segments must have higher numbers than this. */
  readonly highestSequence: number;
}

/** @throws FileSystemError */
export function readEvidence(
  fileSystem: FileSystem,
  directory: string,
  lockPosition: DurablePosition | undefined,
): Evidence {
  const path = `${directory}/${CHECKPOINT_FILE_NAME}`;
  if (fileSystem.kindOf(path) !== "file") return { recorded: lockPosition, problem: "missing" };
  const line = decodePositionLine(fileSystem.read(path));
  if (line === undefined) return { recorded: lockPosition, problem: "corrupt" };
  const isGenuine = line.owner === (fileSystem.identityOf(path) ?? 0);
  return {
    recorded: isAfter(lockPosition, line.position) ? lockPosition : line.position,
    problem: isGenuine ? undefined : "not the original",
  };
}

/** Compares a recovered log with what the node recorded about it. Changes nothing. @throws FileSystemError */
export function examineDirectory(
  fileSystem: FileSystem,
  directory: string,
  scan: DirectoryScan,
  log: RecoveredLog,
  { recorded, problem }: Evidence,
): Findings {
  const lastSequence = scan.segments.at(-1)?.sequence ?? 0;
  const recordedSequence = recorded?.segment ?? 0;
  const missingSegment = lastSequence < recordedSequence ? segmentName(recordedSequence) : undefined;
  // Use at least 1: if no segment exists, segment 1 may have been lost, and its number must not be reused.
  let highestSequence = Math.max(lastSequence, recordedSequence, 1);
  let copied: string | undefined;
  if (missingSegment !== undefined && log.damage === undefined) {
    // Report a missing segment in preference to the two reasons below, because it is more serious. They mean
    // only that the files may be outdated, whereas using a directory without its last segment certainly loses
    // writes.
    copied = `its last segment, ${missingSegment}, is missing`;
  } else if (!hasOriginalLock(fileSystem, directory, scan)) {
    copied = "its lock file is not the original";
  } else if (problem !== undefined && lastSequence > 0) {
    copied = `its checkpoint file is ${problem}`;
    // Skip far ahead in segment numbers, because a restore in place also rolled back the record of which
    // numbers were used. If we went on from segment 7 to a new 8, the old segment 9 could be restored from a
    // later backup and be mistaken for the successor of the new 8.
    highestSequence += SKIPPED_SEGMENTS;
  }
  const lostEnd = recorded && findLostEnd(fileSystem, log, recorded);
  return { lostEnd, missingSegment, copied, highestSequence };
}

/**
 * Decides whether a data directory is empty, intact, restored or damaged, from any corruption, the signs of
 * copying, and what the hard state remembers.
 */
export function classifyDiskState(
  { log, damage, missingSegment, copied, hasSnapshot }: {
    readonly log: RecoveredLog;
    readonly damage: Damage | undefined;
    readonly missingSegment: string | undefined;
    readonly copied: string | undefined;
    readonly hasSnapshot: boolean;
  },
  { isRejoining }: { readonly isRejoining?: boolean },
): DiskState {
  // Check for a missing last segment first, because the remaining files would pass for "restored" or "empty".
  // If that happened on all nodes, they could resume or bootstrap a cluster that lacks acknowledged writes
  // (docs/internals/design/storage.md).
  if (missingSegment !== undefined) return "damaged";
  if (!log.hasHardState && !hasSnapshot && damage === undefined) return "empty";
  if (damage !== undefined || isRejoining === true) return "damaged";
  if (log.hardState.suspicion?.kind === "rolledBack") return "damaged";
  // `requiredLogEnd` is the entry that a node must catch up to after resuming from restored files. If it
  // restarts before that, it counts as restored again and rechecks with its peers, unless the operator runs
  // `drafty adopt`.
  const { hardState: { requiredLogEnd }, entries, base } = log;
  const end = { index: lastIndexAfter(base, entries), term: entries.at(-1)?.term ?? base.term };
  return copied === undefined && (requiredLogEnd === undefined || !isNewer(requiredLogEnd, end))
    ? "intact"
    : "restored";
}

function hasOriginalLock(fileSystem: FileSystem, directory: string, { owner }: DirectoryScan): boolean {
  if (owner === undefined || owner.lockIdentity === 0) return true;
  const path = `${directory}/${LOCK_FILE_NAME}`;
  if (fileSystem.kindOf(path) !== "file") return false;
  const identity = fileSystem.identityOf(path);
  return identity === undefined || identity === owner.lockIdentity;
}

function findLostEnd(
  fileSystem: FileSystem,
  { readEnd }: RecoveredLog,
  recorded: DurablePosition,
): Damage | undefined {
  if (readEnd?.segment.sequence !== recorded.segment) return undefined;
  const { path } = readEnd.segment;
  const index = readEnd.position.index + 1;
  if (readEnd.endBytes < recorded.offset) {
    const problem = `the log ends here, but it was durable up to byte ${recorded.offset}`;
    return { path, offset: readEnd.endBytes, index, problem };
  }
  const file = fileSystem.openRead(path);
  try {
    if (runSync(hasRecordAt(file, recorded))) return undefined;
    return {
      path,
      offset: recorded.offset,
      index,
      problem: "the node wrote a different record before this byte",
    };
  } finally {
    file.close();
  }
}

type CheckpointContext = DirectoryContext & { readonly lock: DirectoryLock };

/**
 * Writes the file `checkpoint`, which records how far the log is durable. `update` does nothing until the
 * file is genuine (not missing, corrupt or a copy), and `claim` is needed only before that, so the two never
 * overlap.
 */
export class CheckpointWriter {
  readonly #context: CheckpointContext;
  readonly #path: string;
  #isGenuine: boolean;
  /** The position in the last checkpoint that this process wrote. */
  #written: DurablePosition | undefined;
  #temporary: AppendFile | undefined;

  constructor(context: CheckpointContext, { isGenuine }: { readonly isGenuine: boolean }) {
    this.#context = context;
    this.#path = `${context.directory}/${CHECKPOINT_FILE_NAME}`;
    this.#isGenuine = isGenuine;
  }

  get isGenuine(): boolean {
    return this.#isGenuine;
  }

  /**
   * Writes a genuine checkpoint, which names its own file identity, in a new directory or in that of a node
   * that was allowed to rejoin.
   *
   * @throws StorageBlockedError, StorageIoError
   */
  *claim(position: DurablePosition | undefined): DiskTask {
    const failure = yield* this.#tryReplace(position);
    if (failure !== undefined) throw new StorageBlockedError(failure);
    this.#isGenuine = true;
  }

  /**
   * Records in the checkpoint that the log is durable up to `position`, unless this process already has. Does
   * nothing while the checkpoint file is not genuine, because the directory may then be a copy. Calls must
   * not overlap.
   *
   * @returns the error if it has to be retried, for example for lack of space, descriptors or permission
   * @throws StorageIoError
   */
  *update(position: DurablePosition | undefined): DiskTask<FileSystemError | undefined> {
    const { guard, lock } = this.#context;
    if (position === undefined || !this.#isGenuine || guard.hasFailed) return undefined;
    const failure = (yield* this.#isCurrent(position)) ? undefined : yield* this.#tryReplace(position);
    // Record the position in the lock file too if the checkpoint failed, or if the lock file still names an
    // older segment. The lock file can lag like that if the disk was full when the log started the new
    // segment.
    if (failure === undefined && position.segment === lock.position?.segment) return undefined;
    const lockFailure = yield* guard.attempt(lock.record(position));
    return failure ?? lockFailure;
  }

  /** Closes the temporary file, if any. A checkpoint that is still being written then fails. */
  close(): void {
    this.#temporary?.close();
    this.#temporary = undefined;
  }

  /**
   * Whether this process has already recorded `position` or a later one, and the checkpoint file still
   * exists. If a removed file were not replaced, an idle node that crashed weeks later would look restored.
   */
  *#isCurrent(position: DurablePosition): DiskTask<boolean> {
    if (isAfter(position, this.#written)) return false;
    const { fileSystem, guard } = this.#context;
    return (yield* guard.probe(io(fileSystem, "kindOf", this.#path))) !== "nothing";
  }

  /**
   * Atomically replaces the checkpoint file. Returns the error if the attempt can be retried. It does not use
   * `AtomicFile`, whose `publish` must not overlap with a segment rotation.
   */
  *#tryReplace(position: DurablePosition | undefined): DiskTask<FileSystemError | undefined> {
    const { fileSystem, guard } = this.#context;
    const temporaryPath = `${this.#path}.tmp`;
    try {
      yield* this.#requireOwnDirectory();
      const file = this.#temporary = yield* this.#create(temporaryPath);
      yield* appendAll(file, encodePositionLine({ owner: file.identity ?? 0, position }));
      yield* io(file, "sync");
      this.close();
      yield* this.#requireOwnDirectory();
      yield* io(fileSystem, "renameDurably", temporaryPath, this.#path);
      this.#written = position;
      return undefined;
    } catch (error) {
      const isPartial = this.#temporary !== undefined;
      this.close();
      // Other failures can be retried, but an I/O error is fatal. If the directory's fsync failed, a new
      // segment's directory entry may have been lost with it.
      if (!(error instanceof FileSystemError) || error.code === "io") throw guard.fail(error);
      if (isPartial) yield* guard.removeIfPossible(fileSystem, temporaryPath);
      return error;
    }
  }

  *#create(path: string): DiskTask<AppendFile> {
    const { fileSystem } = this.#context;
    try {
      return yield* io(fileSystem, "openAppend", path, { create: true });
    } catch (error) {
      if (!(error instanceof FileSystemError && error.code === "exists")) throw error;
    }
    yield* io(fileSystem, "remove", path); // left by an earlier attempt
    return yield* io(fileSystem, "openAppend", path, { create: true });
  }

  /**
   * Throws if the lock file was replaced. A backup may then have replaced the directory, and writing this
   * process's log position there would make the backup look damaged.
   */
  *#requireOwnDirectory(): DiskTask {
    if (!(yield* io(this.#context.lock, "isReplaced"))) return;
    throw new FileSystemError(
      "notFound",
      "write",
      this.#path,
      "the lock file was replaced while the node was running",
    );
  }
}
