/**
 * Answers questions about ranges. All ranges of a question show the same moment. Long answers are made as the reader
 * takes them.
 *
 * @module
 */
import {
  ByteArena,
  ByteWriter,
  MAX_VALUE_BYTES,
  PAIR,
  type Range,
  type Read,
  READ_ANSWER,
  SPACE_REPORT,
  STORED_PAIR,
} from "../../packraft/mod.ts";
import { MAX_SHORT_ANSWER_BYTES, PAUSE } from "../state_machine/mod.ts";
import type { Moment } from "./expiry/leases.ts";
import { ELAPSED, WALL_CLOCK } from "./expiry/key_expiry.ts";
import { keyLengthAt, startOfKey } from "./engine/entry_records.ts";
import type { PairStore, Part, SeenPair } from "./engine/entry_store.ts";
import { quickCount, slowCount, withPauses } from "./engine/live_entries.ts";
import type { KeyValueState } from "./state.ts";

/** About how many bytes of pairs one answer has. */
const ANSWER_BYTES = 64 * 1024;
/** Ranges with fewer pairs are read at once, if they fit into one answer. */
const READ_AT_ONCE = 1_024;
/** What an answer says of a pair besides its key and value takes at least so much. */
const LEAST_STAMP_BYTES = STORED_PAIR.minBytes - PAIR.minBytes;
/** The buffer for the pairs of an answer begins with this size. */
const FIRST_PAIRS_BYTES = 1_024;

/**
 * The answers to a question about ranges: their pairs, up to the given limits.
 *
 * @param stateNow called again when the first part of a long answer is taken, because a snapshot may have replaced the
 * state
 */
export function answersToRead(read: Read, stateNow: () => KeyValueState): Iterable<Uint8Array> {
  return readAtOnce(read, stateNow(), MAX_SHORT_ANSWER_BYTES) ?? readLater(read, stateNow);
}

/**
 * Reads a few pairs without a capture, which would cost more. Undefined if there are more pairs or more bytes, or if the
 * number of pairs to skip is unknown.
 */
function readAtOnce(
  { space, ranges }: Read,
  state: KeyValueState,
  maxBytes: number,
): Uint8Array[] | undefined {
  const pairs = state.spaces.get(space)?.pairs;
  if (pairs === undefined) return answersOfNone(ranges);
  const answers: Uint8Array[] = [];
  let left = READ_AT_ONCE;
  let leftBytes = maxBytes;
  for (const [number, range] of ranges.entries()) {
    const found = isForOneKey(range)
      ? findOne(pairs, range, state.now)
      : findSome(pairs, range, state, left, leftBytes);
    const answer = found && wholeAnswer(number, range, found, state.now, leftBytes);
    if (found === undefined || answer === undefined) return undefined;
    left -= found.pairs.length;
    leftBytes -= answer.length;
    answers.push(answer);
  }
  return answers;
}

/** The pairs of a range that are to be shown, and how many it has in all. */
interface Found {
  readonly pairs: readonly SeenPair[];
  readonly all: number;
}

function findOne(store: PairStore, { from, select }: Range, now: Moment): Found {
  const pair = store.seen(from, now);
  return pair === undefined ? { pairs: [], all: 0 } : { pairs: select === "count" ? [] : [pair], all: 1 };
}

/** Gives up early where it can tell that the answer would be too long. */
function findSome(
  store: PairStore,
  range: Range,
  state: KeyValueState,
  maxCount: number,
  maxBytes: number,
): Found | undefined {
  if (state.mayHavePast(store)) return undefined;
  const all = store.countIn(partOf(range));
  if (range.select === "count") return { pairs: [], all };
  const count = limited(range, all);
  if (count > maxCount) return undefined;
  const maxPairBytes = range.select === "pairs" ? maxBytes - count * LEAST_STAMP_BYTES : Infinity;
  const pairs = store.firstIn(partOf(range), count, maxPairBytes);
  return pairs && { pairs, all };
}

function limited({ limit }: Range, count: number): number {
  return limit === 0 ? count : Math.min(count, limit);
}

/** Whether the range can hold no key but its first. Such a key is looked up by its hash, which is much faster. */
function isForOneKey({ from, before }: Range): boolean {
  const { length } = from;
  if (length === 0 || before.length !== length + 1 || before[length] !== 0) return false;
  for (let i = 0; i < length; i++) if (from[i] !== before[i]) return false;
  return true;
}

/** Short answers are put together in one writer and copied: a buffer for each would cost more than all the rest. */
const shared = new ByteWriter(2_048);
const arena = new ByteArena();

/** The only answer for a range; undefined if it is longer than `maxBytes`. */
function wholeAnswer(
  number: number,
  range: Range,
  { pairs, all }: Found,
  now: Moment,
  maxBytes: number,
): Uint8Array | undefined {
  const isValueWanted = range.select === "pairs";
  shared.reset();
  shared.varint(number);
  shared.varint(pairs.length);
  for (const pair of pairs) {
    if (shared.length + (isValueWanted ? pair.bytes.length : 0) > maxBytes) return undefined;
    writePair(shared, pair, isValueWanted, now);
  }
  const count = limited(range, all);
  shared.varint(count);
  shared.u8(1); // isEnd
  shared.u8(all > count ? 1 : 0); // hasMore
  return shared.length > maxBytes ? undefined : arena.copy(shared.view());
}

/** The space is looked up only when the first answer is taken, because it may have been dropped by then. */
function* readLater(read: Read, stateNow: () => KeyValueState): Generator<Uint8Array> {
  const source = sourceOf(read, stateNow);
  if (Array.isArray(source)) return yield* source;
  const { pairs, now } = source;
  const { ranges } = read;
  const walks = ranges.map((range) => {
    const count = range.select === "count" ? quickCount(pairs, partOf(range), now) : undefined;
    return count ?? pairs.capture(partOf(range));
  });
  try {
    for (const [number, range] of ranges.entries()) {
      const walk = walks[number] ?? 0;
      if (typeof walk === "number") yield countAnswer(number, range, walk);
      else if (range.select === "count") {
        for (const count of slowCount(walk, now)) {
          yield count === undefined ? PAUSE : countAnswer(number, range, count);
        }
      } else for (const make of new RangeAnswers(number, range, now).of(walk)) yield make();
    }
  } finally {
    for (const walk of walks) if (typeof walk !== "number") walk.return(undefined);
  }
}

/**
 * The answers if they are short, else what they are read from. This is no part of the generator: its variables would
 * keep all spaces for a slow reader, after a snapshot has replaced them.
 */
function sourceOf(
  read: Read,
  stateNow: () => KeyValueState,
): Uint8Array[] | { pairs: PairStore; now: Moment } {
  const state = stateNow();
  const pairs = state.spaces.get(read.space)?.pairs;
  if (pairs === undefined) return answersOfNone(read.ranges);
  return readAtOnce(read, state, ANSWER_BYTES) ?? { pairs, now: state.now };
}

function partOf({ from, before, reverse }: Range): Part {
  return { from, before, isReverse: reverse };
}

/** The answers for a space that has no pairs. */
function answersOfNone(ranges: readonly Range[]): Uint8Array[] {
  return ranges.map((range, number) => countAnswer(number, range, 0));
}

/** The answer that gives the number of pairs in a range. */
function countAnswer(number: number, range: Range, all: number): Uint8Array {
  const count = limited(range, all);
  const writer = new ByteWriter(16);
  READ_ANSWER.write(writer, { range: number, pairs: [], count, isEnd: true, hasMore: all > count });
  return writer.finish();
}

/** Makes the answers for one range. */
class RangeAnswers {
  readonly #number: number;
  readonly #range: Range;
  readonly #now: Moment;
  #pairs = new ByteWriter(FIRST_PAIRS_BYTES);
  /** The number of pairs in the writer, and in the range so far. */
  #written = 0;
  #count = 0;

  constructor(number: number, range: Range, now: Moment) {
    this.#number = number;
    this.#range = range;
    this.#now = now;
  }

  /** Yields what makes the next answer, not the answer: the caller's loop would keep that (`response_pages.ts`). */
  *of(walk: Iterable<SeenPair>): Generator<() => Uint8Array> {
    const { limit, select } = this.#range;
    const finishPart = () => this.#finish(false, false);
    let hasMore = false;
    for (const pair of withPauses(walk, this.#now)) {
      if (pair === undefined) {
        if (this.#written > 0) yield finishPart;
        yield () => PAUSE;
        continue;
      }
      hasMore = limit > 0 && this.#count === limit;
      if (hasMore) break;
      this.#count++;
      if (!this.#hasRoomFor(pair)) {
        yield finishPart;
        this.#pairs = new ByteWriter(ANSWER_BYTES + FIRST_PAIRS_BYTES); // so that it need not grow by steps
      }
      this.#written++;
      writePair(this.#pairs, pair, select === "pairs", this.#now);
    }
    yield () => this.#finish(true, hasMore);
  }

  /** Behind other pairs, the longest value would make an answer longer than the wire takes. */
  #hasRoomFor({ bytes }: SeenPair): boolean {
    const { length } = this.#pairs;
    const isTooLong = this.#range.select === "pairs" && length + bytes.length > MAX_VALUE_BYTES;
    return length === 0 || (length <= ANSWER_BYTES && !isTooLong);
  }

  /** Completes a READ_ANSWER of packraft whose pairs are already written. */
  #finish(isEnd: boolean, hasMore: boolean): Uint8Array {
    const writer = new ByteWriter(this.#pairs.length + 32);
    writer.varint(this.#number);
    writer.varint(this.#written);
    writer.raw(this.#pairs.view());
    writer.varint(this.#count);
    writer.u8(isEnd ? 1 : 0);
    writer.u8(hasMore ? 1 : 0);
    // A writer that has grown would stay as large while a slow reader takes its time.
    if (this.#pairs.capacity > FIRST_PAIRS_BYTES) this.#pairs = new ByteWriter(FIRST_PAIRS_BYTES);
    else this.#pairs.reset();
    this.#written = 0;
    return writer.finish();
  }
}

/** Writes a STORED_PAIR of packraft. The store has its first two fields in this form. */
function writePair(
  writer: ByteWriter,
  { bytes, version, encoding, end }: SeenPair,
  isValueWanted: boolean,
  { elapsedMs }: Moment,
): void {
  if (isValueWanted) writer.raw(bytes);
  else {
    const keyLength = keyLengthAt(bytes, 0);
    writer.raw(bytes.subarray(0, startOfKey(keyLength) + keyLength));
    writer.varint(0);
  }
  writer.u8(encoding);
  writer.varint(version);
  writer.varint(end?.kind === WALL_CLOCK ? end.atMs : 0);
  writer.varint(end?.kind === ELAPSED ? Math.max(1, end.atMs - elapsedMs) : 0);
  writer.varint(end?.lease?.id ?? 0);
}

/** The answers that list the spaces and their sizes. There may be a thousand, so they are made when the node has time. */
export function* answersToSpaces(stateNow: () => KeyValueState): Generator<Uint8Array> {
  yield* stateNow().spaces.inUse().map(({ name, pairs }) => {
    const writer = new ByteWriter(64);
    SPACE_REPORT.write(writer, { space: name, pairCount: pairs.size, sizeBytes: pairs.contentBytes });
    return writer.finish();
  });
}
