/**
 * Replays records into the log's state and checks their invariants. A violation with a valid checksum
 * indicates a bug or a misplaced record, so it is reported as damage and never truncated.
 *
 * @module
 */
import { ByteReader, ENTRY, type Entry, PackraftError } from "../../../packraft/mod.ts";
import {
  type HardState,
  lastIndexAfter,
  lastIndexOf,
  type LogPosition,
  type Suspicion,
} from "../../raft/mod.ts";
import { type Mark, RECORD_TYPE, SUSPICION_KIND } from "./log_format.ts";

/** A decoded record. */
export type RecordContent =
  | { readonly type: "hardState"; readonly hardState: HardState }
  | { readonly type: "entry"; readonly entry: Entry }
  | { readonly type: "mark"; readonly mark: Mark }
  | { readonly type: "sealed"; readonly lastIndex: number; readonly mark: Mark };

class InvalidRecordError extends Error {}

export class LogContent {
  hardState: HardState = { currentTerm: 0, votedFor: 0 };
  hasHardState = false;
  /** The last mark. */
  mark: Mark = { commitIndex: 0, writtenMs: 0 };
  /** The CRC of the record that precedes the last mark (`LogTails`). */
  tail: number | undefined;
  /** Whether the last record is a seal, which indicates a clean shutdown. */
  isSealed = false;
  base: LogPosition;
  entries: Entry[] = [];

  constructor(base: LogPosition) {
    this.base = base;
  }

  get lastIndex(): number {
    return lastIndexAfter(this.base, this.entries);
  }

  get lastTerm(): number {
    return this.entries.at(-1)?.term ?? this.base.term;
  }

  termAt(index: number): number | undefined {
    if (index === this.base.index) return this.base.term;
    return index > this.lastIndex ? undefined : this.entries[this.#findPosition(index)]?.term;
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
  }

  #handleHardState(state: HardState): string | undefined {
    if (state.currentTerm < this.hardState.currentTerm) {
      return `term decreased from ${this.hardState.currentTerm} to ${state.currentTerm}`;
    }
    this.hardState = state;
    this.hasHardState = true;
  }

  #handleEntry(entry: Entry): string | undefined {
    const { base, lastIndex } = this;
    if (entry.index < 1 || entry.index > lastIndex + 1) {
      return `gap in the log: expected entry ${lastIndex + 1}, got ${entry.index}`;
    }
    if (entry.index <= base.index) {
      // This overwrites entries in a compacted segment. Its predecessor is unknown, so it becomes the new
      // base.
      this.base = { index: lastIndexOf(entry), term: entry.term };
      this.entries = [];
      return;
    }
    const previousTerm = this.termAt(entry.index - 1) ?? 0;
    if (entry.term < previousTerm) {
      return `term decreased from ${previousTerm} to ${entry.term} at entry ${entry.index}`;
    }
    if (entry.index <= lastIndex) {
      const position = this.#findPosition(entry.index);
      const replaced = this.entries[position];
      if (replaced?.index !== entry.index) {
        return `entry ${entry.index} splits the batch that starts at entry ${replaced?.index}`;
      }
      this.entries.length = position;
    }
    this.entries.push(entry);
  }

  /**
   * The array position of the entry that contains `index`, or -1. Scans backward, as only recent entries are
   * overwritten.
   */
  #findPosition(index: number): number {
    let position = this.entries.length - 1;
    while (position >= 0 && (this.entries[position]?.index ?? 0) > index) position--;
    return position;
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
  const [currentTerm, votedFor, incarnation] = [reader.varint(), reader.varint(), reader.varint()];
  const [index, term] = reader.remaining === 0 ? [0, 0] : [reader.varint(), reader.varint()];
  return {
    currentTerm,
    votedFor,
    ...(incarnation === 0 ? {} : { incarnation }),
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
