/**
 * What happens between the lock of a directory and the first batch: finding out whose it is, what it holds, and where
 * the log goes on.
 *
 * A directory that is sound is tidied up: files that the chain of segments and the newest snapshot make superfluous
 * are removed, a torn tail is cut. One that is damaged, or a copy, or superseded, is left exactly as it is until the
 * first batch begins a new segment: that is one rename, and a stop before it finds everything as it was.
 *
 * The file system shows whether files were copied or put back, by two things that no tool can set: which file the lock
 * is, and when the log was last changed. The other nodes know whether the files are older than what this node has
 * promised since (`rejoin.ts`).
 *
 * @module
 */
import { isNewer, lastIndexAfter, type LogPosition, type Recall, type Recovered } from "../raft/mod.ts";
import { NO_POSITION, type RecoveredLog, recoverLog } from "./wal/recovery.ts";
import {
  checkOwner,
  committedUidOf,
  type SnapshotFile,
  type Survey,
  surveyDirectory,
} from "./directory_scan.ts";
import { type DiskGuard } from "./disk_guard.ts";
import type { RestorableState, SnapshotInfo } from "./durable_storage.ts";
import { type Damage, DataDirectoryError } from "./errors.ts";
import type { FileOwner } from "./file_header.ts";
import type { AppendFile, DirectoryLock, FileSystem } from "./file_system.ts";
import { CHANGED_AFTER_MS, LOCK_FILE_NAME, type LockNote } from "./lock_file.ts";
import { encodeSegmentHeader, segmentName } from "./wal/segment_format.ts";
import { restoreFrom, SnapshotFiles } from "./snapshot/snapshot_files.ts";
import { SnapshotDamage } from "./snapshot/snapshot_reader.ts";
import { type LogSettings, type OpenSegment, publishSegment, WriteAheadLog } from "./wal/write_ahead_log.ts";

/** How large a segment is unless said otherwise. */
export const DEFAULT_SEGMENT_BYTES = 64 * 1024 * 1024;

export interface OpenOptions {
  /** Draws the 16 random bytes that tell a directory from all others; called when one is made. */
  readonly drawId: () => Uint8Array;
  /** A segment that has reached this size is followed by a new one. */
  readonly segmentBytes?: number;
  /** The operator knows that the directory has forgotten something. */
  readonly isRejoining?: boolean;
}

/** What was found when a directory was opened. */
export interface RecoveryReport {
  readonly path: string;
  /** Whether the directory was made just now. */
  readonly created: boolean;
  /** The uid of its cluster, as far as that is known to be committed; else "". */
  readonly clusterUid: string;
  /** How many segments the log consists of. */
  readonly segments: number;
  readonly logBytes: number;
  /** The bytes of a torn tail that were cut, or 0; why; and the last entry before them. */
  readonly cutBytes: number;
  readonly tear: string | undefined;
  readonly cutAfterIndex: number;
  /** Whether the node stopped in good order the last time. */
  readonly sealed: boolean;
  readonly damage: Damage | undefined;
  /** Why the files may be older than what the node promised, though every byte is there. */
  readonly copied: string | undefined;
  /** The name of the last segment, if the lock file tells of it and it is not there. */
  readonly missingSegment: string | undefined;
  readonly snapshot: SnapshotInfo | undefined;
  /** The paths of files that nothing depends on: removed, or to be removed with the first batch. */
  readonly dropped: readonly string[];
}

/** The parts of an open directory. */
export interface OpenedDirectory {
  readonly recovered: Recovered;
  readonly report: RecoveryReport;
  readonly log: WriteAheadLog;
  readonly snapshots: SnapshotFiles;
  /** Says which cluster it is: in the header of every file that is made from now on. */
  nameCluster(clusterUid: string): void;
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
  const { survey, settings, owner, created } = prepareDirectory(
    { fileSystem, guard, directory: path, lock },
    identity,
    options,
    state,
  );
  const newest = survey.snapshots.at(-1);
  const restored = restoreNewest(fileSystem, newest, state);
  const snapshot: LogPosition = restored.info ?? NO_POSITION;
  const log = recoverLog(fileSystem, path, survey.segments, snapshot, newest !== undefined);
  const damage = restored.damage === undefined
    ? log.damage
    : { ...restored.damage, index: lastIndexAfter(log.base, log.entries) + 1 };
  const copied = whyCopied(fileSystem, path, survey, owner.lockIdentity, log, lock);
  const missingSegment = missingSegmentOf(survey.segments, lock.lastSegment);
  const recall = recallOf(
    { log, damage, missingSegment, copied, hasSnapshot: newest !== undefined },
    options,
  );
  // This includes a copy of an empty directory: its one file would say for ever that it was made elsewhere.
  const mustBegin = recall === "lost" || recall === "copied" || copied !== undefined || log.end === undefined;
  const garbage = garbageOf(survey, log, restored.info);
  const tail = copied === undefined && damage === undefined ? log.tail : undefined;
  const noteTails = (pending?: number) => lock.note({ synced: tail, written: tail, pending }, true);
  const exposed = mustBegin ? [] : findExposedFiles(fileSystem, survey);
  // Both chmod and truncating a torn tail change the ctime without writing a mark.
  if (exposed.length > 0 || (!mustBegin && log.tear !== undefined)) noteTails(tail);
  for (const file of exposed) fileSystem.makePrivate(file);
  const lastIndex = log.end?.position.index ?? log.base.index;
  const commitIndex = Math.min(log.mark.commitIndex, lastIndex);
  const writeAheadLog = new WriteAheadLog(settings, {
    hardState: log.hardState,
    commitIndex,
    last: { index: lastIndex, term: log.end?.position.term ?? log.base.term },
    closed: listClosedSegments(log),
    places: log.places,
    current: openCurrent(fileSystem, log, mustBegin),
    // The name of a segment that is lost is not used again. Where there is none at all, that is the first one.
    highestSequence: Math.max(survey.segments.at(-1)?.sequence ?? 1, lock.lastSegment ?? 1),
    tail,
    mustBegin,
    mustRejoin: recall === "lost",
    voided: mustBegin ? garbage : [],
  });
  try {
    if (lock.tails?.pending !== undefined) guard.attempt(noteTails);
    if (!mustBegin) {
      for (const one of garbage) guard.removeIfPossible(() => fileSystem.remove(one));
      // The log notes only the segments that it begins itself, and a crash may have come before that note.
      const last = log.end?.segment.sequence;
      if (last !== undefined && last !== lock.lastSegment) guard.attempt(() => lock.noteSegment(last));
      // The time in the mark shows that this node itself changed the file, by cutting it.
      if (log.tear !== undefined) writeAheadLog.markIfThereIsRoom();
    }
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
      commitIndex,
      recall,
    },
    report: {
      path,
      created,
      clusterUid: committedUidOf(survey, log.entries, commitIndex),
      segments: writeAheadLog.segmentCount,
      logBytes: writeAheadLog.sizeBytes,
      cutBytes: damage === undefined ? log.tear?.bytes ?? 0 : 0,
      tear: damage === undefined ? log.tear?.problem : undefined,
      cutAfterIndex: writeAheadLog.lastIndex,
      sealed: log.isSealed,
      damage,
      copied,
      missingSegment,
      snapshot: restored.info,
      dropped: garbage,
    },
    log: writeAheadLog,
    snapshots: new SnapshotFiles(settings, writeAheadLog, restored.info),
    nameCluster: (clusterUid) => owner.clusterUid = clusterUid,
  };
}

/** Validates ownership, removes temporary files, and creates the first segment in a new directory. */
function prepareDirectory(
  { fileSystem, guard, directory: path, lock }: Omit<LogSettings, "owner" | "segmentBytes"> & {
    readonly lock: DirectoryLock;
  },
  identity: { readonly clusterId: string; readonly node: number },
  options: OpenOptions,
  state: RestorableState,
) {
  const lockIdentity = fileSystem.identityOf(`${path}/${LOCK_FILE_NAME}`) ?? 0;
  let survey = surveyDirectory(fileSystem, path);
  checkNames(path, survey);
  checkOwner(survey, identity.clusterId, identity.node, state.machineName);
  for (const unfinished of survey.unfinished) fileSystem.remove(unfinished);
  // A process that was killed may have renamed files without making that durable. And the lock file
  // must be there to stay before the first file that names it.
  fileSystem.syncDirectory(path);
  const owner = {
    ...identity,
    clusterUid: survey.owner?.clusterUid ?? "",
    machineName: state.machineName ?? survey.owner?.machineName ?? "",
    lockIdentity,
    directoryId: survey.owner?.directoryId ?? options.drawId(),
  };
  const segmentBytes = options.segmentBytes ?? DEFAULT_SEGMENT_BYTES;
  const settings: LogSettings = { fileSystem, guard, directory: path, lock, owner, segmentBytes };
  const created = survey.segments.length === 0 && survey.snapshots.length === 0;
  // Not where segments were lost: a new one has another directory id, and files that are put back would not fit to it.
  if (created && lock.lastSegment === undefined) {
    publishSegment(settings, 1, firstHeader(owner));
    survey = surveyDirectory(fileSystem, path);
  }
  return { survey, settings, owner, created };
}

function listClosedSegments(log: RecoveredLog) {
  return log.segments.filter(({ sequence }) => sequence !== log.end?.segment.sequence).map((segment, at) => ({
    path: segment.path,
    firstIndex: segment.header.firstIndex,
    bytes: log.segments[at + 1]?.header.previousBytes ?? segment.sizeBytes,
  }));
}

/**
 * Files that a backup has brought back may have wider modes. The directory keeps other users out, but a copy of the files
 * might not. The node changes this itself: after a chmod by hand they would look as if they had been put back.
 */
function findExposedFiles(fileSystem: FileSystem, { segments, snapshots }: Survey): string[] {
  return [...segments, ...snapshots].map(({ path }) => path).filter((path) =>
    ((fileSystem.modeOf(path) ?? 0) & 0o077) !== 0
  );
}

function checkNames(path: string, { unknown: [unknown] }: Survey): void {
  if (unknown === undefined) return;
  throw new DataDirectoryError(
    path,
    `data directory ${path} holds "${unknown}", which this build does not know: ` +
      "move it elsewhere, use another data directory, or use the build that made it",
  );
}

/**
 * Why the files may have been copied or restored, or undefined. The lock file names the last segment, the newest file
 * names the lock file's inode, and the node must be able to account for the last segment's ctime.
 */
export function whyCopied(
  fileSystem: FileSystem,
  directory: string,
  { owner, segments }: Survey,
  lockIdentity: number,
  { lastPath: path, tear, damage, mark, tail }: RecoveredLog,
  { notedMs, lastSegment, tails = {} }: Omit<LockNote, "pid">,
): string | undefined {
  // This comes first: other copies only may be old, and whoever adopts or recovers this one loses writes for certain.
  const missing = damage === undefined ? missingSegmentOf(segments, lastSegment) : undefined;
  if (missing !== undefined) return `its last segment, ${missing}, is missing`;
  if (
    owner !== undefined && owner.lockIdentity !== 0 && lockIdentity !== 0 &&
    owner.lockIdentity !== lockIdentity
  ) {
    return "its lock file is not the one it was made with";
  }
  if (damage !== undefined) return undefined; // the last mark that was read is not the last that was written
  if (path === undefined || tear !== undefined || mark.writtenMs === 0) return undefined;
  // The note applies only to the log that it describes, not to an older one that replaced it.
  const isNoted = [tails.synced, tails.written, tails.pending].includes(tail);
  const recordedMs = Math.max(mark.writtenMs, isNoted ? notedMs : 0);
  const delayMs = (file: string) => (fileSystem.changedMsOf(file) ?? 0) - recordedMs;
  const laterMs = delayMs(path);
  if (laterMs <= CHANGED_AFTER_MS) return undefined;
  // The node announced this state and was killed; the change may have taken arbitrarily long. A backup can hold the
  // same announcement, but restoring it changes the lock file's ctime too.
  if (tail === tails.pending && delayMs(`${directory}/${LOCK_FILE_NAME}`) <= CHANGED_AFTER_MS) {
    return undefined;
  }
  return `${path} was changed ${shownSeconds(laterMs)} after the node wrote to it last`;
}

/** The name of the last segment, if the lock file tells of it and it is not there. */
export function missingSegmentOf(segments: Survey["segments"], lastSegment = 0): string | undefined {
  return (segments.at(-1)?.sequence ?? 0) < lastSegment ? segmentName(lastSegment) : undefined;
}

function shownSeconds(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`;
}

/** The one segment that begins without a hard state: a node that has promised nothing yet has none. */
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

/** Brings the state to a snapshot, or to the beginning if there is none or it is damaged. */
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
  if (header === undefined) return fail({ path, offset: 0, problem: problem ?? "the header cannot be read" });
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

/** What a directory remembers of its node's past. */
export function recallOf(
  { log, damage, missingSegment, copied, hasSnapshot }: {
    readonly log: RecoveredLog;
    readonly damage: Damage | undefined;
    readonly missingSegment: string | undefined;
    readonly copied: string | undefined;
    readonly hasSnapshot: boolean;
  },
  { isRejoining }: Pick<OpenOptions, "isRejoining">,
): Recall {
  // What is left looks like a copy, or like an empty disk. But such nodes would go on together, or begin a cluster,
  // without writes that they have answered (docs/internals/design/storage.md).
  if (missingSegment !== undefined) return "lost";
  if (!log.hasHardState && !hasSnapshot && damage === undefined) return "new";
  if (damage !== undefined || isRejoining === true) return "lost";
  if (log.hardState.doubt?.kind === "putBack") return "lost";
  // A copied directory may have begun, and still lack what others had: then it asks once more, or a person adopts it.
  const { hardState: { owedEnd }, entries, base } = log;
  const end = { index: lastIndexAfter(base, entries), term: entries.at(-1)?.term ?? base.term };
  return copied === undefined && (owedEnd === undefined || !isNewer(owedEnd, end)) ? "whole" : "copied";
}

/** Files that are not a part of what was recovered. */
function garbageOf(survey: Survey, log: RecoveredLog, snapshot: SnapshotInfo | undefined): string[] {
  const used = new Set(log.segments.map(({ sequence }) => sequence));
  return [
    ...survey.segments.filter(({ sequence }) => !used.has(sequence)),
    ...survey.snapshots.filter(({ index }) => index !== snapshot?.index),
  ].map(({ path }) => path);
}

/** Opens the segment in which the log ends, without a torn tail, and durable: a killed process may not have synced it. */
function openCurrent(
  fileSystem: FileSystem,
  { end, tear, isSealed }: RecoveredLog,
  isDamaged: boolean,
): OpenSegment | undefined {
  if (end === undefined) return undefined;
  const { segment: { path, sequence, header: { firstIndex } }, endBytes, crc } = end;
  const file: AppendFile = fileSystem.openAppend(path, { create: false });
  try {
    if (tear !== undefined && !isDamaged) file.truncate(tear.offset);
    file.sync();
  } catch (error) {
    file.close();
    throw error;
  }
  return { file, sequence, firstIndex, endBytes, crc, isSealed };
}
