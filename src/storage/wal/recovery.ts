/**
 * Read-only log recovery: finds the segment chain, replays it, and checks the result against the snapshot.
 *
 * The log is in one of three states:
 * - *Intact*: appending resumes at its end, which excludes any torn tail.
 * - *Superseded*: it ends before the snapshot or conflicts with it, because the node crashed between
 *   installing the snapshot and starting a new segment. The log restarts after the snapshot.
 * - *Damaged*: only the prefix before the damage is trusted. Appending resumes in a new segment, whose header
 *   invalidates the rest.
 *
 * @module
 */
import type { Entry, HardState, LogPosition, Recovered } from "../../raft/mod.ts";
import { type ChainedSegment, findChain } from "./segment_chain.ts";
import type { SegmentFile } from "../directory_scan.ts";
import { EntryOffsets } from "./entry_offsets.ts";
import type { Damage } from "../errors.ts";
import type { FileSystem } from "../file_system.ts";
import { type LastBatch, LogContent } from "./log_content.ts";
import { type Mark, RecordFormat } from "./log_format.ts";
import { replaySegment, SegmentReader } from "./segment_reader.ts";
import { segmentName } from "./segment_format.ts";

export const NO_POSITION: LogPosition = { index: 0, term: 0 };

/** The part of the last batch that a power failure left incomplete. */
export interface TornTail {
  readonly path: string;
  readonly offset: number;
  readonly bytes: number;
  readonly problem: string;
}

/** The segment in which the valid part of a log ends. */
export interface LogEnd {
  readonly segment: ChainedSegment;
  readonly endBytes: number;
  readonly crc: number;
  /** The last entry. */
  readonly position: LogPosition;
}

export interface RecoveredLog {
  readonly hardState: HardState;
  readonly hasHardState: boolean;
  readonly base: LogPosition;
  readonly entries: readonly Entry[];
  readonly partlyLoaded: Recovered["partlyLoaded"];
  readonly offsets: EntryOffsets;
  /** The commit index and wall-clock time that were recorded with the last batch. */
  readonly mark: Mark;
  /**
   * Where the valid records end. Unlike `end`, it is set even if the log is discarded because it does not
   * connect to the snapshot.
   */
  readonly readEnd: LogEnd | undefined;
  /** Oldest first. */
  readonly segments: readonly ChainedSegment[];
  /** Where appending resumes; undefined if the log must restart after `base`. */
  readonly end: LogEnd | undefined;
  /** Undefined if no segment is readable. */
  readonly lastBatch: LastBatch | undefined;
  readonly isSealed: boolean;
  readonly tornTail: TornTail | undefined;
  readonly damage: Damage | undefined;
}

/**
 * @param files all segments in the directory, sorted by sequence
 * @param snapshot the position of the restored snapshot, or `NO_POSITION`
 * @param expectsLog whether a snapshot file exists, which implies that a log must too
 * @param loadedBytes the memory budget for committed entries; older ones are verified, but left on disk
 */
export function recoverLog(
  fileSystem: FileSystem,
  directory: string,
  files: readonly SegmentFile[],
  snapshot: LogPosition,
  expectsLog: boolean,
  loadedBytes = Infinity,
): RecoveredLog {
  const chain = findChain(directory, files, snapshot.index);
  const offsets = new EntryOffsets();
  const replayed = replayChain(fileSystem, chain.segments, snapshot, offsets, loadedBytes);
  const { content } = replayed;
  const { log, configurations } = content;
  let damage = replayed.damage ?? (chain.break && { ...chain.break, offset: 0 });
  if (files.length === 0 && expectsLog) {
    damage = {
      path: `${directory}/${segmentName(1)}`,
      offset: 0,
      problem: "a snapshot exists, but the log is missing",
    };
  }
  const [first] = chain.segments;
  if (first !== undefined && log.base.index > snapshot.index) {
    const problem = `the log starts at entry ${
      log.base.index + 1
    }, but no snapshot covers the earlier entries`;
    damage = { path: first.path, offset: 0, problem };
  }
  const isUsable = log.base.index <= snapshot.index && log.termAt(snapshot.index) === snapshot.term;
  const lastIndex = isUsable ? content.lastIndex : snapshot.index;
  return {
    hardState: content.hardState,
    hasHardState: content.hasHardState,
    base: isUsable ? log.base : snapshot,
    entries: isUsable ? content.entries : [],
    partlyLoaded: isUsable && log.loadedAfter > log.base.index ? { log, configurations } : undefined,
    offsets: isUsable ? offsets : new EntryOffsets(),
    mark: content.mark,
    readEnd: replayed.end,
    segments: isUsable ? replayed.segments : [],
    end: isUsable ? replayed.end : undefined,
    lastBatch: content.lastBatch,
    isSealed: content.isSealed && replayed.tornTail === undefined,
    tornTail: replayed.tornTail,
    damage: damage && { ...damage, index: lastIndex + 1 },
  };
}

interface Replayed {
  readonly content: LogContent;
  readonly segments: readonly ChainedSegment[];
  readonly end: LogEnd | undefined;
  readonly tornTail: TornTail | undefined;
  readonly damage: Omit<Damage, "index"> | undefined;
}

function replayChain(
  fileSystem: FileSystem,
  chain: readonly ChainedSegment[],
  snapshot: LogPosition,
  offsets: EntryOffsets,
  loadedBytes: number,
): Replayed {
  const base = chain[0] === undefined ? snapshot : baseOf(chain[0]);
  const content = new LogContent(base, loadedBytes);
  const segments: ChainedSegment[] = [];
  let end: LogEnd | undefined;
  for (const [at, segment] of chain.entries()) {
    const problem = end === undefined ? undefined : checkContinuity(segment, end);
    if (problem !== undefined) {
      return {
        content,
        segments,
        end,
        tornTail: undefined,
        damage: { path: segment.path, offset: 0, problem },
      };
    }
    const next = chain[at + 1]?.header;
    const format = new RecordFormat(segment.header.owner.directoryId.slice(), segment.sequence);
    const file = fileSystem.openRead(segment.path);
    let reader: SegmentReader;
    let replayed: ReturnType<typeof replaySegment>;
    try {
      reader = new SegmentReader(file, segment.header, next?.previousBytes);
      content.startBatch(reader.offset, reader.crc);
      replayed = replaySegment(
        reader,
        content,
        (entry, offset, end) => offsets.add(entry, segment.path, format, offset, end),
      );
    } finally {
      file.close();
    }
    const { endBytes, crc, fault } = replayed;
    segments.push(segment);
    end = { segment, endBytes, crc, position: { index: content.lastIndex, term: content.log.lastTerm } };
    const { path } = segment;
    if (fault?.kind === "torn") {
      const tornTail = { path, offset: endBytes, bytes: reader.endBytes - endBytes, problem: fault.problem };
      return { content, segments, end, tornTail, damage: undefined };
    }
    if (fault !== undefined) {
      return {
        content,
        segments,
        end,
        tornTail: undefined,
        damage: { path, offset: endBytes, problem: fault.problem },
      };
    }
  }
  return { content, segments, end, tornTail: undefined, damage: undefined };
}

/** Returns the problem if a segment's header does not match the end of the log replayed so far. */
function checkContinuity({ header }: ChainedSegment, end: LogEnd): string | undefined {
  const { index, term } = end.position;
  if (header.previousCrc !== end.crc) {
    return "the segment header does not match the previous record's checksum";
  }
  if (header.firstIndex === index + 1 && header.baseTerm === term) return undefined;
  return `the segment starts after entry ${header.firstIndex - 1} of term ${header.baseTerm}, ` +
    `but the previous one ends at entry ${index} of term ${term}`;
}

function baseOf({ header }: ChainedSegment): LogPosition {
  return { index: header.firstIndex - 1, term: header.baseTerm };
}
