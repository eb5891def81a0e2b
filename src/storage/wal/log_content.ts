/**
 * Replays records into the log's state and checks their invariants. A violation with a valid checksum
 * indicates a bug or a misplaced record, so it is reported as damage and never truncated.
 *
 * @module
 */
import { ByteReader, ENTRY, type Entry, PackraftError } from "../../../packraft/mod.ts";
import { type HardState, lastIndexOf, type LogPosition, RaftLog, type Suspicion } from "../../raft/mod.ts";
import { type Mark, RECORD_TYPE, SUSPICION_KIND } from "./log_format.ts";

/** A decoded record. */
export type RecordContent =
  | { readonly type: "hardState"; readonly hardState: HardState }
  | { readonly type: "entry"; readonly entry: Entry }
  | { readonly type: "mark"; readonly mark: Mark }
  | { readonly type: "sealed"; readonly lastIndex: number; readonly mark: Mark };

/**
 * The end of a recovered log, which is not known to be durable: the records after the last offset that a
 * record's header proves to have been fsynced. Being readable proves nothing: after a failed fsync, Linux
 * serves the records from the page cache, but never writes them.
 */
export interface LastBatch {
  /** The offset at which the batch starts in the last segment. */
  readonly offset: number;
  /** The CRC of the record before the batch. */
  readonly previousCrc: number;
  /** The log's last entry before the batch. */
  readonly previous: LogPosition;
  readonly entries: Entry[];
}

class InvalidRecordError extends Error {}

export class LogContent {
  hardState: HardState = { currentTerm: 0, votedFor: 0 };
  hasHardState = false;
  /** The commit index and wall-clock time as of the last mark or seal record. */
  mark: Mark = { commitIndex: 0, writtenMs: 0 };
  /** Whether the last record is a seal, which indicates a clean shutdown. */
  isSealed = false;
  lastBatch: LastBatch | undefined;
  readonly log: RaftLog;
  /** The log's configuration entries, which stay in memory. */
  readonly configurations: Entry[] = [];
  readonly #loadedBytes: number;

  /** @param loadedBytes the memory budget for committed entries */
  constructor(base: LogPosition, loadedBytes = Infinity) {
    this.log = new RaftLog(base, []);
    this.#loadedBytes = loadedBytes;
  }

  get lastIndex(): number {
    return this.log.lastIndex;
  }

  /** The loaded entries, which always include the last one. */
  get entries(): Entry[] {
    return this.log.slice(0, this.lastIndex);
  }

  /** Records that everything before `offset` in the current segment was durable. */
  startBatch(offset: number, previousCrc: number): void {
    const previous = { index: this.lastIndex, term: this.log.lastTerm };
    this.lastBatch = { offset, previousCrc, previous, entries: [] };
  }

  /** Replays a record. Returns the problem if it is invalid. */
  add(type: number, body: Uint8Array): string | undefined {
    try {
      const content = decodeRecord(type, body);
      this.isSealed = content.type === "sealed";
      switch (content.type) {
        case "hardState":
          return this.#handleHardState(content.hardState);
        case "entry":
          return this.#handleEntry(content.entry);
        case "mark":
          return this.#handleMark(content.mark);
        case "sealed":
          if (content.lastIndex === this.lastIndex) return this.#handleMark(content.mark);
          return `sealed at index ${content.lastIndex}, but the log ends at ${this.lastIndex}`;
        default:
          content satisfies never;
      }
    } catch (error) {
      if (error instanceof InvalidRecordError || error instanceof PackraftError) return error.message;
      throw error;
    }
  }

  #handleMark(mark: Mark): string | undefined {
    if (mark.commitIndex > this.lastIndex) {
      return `commit index ${mark.commitIndex} is beyond the last entry, ${this.lastIndex}`;
    }
    this.mark = { ...mark, commitIndex: Math.max(this.mark.commitIndex, mark.commitIndex) };
    this.log.unload(this.#loadedBytes, Math.min(this.mark.commitIndex, this.lastIndex - 1));
  }

  #handleHardState(state: HardState): string | undefined {
    if (state.currentTerm < this.hardState.currentTerm) {
      return `term decreased from ${this.hardState.currentTerm} to ${state.currentTerm}`;
    }
    this.hardState = state;
    this.hasHardState = true;
  }

  #handleEntry(entry: Entry): string | undefined {
    const { log, configurations, lastIndex } = this;
    if (entry.index < 1 || entry.index > lastIndex + 1) {
      return `gap in the log: expected entry ${lastIndex + 1}, got ${entry.index}`;
    }
    if (entry.index <= log.base.index) {
      // This entry overwrites one in a segment that compaction has removed. The entry before it is unknown,
      // so restart the log with this entry as its base.
      log.reset({ index: lastIndexOf(entry), term: entry.term });
      configurations.length = 0;
      this.lastBatch?.entries.push(entry);
      return;
    }
    const previousTerm = log.termAt(entry.index - 1) ?? 0;
    if (entry.term < previousTerm) {
      return `term decreased from ${previousTerm} to ${entry.term} at entry ${entry.index}`;
    }
    if (entry.index <= lastIndex) {
      const start = log.batchStart(entry.index);
      if (start !== entry.index) return `entry ${entry.index} splits the batch that starts at entry ${start}`;
      log.truncateAfter(entry.index - 1);
      while ((configurations.at(-1)?.index ?? 0) >= entry.index) configurations.pop();
    }
    log.append(entry);
    log.markDurable(log.lastIndex);
    this.lastBatch?.entries.push(entry);
    // Copy the entry's data, because a view would keep the whole read buffer in memory.
    if (entry.kind === "configuration") {
      configurations.push({
        index: entry.index,
        term: entry.term,
        kind: entry.kind,
        data: entry.data.slice(),
      });
    }
  }
}

/** @throws Error if the body is malformed */
export function decodeRecord(type: number, body: Uint8Array): RecordContent {
  const reader = new ByteReader(body);
  const content = readContent(type, reader);
  if (reader.remaining > 0) {
    throw new InvalidRecordError(`${reader.remaining} B of trailing data in the record`);
  }
  return content;
}

function readContent(type: number, reader: ByteReader): RecordContent {
  switch (type) {
    case RECORD_TYPE.hardState:
      return { type: "hardState", hardState: readHardState(reader) };
    case RECORD_TYPE.entry:
      return { type: "entry", entry: ENTRY.read(reader) };
    case RECORD_TYPE.sealed:
      return { type: "sealed", lastIndex: reader.varint(), mark: readMark(reader) };
    case RECORD_TYPE.mark:
      return { type: "mark", mark: readMark(reader) };
    default:
      throw new InvalidRecordError(`unknown record type ${type}`);
  }
}

function readHardState(reader: ByteReader): HardState {
  const currentTerm = reader.varint();
  const votedFor = reader.varint();
  const incarnation = reader.varint();
  const admissionTerm = incarnation === 0 ? 0 : reader.varint();
  const [index, term] = reader.remaining === 0 ? [0, 0] : [reader.varint(), reader.varint()];
  return {
    currentTerm,
    votedFor,
    ...(incarnation === 0 ? {} : { incarnation }),
    ...(admissionTerm === 0 ? {} : { admissionTerm }),
    ...(index === 0 ? {} : { requiredLogEnd: { index, term } }),
    ...(reader.remaining === 0 ? {} : { suspicion: readSuspicion(reader) }),
  };
}

function readSuspicion(reader: ByteReader): Suspicion {
  const kind = reader.varint();
  if (kind === SUSPICION_KIND.rolledBack) return { kind: "rolledBack" };
  if (kind === SUSPICION_KIND.forcedBootstrap) {
    return { kind: "forcedBootstrap", firstVoteTerm: reader.varint() };
  }
  throw new InvalidRecordError(`unknown suspicion kind ${kind}`);
}

function readMark(reader: ByteReader): Mark {
  return { commitIndex: reader.varint(), writtenMs: reader.varint() };
}
