/**
 * The order of the keys: a B+ tree of two levels. A leaf is an array of record numbers in the order of their keys, and
 * all leaves stand in one list. Only keys that are added or removed are searched for here.
 *
 * A capture takes the list of leaves, and each leaf is copied before its next change. Captures have no other effect
 * here.
 *
 * @module
 */
import type { PairRecords } from "./entry_records.ts";

export const LEAF_RECORDS = 512;
/** Two neighbouring leaves with fewer records together become one. */
const MERGED_RECORDS = 256;

interface Leaf {
  /**
   * The keys of earlier leaves come before this, and no key of this leaf does, unless it is the first leaf. A copy: the
   * way to the key of a record leads through three places in memory, and among a million none is in a cache.
   */
  readonly bound: Uint8Array;
  records: Uint32Array;
  count: number;
  /** How many captures had been made when `records` was created. */
  epoch: number;
}

/** A piece of the order: record numbers in the order of their keys. */
export type RecordRun = Pick<Leaf, "records" | "count">;

/** A part of the order. It begins at a position in one run, and ends before a position in another. */
export interface Span {
  readonly firstRun: number;
  readonly firstPlace: number;
  readonly lastRun: number;
  readonly lastPlace: number;
}

/** A part of a run: from `start` on, and before `end`. */
interface RunPart {
  readonly records: Uint32Array;
  readonly start: number;
  readonly end: number;
}

/** The parts of these runs within a span; in reverse order if asked for. */
export function* runsIn(runs: readonly RecordRun[], span: Span, isReverse = false): Generator<RunPart> {
  const { firstRun, firstPlace, lastRun, lastPlace } = span;
  const runCount = Math.min(lastRun, runs.length - 1) - firstRun + 1;
  for (let i = 0; i < runCount; i++) {
    const number = isReverse ? firstRun + runCount - 1 - i : firstRun + i;
    const { records, count } = runs[number] ?? NO_RUN;
    const start = number === firstRun ? firstPlace : 0;
    const end = number === lastRun ? lastPlace : count;
    yield { records, start, end };
  }
}

const NO_RUN: RecordRun = { records: new Uint32Array(), count: 0 };

export class KeyOrder {
  readonly #records: PairRecords;
  #leaves: Leaf[] = [];
  #epoch = 0;
  /** The last capture, until the next change. A copy for each of 5,000 ranges that were read took 480 MB. */
  #captured: readonly RecordRun[] | undefined;

  constructor(records: PairRecords) {
    this.#records = records;
  }

  get heldBytes(): number {
    return this.#leaves.length * LEAF_RECORDS * 4;
  }

  /** All present records. Later changes do not affect the result. */
  capture(): readonly RecordRun[] {
    this.#epoch++;
    return this.#captured ??= this.#leaves.map(({ records, count }) => ({ records, count }));
  }

  /** The first records of a span, or the last in reverse order: at most `limit`. */
  firstIn(span: Span, limit: number, isReverse = false): number[] {
    const found: number[] = [];
    for (const { records, start, end } of runsIn(this.#leaves, span, isReverse)) {
      const count = Math.min(end - start, limit - found.length);
      for (let i = 0; i < count; i++) found.push(records[isReverse ? end - 1 - i : start + i] ?? 0);
      if (found.length === limit) break;
    }
    return found;
  }

  /**
   * The span of the keys from `from` on and before `before`; an empty bound is none. Valid until a key is added or
   * removed.
   */
  spanOf(from: Uint8Array, before: Uint8Array): Span {
    const firstRun = this.#leafOf(from, 0, from.length);
    const firstPlace = this.#placeAt(firstRun, from);
    if (before.length === 0) return { firstRun, firstPlace, lastRun: this.#leaves.length, lastPlace: 0 };
    const lastRun = this.#leafOf(before, 0, before.length);
    return { firstRun, firstPlace, lastRun, lastPlace: this.#placeAt(lastRun, before) };
  }

  countIn({ firstRun, firstPlace, lastRun, lastPlace }: Span): number {
    if (lastRun < firstRun) return 0;
    let count = lastPlace - firstPlace;
    for (let number = firstRun; number < lastRun; number++) count += this.#leaves[number]?.count ?? 0;
    return Math.max(0, count);
  }

  #placeAt(number: number, key: Uint8Array): number {
    const leaf = this.#leaves[number];
    return leaf === undefined ? 0 : this.#placeIn(leaf, key, 0, key.length);
  }

  /** Adds a record whose key comes after all others. */
  append(record: number): void {
    const last = this.#leaves.at(-1);
    const leaf = last !== undefined && last.count < LEAF_RECORDS
      ? last
      : this.#addLeaf(this.#leaves.length, record);
    this.#own(leaf)[leaf.count++] = record;
  }

  /** Adds a record with this key. */
  add(record: number, bytes: Uint8Array, start: number, length: number): void {
    const number = this.#leafOf(bytes, start, length);
    let leaf = this.#leaves[number];
    if (leaf === undefined) return this.append(record);
    let place = this.#placeIn(leaf, bytes, start, length);
    if (leaf.count === LEAF_RECORDS) {
      // When keys arrive in order, a full leaf stays full and a new one begins. If it were cut in half, both halves
      // would stay half empty.
      if (number === this.#leaves.length - 1 && place === leaf.count) return this.append(record);
      const next = this.#split(number, leaf, LEAF_RECORDS / 2);
      if (place > leaf.count) {
        place -= leaf.count;
        leaf = next;
      }
    }
    const records = this.#own(leaf);
    records.copyWithin(place + 1, place, leaf.count);
    records[place] = record;
    leaf.count++;
  }

  /** Removes the record with this key. */
  remove(record: number, bytes: Uint8Array, start: number, length: number): void {
    const number = this.#leafOf(bytes, start, length);
    const leaf = this.#leaves[number];
    if (leaf === undefined) return;
    const place = this.#placeIn(leaf, bytes, start, length);
    if (leaf.records[place] !== record) throw new RangeError(`record ${record} is not where its key is`);
    this.#own(leaf).copyWithin(place, place + 1, leaf.count);
    leaf.count--;
    if (leaf.count === 0) this.#leaves.splice(number, 1);
    else if (leaf.count < MERGED_RECORDS / 2) this.#merge(number) || this.#merge(number - 1);
  }

  /** Joins a leaf with the next one, if both are small. */
  #merge(number: number): boolean {
    const leaf = this.#leaves[number];
    const next = this.#leaves[number + 1];
    if (leaf === undefined || next === undefined || leaf.count + next.count > MERGED_RECORDS) return false;
    this.#own(leaf).set(next.records.subarray(0, next.count), leaf.count);
    leaf.count += next.count;
    this.#leaves.splice(number + 1, 1);
    return true;
  }

  /** Moves the records of a leaf from position `count` on to a new leaf after it. */
  #split(number: number, leaf: Leaf, count: number): Leaf {
    const next = this.#addLeaf(number + 1, leaf.records[count] ?? 0);
    next.records.set(leaf.records.subarray(count, leaf.count));
    next.count = leaf.count - count;
    leaf.count = count;
    return next;
  }

  /** Adds an empty leaf that is to begin with the record `first`. */
  #addLeaf(number: number, first: number): Leaf {
    const bound = this.#records.keyOf(first).slice();
    const leaf = { bound, records: new Uint32Array(LEAF_RECORDS), count: 0, epoch: this.#epoch };
    if (number === this.#leaves.length) this.#leaves.push(leaf);
    else this.#leaves.splice(number, 0, leaf);
    return leaf;
  }

  /** The array of a leaf for a change. It is copied first if a capture may see it. */
  #own(leaf: Leaf): Uint32Array {
    this.#captured = undefined;
    if (leaf.epoch !== this.#epoch) {
      leaf.records = leaf.records.slice();
      leaf.epoch = this.#epoch;
    }
    return leaf.records;
  }

  /** The number of the last leaf that begins at or before a key; 0 if there is none. */
  #leafOf(bytes: Uint8Array, start: number, length: number): number {
    let low = 0;
    let high = this.#leaves.length;
    while (high - low > 1) {
      const middle = (low + high) >>> 1;
      const bound = this.#leaves[middle]?.bound;
      if (bound !== undefined && isUpTo(bound, bytes, start, length)) low = middle;
      else high = middle;
    }
    return low;
  }

  /** The position of the first record in a leaf whose key is not before the given one. */
  #placeIn({ records, count }: Leaf, bytes: Uint8Array, start: number, length: number): number {
    let low = 0;
    let high = count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#records.compareKey(records[middle] ?? 0, bytes, start, length) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** Whether `bound` is the key that `bytes` have at `start`, or comes before it. */
function isUpTo(bound: Uint8Array, bytes: Uint8Array, start: number, length: number): boolean {
  for (let i = 0; i < bound.length && i < length; i++) {
    const difference = (bound[i] ?? 0) - (bytes[start + i] ?? 0);
    if (difference !== 0) return difference < 0;
  }
  return bound.length <= length;
}
