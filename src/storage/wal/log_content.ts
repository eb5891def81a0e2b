/**
 * What the records of a log add up to, and the rules that each of them must keep. A record that is valid and breaks
 * one was written by a bug or is not where it belongs: that is damage, and never cut.
 *
 * @module
 */
import { ByteReader, ENTRY, type Entry, PackraftError } from "../../../packraft/mod.ts";
import { type Doubt, type HardState, lastIndexAfter, lastIndexOf, type LogPosition } from "../../raft/mod.ts";
import { DOUBT_KIND, type Mark, RECORD_TYPE } from "./log_format.ts";

/** A record as a reader may want to see it. */
export type RecordContent =
  | { readonly type: "hardState"; readonly hardState: HardState }
  | { readonly type: "entry"; readonly entry: Entry }
  | { readonly type: "mark"; readonly mark: Mark }
  | { readonly type: "sealed"; readonly lastIndex: number; readonly mark: Mark };

/** Why a record cannot be taken. */
class Contradiction extends Error {}

export class LogContent {
  hardState: HardState = { currentTerm: 0, votedFor: 0 };
  /** Whether there was any record of it. */
  hasHardState = false;
  /** What the last mark says. */
  mark: Mark = { commitIndex: 0, writtenMs: 0 };
  /** The CRC of the record that precedes the last mark (`LogTails`). */
  tail: number | undefined;
  /** Whether the last record says that the node stopped in good order. */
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

  /** The term of the entry at `index`, if that is known. */
  termAt(index: number): number | undefined {
    if (index === this.base.index) return this.base.term;
    return index > this.lastIndex ? undefined : this.entries[this.#placeOf(index)]?.term;
  }

  /** Takes in a record; returns why it cannot be, or undefined. */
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
      if (error instanceof Contradiction || error instanceof PackraftError) return error.message;
      throw error;
    }
  }

  #handleMark(mark: Mark): string | undefined {
    if (mark.commitIndex > this.lastIndex) {
      return `entry ${mark.commitIndex} committed, but the log ends at ${this.lastIndex}`;
    }
    this.mark = { ...mark, commitIndex: Math.max(this.mark.commitIndex, mark.commitIndex) };
  }

  #handleHardState(state: HardState): string | undefined {
    if (state.currentTerm < this.hardState.currentTerm) {
      return `term ${state.currentTerm} after term ${this.hardState.currentTerm}`;
    }
    this.hardState = state;
    this.hasHardState = true;
  }

  #handleEntry(entry: Entry): string | undefined {
    const { base, lastIndex } = this;
    if (entry.index < 1 || entry.index > lastIndex + 1) {
      return `entry ${entry.index} where ${lastIndex + 1} was next`;
    }
    if (entry.index <= base.index) {
      // It replaces entries of a segment that is gone, because a snapshot stands for them. What stood before it is
      // not known, so the log goes on from it.
      this.base = { index: lastIndexOf(entry), term: entry.term };
      this.entries = [];
      return;
    }
    const previousTerm = this.termAt(entry.index - 1) ?? 0;
    if (entry.term < previousTerm) {
      return `entry ${entry.index} of term ${entry.term} after one of term ${previousTerm}`;
    }
    if (entry.index <= lastIndex) {
      const place = this.#placeOf(entry.index);
      const replaced = this.entries[place];
      if (replaced?.index !== entry.index) {
        return `entry ${entry.index} in the middle of the batch that begins with entry ${replaced?.index}`;
      }
      this.entries.length = place;
    }
    this.entries.push(entry);
  }

  /** Where the entry is that has `index`, or -1. It is near the end: few entries are replaced, and those are the newest. */
  #placeOf(index: number): number {
    let place = this.entries.length - 1;
    while (place >= 0 && (this.entries[place]?.index ?? 0) > index) place--;
    return place;
  }
}

/** What a record's body says. @throws Error with one line for a body that no writer writes */
export function decodeRecord(type: number, body: Uint8Array): RecordContent {
  const reader = new ByteReader(body);
  const content = readContent(type, reader);
  if (reader.remaining > 0) throw new Contradiction(`${reader.remaining} B after the record's content`);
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
      throw new Contradiction(`record type ${type} is not known`);
  }
}

function readHardState(reader: ByteReader): HardState {
  const [currentTerm, votedFor, life] = [reader.varint(), reader.varint(), reader.varint()];
  const [index, term] = reader.remaining === 0 ? [0, 0] : [reader.varint(), reader.varint()];
  return {
    currentTerm,
    votedFor,
    ...(life === 0 ? {} : { life }),
    ...(index === 0 ? {} : { owedEnd: { index, term } }),
    ...(reader.remaining === 0 ? {} : { doubt: readDoubt(reader) }),
  };
}

function readDoubt(reader: ByteReader): Doubt {
  const kind = reader.varint();
  if (kind === DOUBT_KIND.putBack) return { kind: "putBack" };
  if (kind === DOUBT_KIND.vouchedFor) return { kind: "vouchedFor", firstVoteTerm: reader.varint() };
  throw new Contradiction(`a doubt of the unknown kind ${kind}`);
}

function readMark(reader: ByteReader): Mark {
  return { commitIndex: reader.varint(), writtenMs: reader.varint() };
}
