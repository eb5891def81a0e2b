/**
 * Looks at a data directory without changing it and without the lock: for people, while the node is down. It reads
 * with the same code as a start, and then reads on, to find every problem and not only the first.
 *
 * @module
 */
import { decodeMembership } from "../../packraft/mod.ts";
import { type Entry, lastIndexAfter, lastIndexOf, type Recall } from "../raft/mod.ts";
import { modeProblemOf } from "./data_directory.ts";
import { findChain } from "./wal/segment_chain.ts";
import { type RecoveredLog, recoverLog, type Tear } from "./wal/recovery.ts";
import { missingSegmentOf, recallOf, restoreNewest, whyCopied } from "./directory_opening.ts";
import { checkOwner, type SegmentFile, type Survey, surveyDirectory } from "./directory_scan.ts";
import type { RestorableState, SnapshotInfo } from "./durable_storage.ts";
import { type Damage, DataDirectoryError } from "./errors.ts";
import type { FileOwner } from "./file_header.ts";
import type { FileSystem } from "./file_system.ts";
import { decodeLockText, LOCK_FILE_NAME, type LockNote, NO_NOTE } from "./lock_file.ts";
import { decodeRecord, type RecordContent } from "./wal/log_content.ts";
import { SegmentReader } from "./wal/segment_reader.ts";

/** What a start would make of a file. A `spare` one would not be needed, if the newest snapshot could be used. */
export type FileUse = "used" | "notNeeded" | "spare" | "damaged";

export interface InspectedSegment {
  readonly path: string;
  readonly sequence: number;
  readonly bytes: number;
  readonly use: FileUse;
  /** Undefined where the header cannot be read: `problem` says why. */
  readonly firstIndex: number | undefined;
  readonly baseTerm: number | undefined;
  /** How much of it counts, if a later segment says so. */
  readonly endBytes: number | undefined;
  readonly problem: string | undefined;
}

export interface InspectedSnapshot {
  readonly path: string;
  readonly bytes: number;
  readonly use: FileUse;
  readonly index: number;
  /** Undefined for one that is damaged, or too old to be looked at. */
  readonly info: SnapshotInfo | undefined;
  readonly pages: number;
}

/** A record, or a place where none can be read. */
export type InspectedRecord =
  | {
    readonly kind: "record";
    readonly offset: number;
    readonly bytes: number;
    readonly content: RecordContent;
  }
  /** Nobody was told that it is durable (`torn`), or somebody may have been (`damaged`). */
  | {
    readonly kind: "torn" | "damaged";
    readonly offset: number;
    /** Up to the next record that can be read, or to the end. */
    readonly bytes: number;
    readonly problem: string;
  };

export interface Inspection {
  readonly path: string;
  /** Whose directory it is, as far as a file says so. */
  readonly owner: FileOwner | undefined;
  /** The uid of its cluster; "" if no file has one. */
  readonly clusterUid: string;
  readonly segments: readonly InspectedSegment[];
  readonly snapshots: readonly InspectedSnapshot[];
  /** All damage that can be seen, in files that are needed. A start reports the first. */
  readonly damage: readonly Damage[];
  readonly tear: Tear | undefined;
  /** Files that a start removes: unfinished ones, and those that nothing depends on. */
  readonly superfluous: readonly string[];
  /** Names that make a start refuse the directory. */
  readonly unknown: readonly string[];
  /** Why a start refuses the mode of the directory. */
  readonly modeProblem: string | undefined;
  /** What is wrong with the text of the lock file: it misleads, but nothing depends on it. */
  readonly lockProblem: string | undefined;
  /** Why the files may be older than what the node promised: a start asks the other nodes. */
  readonly copied: string | undefined;
  /** The name of the last segment, if the lock file tells of it and it is not there. */
  readonly missingSegment: string | undefined;
  /** The last entry that can be relied on, its term, and the hard state. */
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly hardState: RecoveredLog["hardState"];
  /** Entries up to this one were known to be committed when the last batch was written. */
  readonly commitIndex: number;
  /** When the last batch was written, by the clock that stamps files; 0 if there was none. */
  readonly writtenMs: number;
  /** The entries that can be relied on. The first of them may be in the snapshot too. */
  readonly entries: readonly Entry[];
  /** What a start would find. */
  readonly recall: Recall;
  /** The records of a segment, in order, past damage as well. Without a header there are none. */
  records(segment: InspectedSegment): Iterable<InspectedRecord>;
}

/**
 * @param state is brought to the newest snapshot, or to the beginning if none can be read
 * @throws DataDirectoryError for what is no data directory of this format; FileSystemError
 */
export function inspectDirectory(
  fileSystem: FileSystem,
  path: string,
  state: RestorableState = NO_STATE,
): Inspection {
  const kind = fileSystem.kindOf(path);
  if (kind !== "directory") {
    const what = { file: "a file", other: "a symbolic link or a special file", nothing: "not there" }[kind];
    throw new DataDirectoryError(
      path,
      `data directory ${path} is ${what}: name the directory of one node, as DIR/N`,
    );
  }
  const survey = surveyDirectory(fileSystem, path);
  checkOwner(survey, survey.owner?.clusterId ?? "", survey.owner?.node ?? 0, state.machineName);
  const counter = new PageCounter(state);
  const newest = survey.snapshots.at(-1);
  const restored = restoreNewest(fileSystem, newest, counter);
  const log = recoverLog(
    fileSystem,
    path,
    survey.segments,
    restored.info ?? { index: 0, term: 0 },
    newest !== undefined,
  );
  const lastIndex = lastIndexAfter(log.base, log.entries);
  const firstDamage = restored.damage === undefined
    ? log.damage
    : { ...restored.damage, index: lastIndex + 1 };
  const note = lockNoteOf(fileSystem, path);
  const copied = whyCopied(fileSystem, path, survey, lockIdentityOf(fileSystem, path), log, note);
  const missingSegment = missingSegmentOf(survey.segments, note.lastSegment);
  const chained = inspectSegments(path, survey, newest?.index ?? 0);
  const damage = allDamage(fileSystem, survey, chained, firstDamage, log);
  // What a damaged or a stray snapshot seems to replace may be the only copy. Nobody must be told that it can go.
  const replaced: FileUse = restored.damage === undefined ? "notNeeded" : "spare";
  const segments = chained.map((one) => one.use === "notNeeded" ? { ...one, use: replaced } : one);
  const isUsed = (file: { readonly use: FileUse }) => file.use !== "notNeeded";
  const snapshots = survey.snapshots.map((file): InspectedSnapshot => ({
    path: file.path,
    bytes: file.sizeBytes,
    use: file !== newest ? replaced : restored.damage === undefined ? "used" : "damaged",
    index: file.index,
    info: file === newest ? restored.info : undefined,
    pages: file === newest ? counter.pages : 0,
  }));
  return {
    path,
    owner: survey.owner,
    clusterUid: clusterUidOf(survey, log.entries),
    segments,
    snapshots,
    damage,
    tear: firstDamage === undefined ? log.tear : undefined,
    superfluous: [
      ...survey.unfinished,
      ...[...segments, ...snapshots].filter((file) => !isUsed(file)).map((file) => file.path),
    ],
    unknown: survey.unknown,
    modeProblem: modeProblemOf(fileSystem, path),
    lockProblem: lockProblemOf(fileSystem, path),
    copied,
    missingSegment,
    lastIndex,
    lastTerm: (log.entries.at(-1) ?? log.base).term,
    hardState: log.hardState,
    commitIndex: Math.max(restored.info?.index ?? 0, Math.min(log.mark.commitIndex, lastIndex)),
    writtenMs: log.mark.writtenMs,
    entries: log.entries,
    recall: recallOf(
      { log, damage: firstDamage, missingSegment, copied, hasSnapshot: newest !== undefined },
      {},
    ),
    records: (segment) => recordsOf(fileSystem, survey, segment),
  };
}

/** For callers that only want to know whether the pages are what was written. */
const NO_STATE: RestorableState = {
  restore(pages) {
    for (const _ of pages);
  },
};

/** Counts the pages that a state takes in. */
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

/** A damaged snapshot counts here: missing segments before it are no extra damage. */
function inspectSegments(directory: string, survey: Survey, snapshotIndex: number): InspectedSegment[] {
  const chain = findChain(directory, survey.segments, snapshotIndex);
  const inChain = new Set(chain.segments.map(({ sequence }) => sequence));
  const lowest = chain.segments[0]?.sequence ?? 0;
  return survey.segments.map((file) => ({
    path: file.path,
    sequence: file.sequence,
    bytes: file.sizeBytes,
    // Above a break nothing tells what is needed.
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

/** What a start finds first, and what else is wrong in the segments that it would have to read. */
function allDamage(
  fileSystem: FileSystem,
  survey: Survey,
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
    for (const record of recordsOf(fileSystem, survey, segment)) {
      if (record.kind === "record") {
        if (record.content.type === "entry") index = lastIndexOf(record.content.entry) + 1;
      } else if (record.kind === "damaged") {
        found.push({ path: segment.path, offset: record.offset, index, problem: record.problem });
      }
    }
  }
  return found.filter((one, at) =>
    found.findIndex(({ path, offset }) => path === one.path && offset === one.offset) === at
  );
}

function* recordsOf(
  fileSystem: FileSystem,
  survey: Survey,
  segment: InspectedSegment,
): Generator<InspectedRecord> {
  const file: SegmentFile | undefined = survey.segments.find(({ sequence }) => sequence === segment.sequence);
  if (file?.header === undefined) return;
  const reader = new SegmentReader(fileSystem.read(file.path), file.header, segment.endBytes);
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
        problem: error instanceof Error ? error.message : String(error),
      };
    }
  }
}

/** A start makes a lock file that is missing. That is another one than any header names. */
function lockIdentityOf(fileSystem: FileSystem, path: string): number {
  const lockPath = `${path}/${LOCK_FILE_NAME}`;
  return fileSystem.kindOf(lockPath) === "file" ? fileSystem.identityOf(lockPath) ?? 0 : -1;
}

function lockNoteOf(fileSystem: FileSystem, path: string): LockNote {
  const lockPath = `${path}/${LOCK_FILE_NAME}`;
  if (fileSystem.kindOf(lockPath) !== "file") return NO_NOTE;
  return decodeLockText(fileSystem.read(lockPath)) ?? NO_NOTE;
}

function lockProblemOf(fileSystem: FileSystem, path: string): string | undefined {
  const lockPath = `${path}/${LOCK_FILE_NAME}`;
  if (fileSystem.kindOf(lockPath) !== "file") return undefined;
  if (decodeLockText(fileSystem.read(lockPath)) !== undefined) return undefined;
  return `${lockPath}: the text is not one that a node writes`;
}

/** The first segment of a cluster is older than the uid, which then stands in a snapshot or in an entry only. */
function clusterUidOf({ owner, snapshots }: Survey, entries: readonly Entry[]): string {
  const entry = entries.findLast(({ kind }) => kind === "configuration");
  return owner?.clusterUid || snapshots.at(-1)?.header?.owner.clusterUid ||
    (entry === undefined ? "" : decodeMembership(entry.data).clusterUid);
}
