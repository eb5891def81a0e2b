/**
 * Recovers a locked data directory: verifies its owner, loads its contents and finds where the log resumes.
 *
 * An intact directory is cleaned up: obsolete files are removed and a torn tail is truncated. Unless the last
 * batch is known to be durable, a new segment takes it over, in a single atomic rename. A damaged or copied
 * directory (`checkpoint.ts`) is left untouched until the first batch does so.
 *
 * @module
 */
import { lastIndexAfter, type LogPosition, type Recovered } from "../raft/mod.ts";
import { NO_POSITION, type RecoveredLog, recoverLog } from "./wal/recovery.ts";
import {
  checkOwner,
  CHECKPOINT_FILE_NAME,
  type DirectoryScan,
  findCommittedUid,
  scanDirectory,
  type SnapshotFile,
} from "./directory_scan.ts";
import { type DiskGuard } from "./disk_guard.ts";
import type { RestorableState, SnapshotInfo } from "./durable_storage.ts";
import { type Damage, DataDirectoryError } from "./errors.ts";
import type { FileOwner } from "./file_header.ts";
import type { DirectoryLock, FileSystem } from "./file_system.ts";
import { LOCK_FILE_NAME } from "./lock_file.ts";
import { CheckpointWriter, classifyDiskState, examineDirectory, readEvidence } from "./checkpoint.ts";
import { type DurablePosition, isAfter } from "./durable_position.ts";
import { FileWatch } from "./file_watch.ts";
import { encodeSegmentHeader } from "./wal/segment_format.ts";
import { restoreFrom, SnapshotFiles } from "./snapshot/snapshot_files.ts";
import { SnapshotDamage } from "./snapshot/snapshot_reader.ts";
import { type LogSettings, type OpenSegment, publishSegment, WriteAheadLog } from "./wal/write_ahead_log.ts";
import { type DiskTask, io, runSync } from "./disk_task.ts";

export const DEFAULT_SEGMENT_BYTES = 64 * 1024 * 1024;

export interface OpenOptions {
  /** Generates the 16 random bytes that identify a new directory. */
  readonly generateId: () => Uint8Array;
  /** The size at which the log rotates to a new segment. */
  readonly segmentBytes?: number;
  /** The memory budget for committed entries (`Recovered.partlyLoaded`). Unlimited by default. */
  readonly loadedLogBytes?: number;
  /** Set when the operator knows that the directory has lost acknowledged state. */
  readonly isRejoining?: boolean;
}

/** The result of opening a data directory. */
export interface RecoveryReport {
  readonly path: string;
  /** Whether the directory is new. */
  readonly created: boolean;
  /** Empty unless the uid is known to be committed. */
  readonly clusterUid: string;
  /** The number of log segments. */
  readonly segments: number;
  readonly logBytes: number;
  /**
   * The size of the torn tail (an incomplete last write) that was discarded, or 0. `tornTail` gives the
   * cause, and `truncatedAfterIndex` the last entry kept.
   */
  readonly truncatedBytes: number;
  readonly tornTail: string | undefined;
  readonly truncatedAfterIndex: number;
  /** Whether the last shutdown was clean. */
  readonly sealed: boolean;
  readonly damage: Damage | undefined;
  /** Why the files appear to be copied or restored, and so may be outdated. */
  readonly copied: string | undefined;
  /** The name of the last segment, if `checkpoint` or `lock` records one that is missing. */
  readonly missingSegment: string | undefined;
  /**
   * Whether the file system records when each file was created. If not, a restore over the existing files may
   * go unnoticed.
   */
  readonly hasBirthTimes: boolean;
  readonly snapshot: SnapshotInfo | undefined;
  /** Obsolete files, which are removed now or with the first batch. */
  readonly dropped: readonly string[];
}

export interface OpenedDirectory {
  readonly recovered: Recovered;
  readonly report: RecoveryReport;
  readonly log: WriteAheadLog;
  readonly snapshots: SnapshotFiles;
  readonly checkpoints: CheckpointWriter;
  readonly watch: FileWatch;
  /** Sets the cluster uid for the headers of files created from now on. */
  setClusterUid(clusterUid: string): void;
}

/** @throws StorageError, FileSystemError */
export function openDirectory(
  fileSystem: FileSystem,
  guard: DiskGuard,
  path: string,
  lock: DirectoryLock,
  identity: { readonly clusterId: string; readonly node: number },
  options: OpenOptions,
  state: RestorableState,
): OpenedDirectory {
  const { scan, settings, owner, created } = prepareDirectory(
    { fileSystem, guard, directory: path, lock },
    identity,
    options,
    state,
  );
  const hasBirthTimes = fileSystem.hasBirthTime(`${path}/${LOCK_FILE_NAME}`);
  const newest = scan.snapshots.at(-1);
  const restored = restoreNewest(fileSystem, newest, state);
  const snapshot: LogPosition = restored.info ?? NO_POSITION;
  const hasSnapshot = newest !== undefined;
  const log = recoverLog(fileSystem, path, scan.segments, snapshot, hasSnapshot, options.loadedLogBytes);
  const evidence = readEvidence(fileSystem, path, lock.position);
  const findings = examineDirectory(fileSystem, path, scan, log, evidence);
  const { copied, missingSegment } = findings;
  const damage = restored.damage === undefined
    ? log.damage ?? findings.lostEnd
    : { ...restored.damage, index: lastIndexAfter(log.base, log.entries) + 1 };
  const diskState = classifyDiskState({ log, damage, missingSegment, copied, hasSnapshot }, options);
  // If the files are untrusted, the log starts a new segment instead of appending to them. Treat a copied
  // directory as untrusted even if its disk state is "empty". Its old segment header may name the original
  // lock file, so without a new segment every restart would detect a copy again.
  const isTrusted = diskState !== "damaged" && diskState !== "restored" && copied === undefined;
  const durable = findDurableEnd(log, evidence.recorded);
  const isSynced = durable?.offset === log.readEnd?.endBytes;
  const isInUse = isTrusted && log.end !== undefined;
  const garbage = findObsoleteFiles(scan, log, restored.info);
  const exposed = isInUse ? findExposedFiles(fileSystem, scan) : [];
  // Restrict the files' permissions, but tolerate a failure: the files may belong to another user, with the
  // node having access through its group.
  for (const file of exposed) runSync(guard.probe(io(fileSystem, "makePrivate", file)));
  const lastIndex = log.end?.position.index ?? log.base.index;
  const commitIndex = Math.min(log.mark.commitIndex, lastIndex);
  const writeAheadLog = new WriteAheadLog(settings, {
    hardState: log.hardState,
    commitIndex,
    last: { index: lastIndex, term: log.end?.position.term ?? log.base.term },
    closed: listClosedSegments(log),
    offsets: log.offsets,
    current: openCurrent(fileSystem, log),
    lastBatch: isSynced || log.end === undefined ? undefined : log.lastBatch,
    highestSequence: findings.highestSequence,
    durable: isTrusted ? durable : undefined,
    mustRotate: !isInUse || !isSynced,
    mustRejoin: diskState === "damaged",
    obsolete: isInUse ? [] : garbage,
  });
  let needsPersist = false;
  try {
    if (isInUse) runSync(cleanUp(settings, garbage, durable));
    if (isTrusted) needsPersist = !runSync(writeAheadLog.resume()) && !isSynced;
  } catch (error) {
    writeAheadLog.close();
    throw error;
  }
  return {
    recovered: {
      hardState: log.hardState,
      snapshot: { index: snapshot.index, term: snapshot.term },
      base: { index: log.base.index, term: log.base.term },
      entries: log.entries,
      ...(log.partlyLoaded && { partlyLoaded: log.partlyLoaded }),
      commitIndex,
      diskState,
      ...(needsPersist && { needsPersist }),
    },
    report: {
      path,
      created,
      clusterUid: findCommittedUid(scan, log.partlyLoaded?.configurations ?? log.entries, commitIndex),
      segments: writeAheadLog.segmentCount,
      logBytes: writeAheadLog.sizeBytes,
      truncatedBytes: damage === undefined ? log.tornTail?.bytes ?? 0 : 0,
      tornTail: damage === undefined ? log.tornTail?.problem : undefined,
      truncatedAfterIndex: writeAheadLog.lastIndex,
      sealed: log.isSealed,
      damage,
      copied,
      missingSegment,
      hasBirthTimes,
      snapshot: restored.info,
      dropped: garbage,
    },
    log: writeAheadLog,
    snapshots: new SnapshotFiles(settings, writeAheadLog, restored.info),
    checkpoints: new CheckpointWriter(settings, { isGenuine: evidence.problem === undefined }),
    watch: new FileWatch(settings, writeAheadLog),
    setClusterUid: (clusterUid) => owner.clusterUid = clusterUid,
  };
}

/**
 * Returns the position up to which the recovered log is known to be durable. Being readable does not make the
 * last batch durable (`LastBatch`), so that batch counts only if the `recorded` position covers it.
 */
function findDurableEnd(
  { readEnd, lastBatch }: RecoveredLog,
  recorded: DurablePosition | undefined,
): DurablePosition | undefined {
  if (readEnd === undefined || lastBatch === undefined) return undefined;
  const segment = readEnd.segment.sequence;
  const end = { segment, offset: readEnd.endBytes, crc: readEnd.crc };
  return isAfter(end, recorded) ? { segment, offset: lastBatch.offset, crc: lastBatch.previousCrc } : end;
}

function* cleanUp(
  settings: LogSettings,
  garbage: readonly string[],
  durable: DurablePosition | undefined,
): DiskTask {
  const { fileSystem, guard, lock } = settings;
  for (const file of garbage) yield* guard.removeIfPossible(fileSystem, file);
  // Make the lock file name the last segment. The log records a segment there only right after creating it,
  // and the previous process may have crashed between the two steps.
  if (durable?.segment !== lock.position?.segment) yield* guard.attempt(lock.record(durable));
}

/**
 * Fsyncs a data directory's snapshots, segments and checkpoint, and then the directory.
 *
 * `cp`, `rsync` and `tar` fsync nothing, so a power cut soon after a move could empty a file on which
 * acknowledged writes depend. A copy is not always detected, so every start does this. A killed process may
 * also have left writes and renames that are not durable.
 *
 * The lock file's contents are left out. They may be lost (`lock_file.ts`), and locking has just overwritten
 * them, so on a full copy-on-write file system their fsync could fail.
 */
export function syncDataFiles(fileSystem: FileSystem, path: string, scan: DirectoryScan): void {
  for (const file of [...scan.snapshots, ...scan.segments]) fileSystem.syncFile(file.path);
  const checkpointPath = `${path}/${CHECKPOINT_FILE_NAME}`;
  if (fileSystem.kindOf(checkpointPath) === "file") fileSystem.syncFile(checkpointPath);
  fileSystem.syncDirectory(path);
}

/** Validates ownership, removes temporary files, and creates the first segment in a new directory. */
function prepareDirectory(
  { fileSystem, guard, directory: path, lock }: Omit<LogSettings, "owner" | "segmentBytes">,
  identity: { readonly clusterId: string; readonly node: number },
  options: OpenOptions,
  state: RestorableState,
) {
  const lockIdentity = fileSystem.identityOf(`${path}/${LOCK_FILE_NAME}`) ?? 0;
  let scan = scanDirectory(fileSystem, path);
  checkNames(path, scan);
  checkOwner(scan, identity.clusterId, identity.node, state.machineName);
  for (const temporary of scan.temporary) runSync(guard.removeIfPossible(fileSystem, temporary));
  // This also makes the lock file's name durable before any file header refers to it.
  syncDataFiles(fileSystem, path, scan);
  const owner = {
    ...identity,
    clusterUid: scan.owner?.clusterUid ?? "",
    machineName: state.machineName ?? scan.owner?.machineName ?? "",
    lockIdentity,
    directoryId: scan.owner?.directoryId ?? options.generateId(),
  };
  const segmentBytes = options.segmentBytes ?? DEFAULT_SEGMENT_BYTES;
  const settings: LogSettings = { fileSystem, guard, directory: path, lock, owner, segmentBytes };
  const created = scan.segments.length === 0 && scan.snapshots.length === 0;
  // Create the first segment only if the directory is really new. If the checkpoint or lock file records a
  // log position, there were segments, and the operator may put them back. A segment created now would have a
  // new directory id, which would conflict with theirs.
  if (created && readEvidence(fileSystem, path, lock.position).recorded === undefined) {
    runSync(new CheckpointWriter(settings, { isGenuine: false }).claim(undefined));
    runSync(publishSegment(settings, 1, firstHeader(owner)));
    scan = scanDirectory(fileSystem, path);
  }
  return { scan, settings, owner, created };
}

function listClosedSegments(log: RecoveredLog) {
  return log.segments.filter(({ sequence }) => sequence !== log.end?.segment.sequence).map((segment, at) => ({
    path: segment.path,
    firstIndex: segment.header.firstIndex,
    bytes: log.segments[at + 1]?.header.previousBytes ?? segment.sizeBytes,
  }));
}

/**
 * Returns the segments and snapshots whose mode gives access to the group or others. Restored files may have
 * such permissions, which would expose a copy made outside the private directory.
 */
function findExposedFiles(fileSystem: FileSystem, { segments, snapshots }: DirectoryScan): string[] {
  return [...segments, ...snapshots].map(({ path }) => path).filter((path) =>
    ((fileSystem.modeOf(path) ?? 0) & 0o077) !== 0
  );
}

function checkNames(path: string, { unknown: [unknown] }: DirectoryScan): void {
  if (unknown === undefined) return;
  throw new DataDirectoryError(
    path,
    `data directory ${path} contains an unknown file, "${unknown}"; ` +
      "move it elsewhere, use another data directory, or use the version that created it",
  );
}

/**
 * Encodes the header of a new directory's first segment. That is the only segment that does not start with a
 * hard state, because a new node has none.
 */
function firstHeader(owner: FileOwner): Uint8Array {
  return encodeSegmentHeader({
    owner,
    sequence: 1,
    firstIndex: 1,
    baseTerm: 0,
    previousSequence: 0,
    previousBytes: 0,
    previousCrc: 0,
  });
}

/** Restores `state` from the snapshot, or resets it if the snapshot is absent or damaged. */
export function restoreNewest(
  fileSystem: FileSystem,
  newest: SnapshotFile | undefined,
  state: RestorableState,
): { readonly info: SnapshotInfo | undefined; readonly damage: Omit<Damage, "index"> | undefined } {
  const fail = (damage: Omit<Damage, "index"> | undefined) => {
    state.restore([]);
    return { info: undefined, damage };
  };
  if (newest === undefined) return fail(undefined);
  const { path, header, problem } = newest;
  if (header === undefined) return fail({ path, offset: 0, problem: problem ?? "unreadable header" });
  const file = fileSystem.openRead(path);
  try {
    return { info: { ...header.position, ...restoreFrom(file, state) }, damage: undefined };
  } catch (error) {
    if (error instanceof SnapshotDamage) return fail({ path, offset: error.offset, problem: error.message });
    throw error;
  } finally {
    file.close();
  }
}

function findObsoleteFiles(
  scan: DirectoryScan,
  log: RecoveredLog,
  snapshot: SnapshotInfo | undefined,
): string[] {
  const used = new Set(log.segments.map(({ sequence }) => sequence));
  return [
    ...scan.segments.filter(({ sequence }) => !used.has(sequence)),
    ...scan.snapshots.filter(({ index }) => index !== snapshot?.index),
  ].map(({ path }) => path);
}

/** Opens the last segment for appending. */
function openCurrent(fileSystem: FileSystem, { end, isSealed }: RecoveredLog): OpenSegment | undefined {
  if (end === undefined) return undefined;
  const { segment: { path, sequence, header: { firstIndex } }, endBytes, crc } = end;
  const file = fileSystem.openAppend(path, { create: false });
  return { file, sequence, firstIndex, endBytes, crc, isSealed };
}
