/**
 * Recovers a locked data directory: verifies its owner, loads its contents and finds where the log resumes.
 *
 * An intact directory is cleaned up: obsolete files are removed and a torn tail is truncated. Unless the last batch is
 * known to be durable, a new segment takes it over, in a single atomic rename. A damaged or copied directory is
 * left untouched until the first batch does so.
 *
 * Copied or restored files are detected by two attributes that no tool can set: the lock file's inode and the
 * log's ctime. Only the peers know whether such files lack state that this node has acknowledged
 * (`rejoin.ts`).
 *
 * @module
 */
import { type DiskState, isNewer, lastIndexAfter, type LogPosition, type Recovered } from "../raft/mod.ts";
import { NO_POSITION, type RecoveredLog, recoverLog } from "./wal/recovery.ts";
import {
  checkOwner,
  type DirectoryScan,
  findCommittedUid,
  scanDirectory,
  type SnapshotFile,
} from "./directory_scan.ts";
import { type DiskGuard } from "./disk_guard.ts";
import type { RestorableState, SnapshotInfo } from "./durable_storage.ts";
import { type Damage, DataDirectoryError } from "./errors.ts";
import type { FileOwner } from "./file_header.ts";
import type { AppendFile, DirectoryLock, FileSystem } from "./file_system.ts";
import { CTIME_TOLERANCE_MS, LOCK_FILE_NAME, type LockRecord } from "./lock_file.ts";
import { encodeSegmentHeader, segmentName } from "./wal/segment_format.ts";
import { restoreFrom, SnapshotFiles } from "./snapshot/snapshot_files.ts";
import { SnapshotDamage } from "./snapshot/snapshot_reader.ts";
import { type LogSettings, type OpenSegment, publishSegment, WriteAheadLog } from "./wal/write_ahead_log.ts";
import { type DiskTask, runSync } from "./disk_task.ts";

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
   * The size of the torn tail that was discarded, or 0. The next fields give the cause and the last entry
   * kept.
   */
  readonly truncatedBytes: number;
  readonly tornTail: string | undefined;
  readonly truncatedAfterIndex: number;
  /** Whether the last shutdown was clean. */
  readonly sealed: boolean;
  readonly damage: Damage | undefined;
  /** Why the files appear to be copied or restored, and so may be outdated. */
  readonly copied: string | undefined;
  /** The name of the last segment, if the lock file records it but it is missing. */
  readonly missingSegment: string | undefined;
  readonly snapshot: SnapshotInfo | undefined;
  /** Obsolete files, which are removed now or with the first batch. */
  readonly dropped: readonly string[];
}

export interface OpenedDirectory {
  readonly recovered: Recovered;
  readonly report: RecoveryReport;
  readonly log: WriteAheadLog;
  readonly snapshots: SnapshotFiles;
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
  const newest = scan.snapshots.at(-1);
  const restored = restoreNewest(fileSystem, newest, state);
  const snapshot: LogPosition = restored.info ?? NO_POSITION;
  const hasSnapshot = newest !== undefined;
  const log = recoverLog(fileSystem, path, scan.segments, snapshot, hasSnapshot, options.loadedLogBytes);
  const damage = restored.damage === undefined
    ? log.damage
    : { ...restored.damage, index: lastIndexAfter(log.base, log.entries) + 1 };
  const copied = detectCopy(fileSystem, path, scan, owner.lockIdentity, log, lock);
  const missingSegment = findMissingSegment(scan.segments, lock.lastSegment);
  const diskState = classifyDiskState({ log, damage, missingSegment, copied, hasSnapshot }, options);
  // Untrusted files need a new segment. So does a copy of an empty directory, or it would count as a copy forever.
  const isTrusted = diskState !== "damaged" && diskState !== "restored" && copied === undefined;
  // Another fsync would prove nothing. The lock file records those that succeeded.
  const isSynced = log.tail === undefined || log.tail === lock.tails?.synced;
  const isInUse = isTrusted && log.end !== undefined;
  const garbage = findObsoleteFiles(scan, log, restored.info);
  const tail = copied === undefined && damage === undefined ? log.tail : undefined;
  // Not the lock file's, which can be a batch behind.
  const synced = tail === undefined || isSynced ? tail : log.lastBatch?.previousTail;
  const recordTails = (pending?: number) => lock.recordTails({ synced, written: tail, pending }, true);
  const exposed = isInUse ? findExposedFiles(fileSystem, scan) : [];
  // A chmod changes the ctime without writing a mark.
  if (exposed.length > 0) runSync(recordTails(tail));
  for (const file of exposed) fileSystem.makePrivate(file);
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
    // Never reuse a lost segment's name. If no segment exists, assume that the first was lost.
    highestSequence: Math.max(scan.segments.at(-1)?.sequence ?? 1, lock.lastSegment ?? 1),
    tail,
    syncedTail: synced,
    mustRotate: !isInUse || !isSynced,
    mustRejoin: diskState === "damaged",
    obsolete: isInUse ? [] : garbage,
  });
  let needsPersist = false;
  try {
    if (lock.tails?.pending !== undefined) runSync(guard.attempt(recordTails()));
    if (isInUse) runSync(cleanUp(settings, garbage, log.end.segment.sequence));
    if (isTrusted) needsPersist = !runSync(writeAheadLog.resume()) && !isSynced;
  } catch (error) {
    writeAheadLog.close(); // the disk has failed, so this writes nothing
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
      snapshot: restored.info,
      dropped: garbage,
    },
    log: writeAheadLog,
    snapshots: new SnapshotFiles(settings, writeAheadLog, restored.info),
    setClusterUid: (clusterUid) => owner.clusterUid = clusterUid,
  };
}

function* cleanUp(settings: LogSettings, garbage: readonly string[], lastSegment: number): DiskTask {
  const { fileSystem, guard, lock } = settings;
  for (const file of garbage) yield* guard.removeIfPossible(fileSystem, file);
  // The log records only the segments that it creates, and may have crashed before doing so.
  if (lastSegment !== lock.lastSegment) yield* guard.attempt(lock.recordSegment(lastSegment));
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
  for (const temporary of scan.temporary) fileSystem.remove(temporary);
  // A killed process may have left renames that are not durable. The lock file must also be durable before
  // any header refers to it.
  fileSystem.syncDirectory(path);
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
  // Skip this if segments were lost: a new directory id would not match the files if they were restored.
  if (created && lock.lastSegment === undefined) {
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
 * Restored files may have broader permissions, which would expose a copy made outside the private directory.
 * The node fixes them itself, because a manual chmod changes the ctime and looks like another restore.
 * This also undoes `fsGroup`, so that `detectCopy` can rely on the ctime again.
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
 * Why the files may have been copied or restored, or undefined. The lock file names the last segment, the newest file
 * names the lock file's inode, and the node must be able to account for the last segment's ctime.
 */
export function detectCopy(
  fileSystem: FileSystem,
  directory: string,
  { owner, segments }: DirectoryScan,
  lockIdentity: number,
  { lastPath: path, tornTail, damage, mark, tail }: RecoveredLog,
  { recordedMs, lastSegment, tails = {} }: Omit<LockRecord, "pid">,
): string | undefined {
  // Checked first: other copies only might be outdated, but adopting or recovering this one certainly loses
  // writes.
  const missing = damage === undefined ? findMissingSegment(segments, lastSegment) : undefined;
  if (missing !== undefined) return `its last segment, ${missing}, is missing`;
  if (
    owner !== undefined && owner.lockIdentity !== 0 && lockIdentity !== 0 &&
    owner.lockIdentity !== lockIdentity
  ) {
    return "its lock file is not the original";
  }
  if (damage !== undefined) return undefined; // the last readable mark is not the last one written
  if (path === undefined || tornTail !== undefined || mark.writtenMs === 0) return undefined;
  // The lock record applies only to the log that it describes, not to an older one that replaced it.
  const isRecorded = [tails.synced, tails.written, tails.pending].includes(tail);
  const expectedMs = Math.max(mark.writtenMs, isRecorded ? recordedMs : 0);
  // The node keeps its files private, so group access shows that a chmod, such as the kubelet's for `fsGroup`,
  // overwrote the ctime. The mtime is weaker evidence, because tools can set it, so the log must also be no older than
  // the lock record. It is newer if a power failure lost the record's last update.
  const isChmodOnly = ((fileSystem.modeOf(path) ?? 0) & 0o067) === 0o060 &&
    (isRecorded || mark.writtenMs >= recordedMs);
  const delayMs = (file: string) =>
    ((isChmodOnly ? fileSystem.modifiedMsOf(file) : fileSystem.changedMsOf(file)) ?? 0) - expectedMs;
  const laterMs = delayMs(path);
  if (laterMs <= CTIME_TOLERANCE_MS) return undefined;
  // The node announced a change and was killed before, during or after it; it may have taken arbitrarily long. A
  // backup can hold the same announcement, but restoring it changes the lock file's ctime too.
  const isAnnounced = tails.pending !== undefined && (tail === tails.written || tail === tails.pending);
  if (isAnnounced && delayMs(`${directory}/${LOCK_FILE_NAME}`) <= CTIME_TOLERANCE_MS) return undefined;
  return `${path} was modified ${formatSeconds(laterMs)} after the node last wrote to it`;
}

/** The name of the last segment, if the lock file records it but it is missing. */
export function findMissingSegment(segments: DirectoryScan["segments"], lastSegment = 0): string | undefined {
  return (segments.at(-1)?.sequence ?? 0) < lastSegment ? segmentName(lastSegment) : undefined;
}

function formatSeconds(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`;
}

/** The only segment that does not start with a hard state, because a new node has none. */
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

export function classifyDiskState(
  { log, damage, missingSegment, copied, hasSnapshot }: {
    readonly log: RecoveredLog;
    readonly damage: Damage | undefined;
    readonly missingSegment: string | undefined;
    readonly copied: string | undefined;
    readonly hasSnapshot: boolean;
  },
  { isRejoining }: Pick<OpenOptions, "isRejoining">,
): DiskState {
  // The remaining files look like a copy or an empty disk. Treated as such, the nodes could resume together
  // or bootstrap a cluster without acknowledged writes (docs/internals/design/storage.md).
  if (missingSegment !== undefined) return "damaged";
  if (!log.hasHardState && !hasSnapshot && damage === undefined) return "empty";
  if (damage !== undefined || isRejoining === true) return "damaged";
  if (log.hardState.suspicion?.kind === "rolledBack") return "damaged";
  // A restored node may have resumed but not yet caught up. It then checks with its peers again, unless it is
  // adopted.
  const { hardState: { requiredLogEnd }, entries, base } = log;
  const end = { index: lastIndexAfter(base, entries), term: entries.at(-1)?.term ?? base.term };
  return copied === undefined && (requiredLogEnd === undefined || !isNewer(requiredLogEnd, end))
    ? "intact"
    : "restored";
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

/** Opens the last segment and fsyncs it, which a tool that copied it may not have done. */
function openCurrent(fileSystem: FileSystem, { end, isSealed }: RecoveredLog): OpenSegment | undefined {
  if (end === undefined) return undefined;
  const { segment: { path, sequence, header: { firstIndex } }, endBytes, crc } = end;
  const file: AppendFile = fileSystem.openAppend(path, { create: false });
  try {
    file.sync();
  } catch (error) {
    file.close();
    throw error;
  }
  return { file, sequence, firstIndex, endBytes, crc, isSealed };
}
