/**
 * Offline, read-only inspection of a data directory, without taking the lock. It uses the startup recovery
 * code, then continues past the first problem to find them all.
 *
 * @module
 */
import { decodeMembership, errorMessage } from "../../packraft/mod.ts";
import { type DiskState, type Entry, lastIndexAfter, lastIndexOf } from "../raft/mod.ts";
import { checkDirectoryMode } from "./data_directory.ts";
import { findChain } from "./wal/segment_chain.ts";
import { type RecoveredLog, recoverLog, type TornTail } from "./wal/recovery.ts";
import { restoreNewest } from "./directory_opening.ts";
import { checkOwner, type DirectoryScan, scanDirectory, type SegmentFile } from "./directory_scan.ts";
import type { RestorableState, SnapshotInfo } from "./durable_storage.ts";
import { type Damage, DataDirectoryError } from "./errors.ts";
import type { FileOwner } from "./file_header.ts";
import type { FileSystem } from "./file_system.ts";
import { decodeLockText, LOCK_FILE_NAME } from "./lock_file.ts";
import { classifyDiskState, examineDirectory, readEvidence } from "./checkpoint.ts";
import type { DurablePosition } from "./durable_position.ts";
import { decodeRecord, type RecordContent } from "./wal/log_content.ts";
import { SegmentReader } from "./wal/segment_reader.ts";

/** How recovery would treat a file. A `spare` file would be obsolete if the newest snapshot were usable. */
export type FileUse = "used" | "notNeeded" | "spare" | "damaged";

export interface InspectedSegment {
  readonly path: string;
  readonly sequence: number;
  readonly bytes: number;
  readonly use: FileUse;
  /** Undefined if the header is unreadable; see `problem`. */
  readonly firstIndex: number | undefined;
  readonly baseTerm: number | undefined;
  /** The valid length according to the next segment's header, if any. */
  readonly endBytes: number | undefined;
  readonly problem: string | undefined;
}

export interface InspectedSnapshot {
  readonly path: string;
  readonly bytes: number;
  readonly use: FileUse;
  readonly index: number;
  /** Undefined if the snapshot is damaged or is not the newest. */
  readonly info: SnapshotInfo | undefined;
  readonly pages: number;
}

/** A record or an unreadable range. */
export type InspectedRecord =
  | {
    readonly kind: "record";
    readonly offset: number;
    readonly bytes: number;
    readonly content: RecordContent;
  }
  /** An unreadable range. `torn` data was never acknowledged; `damaged` data may have been. */
  | {
    readonly kind: "torn" | "damaged";
    readonly offset: number;
    /** The distance to the next readable record or the end of the segment. */
    readonly bytes: number;
    readonly problem: string;
  };

export interface Inspection {
  readonly path: string;
  /** Undefined if no header is readable. */
  readonly owner: FileOwner | undefined;
  /** Empty if no file records it. */
  readonly clusterUid: string;
  readonly segments: readonly InspectedSegment[];
  readonly snapshots: readonly InspectedSnapshot[];
  /** All damage in the files that recovery needs. Startup reports only the first. */
  readonly damage: readonly Damage[];
  readonly tornTail: TornTail | undefined;
  /** Temporary and obsolete files, which startup removes. */
  readonly obsolete: readonly string[];
  /** Unrecognized file names, which make startup fail. */
  readonly unknown: readonly string[];
  /** Set if the directory's permissions make startup fail. */
  readonly modeProblem: string | undefined;
  /** Set if the lock file's content is invalid, which does not prevent startup. */
  readonly lockProblem: string | undefined;
  /** Why the files appear to be copied or restored. The node then checks with its peers at startup. */
  readonly copied: string | undefined;
  /** The name of the last segment, if `checkpoint` or `lock` records one that is missing. */
  readonly missingSegment: string | undefined;
  /** The index of the last valid entry. */
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly hardState: RecoveredLog["hardState"];
  /** The commit index as of the last batch. */
  readonly commitIndex: number;
  /** The wall-clock time of the last batch; 0 if there was none. */
  readonly writtenMs: number;
  /** The valid entries, which may overlap the snapshot. */
  readonly entries: readonly Entry[];
  readonly diskState: DiskState;
  /** A segment's records in order, continuing past damage. Empty if the header is invalid. */
  records(segment: InspectedSegment): Iterable<InspectedRecord>;
}

/**
 * @param state restored from the newest snapshot, or reset if that is absent or unreadable
 * @throws DataDirectoryError if `path` is not a data directory in a supported format; FileSystemError
 */
export function inspectDirectory(
  fileSystem: FileSystem,
  path: string,
  state: RestorableState = NO_STATE,
): Inspection {
  const kind = fileSystem.kindOf(path);
  if (kind !== "directory") {
    const what = { file: "a file", other: "a symbolic link or a special file", nothing: "missing" }[kind];
    throw new DataDirectoryError(
      path,
      `data directory ${path} is ${what}; specify a single node's directory, such as DIR/N`,
    );
  }
  // Read the recorded durable position before reading the log. In the other order, a running node could
  // record a position beyond what we have read, and the log would look truncated.
  const evidence = readEvidence(fileSystem, path, readLockPosition(fileSystem, path));
  const scan = scanDirectory(fileSystem, path);
  checkOwner(scan, scan.owner?.clusterId ?? "", scan.owner?.node ?? 0, state.machineName);
  const counter = new PageCounter(state);
  const newest = scan.snapshots.at(-1);
  const restored = restoreNewest(fileSystem, newest, counter);
  const log = recoverLog(
    fileSystem,
    path,
    scan.segments,
    restored.info ?? { index: 0, term: 0 },
    newest !== undefined,
  );
  const lastIndex = lastIndexAfter(log.base, log.entries);
  const { copied, missingSegment, lostEnd } = examineDirectory(fileSystem, path, scan, log, evidence);
  const firstDamage = restored.damage === undefined
    ? log.damage ?? lostEnd
    : { ...restored.damage, index: lastIndex + 1 };
  const chained = inspectSegments(path, scan, newest?.index ?? 0);
  const damage = findAllDamage(fileSystem, scan, chained, firstDamage, log);
  // If the newest snapshot is unusable, report the files that it would replace as "spare", not as obsolete.
  // They may hold the only copy of the data.
  const replaced: FileUse = restored.damage === undefined ? "notNeeded" : "spare";
  const segments = chained.map((item) => item.use === "notNeeded" ? { ...item, use: replaced } : item);
  const isUsed = (file: { readonly use: FileUse }) => file.use !== "notNeeded";
  const snapshots = scan.snapshots.map((file): InspectedSnapshot => ({
    path: file.path,
    bytes: file.sizeBytes,
    use: file !== newest ? replaced : restored.damage === undefined ? "used" : "damaged",
    index: file.index,
    info: file === newest ? restored.info : undefined,
    pages: file === newest ? counter.pages : 0,
  }));
  return {
    path,
    owner: scan.owner,
    clusterUid: findClusterUid(scan, log.entries),
    segments,
    snapshots,
    damage,
    tornTail: firstDamage === undefined ? log.tornTail : undefined,
    obsolete: [
      ...scan.temporary,
      ...[...segments, ...snapshots].filter((file) => !isUsed(file)).map((file) => file.path),
    ],
    unknown: scan.unknown,
    modeProblem: checkDirectoryMode(fileSystem, path),
    lockProblem: checkLockFile(fileSystem, path),
    copied,
    missingSegment,
    lastIndex,
    lastTerm: (log.entries.at(-1) ?? log.base).term,
    hardState: log.hardState,
    commitIndex: Math.max(restored.info?.index ?? 0, Math.min(log.mark.commitIndex, lastIndex)),
    writtenMs: log.mark.writtenMs,
    entries: log.entries,
    diskState: classifyDiskState(
      { log, damage: firstDamage, missingSegment, copied, hasSnapshot: newest !== undefined },
      {},
    ),
    records: (segment) => readRecords(fileSystem, scan, segment),
  };
}

/**
 * A stand-in for the state machine. Its `restore` reads the snapshot's pages, which verifies their checksums,
 * and discards them.
 */
const NO_STATE: RestorableState = {
  restore(pages) {
    for (const _ of pages);
  },
};

class PageCounter implements RestorableState {
  pages = 0;

  constructor(private readonly state: RestorableState) {}

  restore(pages: Iterable<Uint8Array>): void {
    this.pages = 0;
    this.state.restore(this.#counted(pages));
  }

  *#counted(pages: Iterable<Uint8Array>): Generator<Uint8Array> {
    for (const page of pages) {
      this.pages++;
      yield page;
    }
  }
}

/**
 * Describes each segment and whether recovery needs it. `snapshotIndex` may be a damaged snapshot's index, so
 * that the segments which that snapshot covers are not also reported as missing.
 */
function inspectSegments(directory: string, scan: DirectoryScan, snapshotIndex: number): InspectedSegment[] {
  const chain = findChain(directory, scan.segments, snapshotIndex);
  const inChain = new Set(chain.segments.map(({ sequence }) => sequence));
  const lowest = chain.segments[0]?.sequence ?? 0;
  return scan.segments.map((file) => ({
    path: file.path,
    sequence: file.sequence,
    bytes: file.sizeBytes,
    // If a segment is missing or unreadable, it is unknown which later ones are needed, so they count as
    // damaged.
    use: inChain.has(file.sequence)
      ? "used"
      : chain.break !== undefined && file.sequence > lowest
      ? "damaged"
      : "notNeeded",
    firstIndex: file.header?.firstIndex,
    baseTerm: file.header?.baseTerm,
    endBytes: chain.segments.find(({ header }) => header.previousSequence === file.sequence)?.header
      .previousBytes,
    problem: file.problem,
  }));
}

/** The damage that startup would report, followed by any other damage in the required segments. */
function findAllDamage(
  fileSystem: FileSystem,
  scan: DirectoryScan,
  segments: readonly InspectedSegment[],
  first: Damage | undefined,
  log: RecoveredLog,
): Damage[] {
  const found = first === undefined ? [] : [first];
  for (const segment of segments) {
    if (segment.use === "notNeeded") continue;
    let index = segment.firstIndex ?? lastIndexAfter(log.base, log.entries) + 1;
    if (segment.problem !== undefined) {
      found.push({ path: segment.path, offset: 0, index, problem: segment.problem });
    }
    for (const record of readRecords(fileSystem, scan, segment)) {
      if (record.kind === "record") {
        if (record.content.type === "entry") index = lastIndexOf(record.content.entry) + 1;
      } else if (record.kind === "damaged") {
        found.push({ path: segment.path, offset: record.offset, index, problem: record.problem });
      }
    }
  }
  return found.filter((item, at) =>
    found.findIndex(({ path, offset }) => path === item.path && offset === item.offset) === at
  );
}

function* readRecords(
  fileSystem: FileSystem,
  scan: DirectoryScan,
  segment: InspectedSegment,
): Generator<InspectedRecord> {
  const file: SegmentFile | undefined = scan.segments.find(({ sequence }) => sequence === segment.sequence);
  if (file?.header === undefined) return;
  const source = fileSystem.openRead(file.path);
  try {
    yield* decodeRecords(new SegmentReader(source, file.header, segment.endBytes));
  } finally {
    source.close();
  }
}

function* decodeRecords(reader: SegmentReader): Generator<InspectedRecord> {
  for (let record = reader.next(); record !== undefined; record = reader.next()) {
    const { offset } = record;
    if (record.kind === "fault") {
      const { kind, problem } = record.fault;
      reader.skipFault();
      yield { kind, offset, bytes: reader.offset - offset, problem };
      if (reader.isAtEnd) return;
      continue;
    }
    const bytes = record.end - offset;
    try {
      yield { kind: "record", offset, bytes, content: decodeRecord(record.type, record.body) };
    } catch (error) {
      yield {
        kind: "damaged",
        offset,
        bytes,
        problem: errorMessage(error),
      };
    }
  }
}

function readLockPosition(fileSystem: FileSystem, path: string): DurablePosition | undefined {
  const lockPath = `${path}/${LOCK_FILE_NAME}`;
  if (fileSystem.kindOf(lockPath) !== "file") return undefined;
  return decodeLockText(fileSystem.read(lockPath))?.position;
}

function checkLockFile(fileSystem: FileSystem, path: string): string | undefined {
  const lockPath = `${path}/${LOCK_FILE_NAME}`;
  if (fileSystem.kindOf(lockPath) !== "file") return undefined;
  if (decodeLockText(fileSystem.read(lockPath)) !== undefined) return undefined;
  return `${lockPath}: invalid lock file content`;
}

/**
 * Returns the cluster uid, or "" if no file records it. A cluster's first segment predates the uid, which may
 * therefore appear only in a snapshot or an entry.
 */
function findClusterUid({ owner, snapshots }: DirectoryScan, entries: readonly Entry[]): string {
  const entry = entries.findLast(({ kind }) => kind === "configuration");
  return owner?.clusterUid || snapshots.at(-1)?.header?.owner.clusterUid ||
    (entry === undefined ? "" : decodeMembership(entry.data).clusterUid);
}
