/**
 * Finds the watchers of a key, so that a write costs nothing for the others. Single keys are found by their hashes.
 * Ranges cut the order of the keys into segments, and each segment knows its watchers.
 *
 * @module
 */
import { compareBytes } from "../../packraft/byte_order.ts";
import { keyIn } from "./pair_records.ts";

/** A watcher that hears of changes to keys that it may watch. */
export interface Watcher {
  /** The change at this position may concern the watcher. It must check, because two keys can have the same hash. */
  touched(place: number): void;
}

/** A segment of the key order, and the watchers of all of it. */
interface Segment {
  readonly from: Uint8Array;
  readonly watchers: Set<Watcher>;
}

export interface WatchedRange {
  readonly from: Uint8Array;
  readonly before: Uint8Array;
}

/** How many bits of a hash are compared before any lookup. For most writes this is enough. */
const MARK_BITS = 16;
const FULL = 0xffff;

/** Counts the watched keys for each value of the lowest bits of their hashes. */
export class KeyMarks {
  readonly #counts = new Uint16Array(1 << MARK_BITS);

  add(hash: number): void {
    const at = hash & ((1 << MARK_BITS) - 1);
    const count = this.#counts[at] ?? 0;
    // A full counter stays full. It may then report a key that nobody watches, but never misses one.
    if (count < FULL) this.#counts[at] = count + 1;
  }

  remove(hash: number): void {
    const at = hash & ((1 << MARK_BITS) - 1);
    const count = this.#counts[at] ?? 0;
    if (count < FULL) this.#counts[at] = count - 1;
  }

  has(hash: number): boolean {
    return this.#counts[hash & ((1 << MARK_BITS) - 1)] !== 0;
  }
}

export class WatchIndex {
  readonly #marks: KeyMarks;
  readonly #byHash = new Map<number, Set<Watcher>>();
  /** The segments in their order, from the first key to the last. */
  readonly #segments: Segment[] = [{ from: new Uint8Array(), watchers: new Set() }];
  #keyCount = 0;
  #rangeCount = 0;

  /** @param marks the counts for all spaces */
  constructor(marks: KeyMarks) {
    this.#marks = marks;
  }

  get isEmpty(): boolean {
    return this.#keyCount + this.#rangeCount === 0;
  }

  addKey(watcher: Watcher, hash: number): void {
    const watchers = this.#byHash.get(hash);
    if (watchers === undefined) this.#byHash.set(hash, new Set([watcher]));
    else watchers.add(watcher);
    this.#marks.add(hash);
    this.#keyCount++;
  }

  removeKey(watcher: Watcher, hash: number): void {
    const watchers = this.#byHash.get(hash);
    watchers?.delete(watcher);
    if (watchers?.size === 0) this.#byHash.delete(hash);
    this.#marks.remove(hash);
    this.#keyCount--;
  }

  addRange(watcher: Watcher, { from, before }: WatchedRange): void {
    const first = this.#cut(from);
    const last = before.length === 0 ? this.#segments.length : this.#cut(before);
    for (let i = first; i < last; i++) this.#segments[i]?.watchers.add(watcher);
    this.#rangeCount++;
  }

  removeRange(watcher: Watcher, { from, before }: WatchedRange): void {
    const first = this.#cut(from);
    const last = before.length === 0 ? this.#segments.length : this.#cut(before);
    for (let i = first; i < last; i++) this.#segments[i]?.watchers.delete(watcher);
    this.#join(last);
    this.#join(first);
    this.#rangeCount--;
  }

  /** A key was written to. `pair` begins with the key, and `hash` is its hash. */
  touch(hash: number, pair: Uint8Array, place: number): void {
    if (this.#keyCount > 0 && this.#marks.has(hash)) tell(this.#byHash.get(hash), place);
    if (this.#rangeCount > 0) tell(this.#segments[this.#segmentOf(keyIn(pair))]?.watchers, place);
  }

  /** Something happened to the whole space. */
  touchAll(place: number): void {
    const sets = [...this.#byHash.values(), ...this.#segments.map(({ watchers }) => watchers)];
    for (const watcher of new Set(sets.flatMap((watchers) => [...watchers]))) watcher.touched(place);
  }

  /** Makes a segment begin at this key, if none does. Returns its number. */
  #cut(key: Uint8Array): number {
    const number = this.#segmentOf(key);
    const segment = this.#segments[number];
    if (segment === undefined || compareBytes(segment.from, key) === 0) return number;
    this.#segments.splice(number + 1, 0, { from: key, watchers: new Set(segment.watchers) });
    return number + 1;
  }

  /** Joins a segment with the one before if both have the same watchers. */
  #join(number: number): void {
    const before = this.#segments[number - 1]?.watchers;
    const watchers = this.#segments[number]?.watchers;
    if (before === undefined || watchers === undefined || before.size !== watchers.size) return;
    for (const watcher of watchers) if (!before.has(watcher)) return;
    this.#segments.splice(number, 1);
  }

  #segmentOf(key: Uint8Array): number {
    let low = 0;
    let high = this.#segments.length;
    while (high - low > 1) {
      const middle = (low + high) >>> 1;
      const from = this.#segments[middle]?.from;
      if (from !== undefined && compareBytes(from, key) <= 0) low = middle;
      else high = middle;
    }
    return low;
  }
}

function tell(watchers: ReadonlySet<Watcher> | undefined, place: number): void {
  if (watchers === undefined) return;
  for (const watcher of watchers) watcher.touched(place);
}
