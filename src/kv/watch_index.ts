/**
 * Finds the watchers of a key, so that a write costs nothing for the others. Single keys are found by their hashes,
 * and ranges in a tree.
 *
 * @module
 */
import { keyIn } from "./pair_records.ts";
import { RangeTree } from "./range_tree.ts";

/** A watcher that hears of changes to keys that it may watch. */
export interface Watcher {
  /** The change at this position may concern the watcher. It must check, because two keys can have the same hash. */
  touched(place: number): void;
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
  readonly ranges = new RangeTree<Watcher>();
  readonly #marks: KeyMarks;
  /** Most keys have one watcher. A set for it would double the memory that a watched key takes. */
  readonly #byHash = new Map<number, Watcher | Set<Watcher>>();

  /** @param marks the counts for all spaces */
  constructor(marks: KeyMarks) {
    this.#marks = marks;
  }

  get isEmpty(): boolean {
    return this.#byHash.size === 0 && this.ranges.isEmpty;
  }

  addKey(watcher: Watcher, hash: number): void {
    const known = this.#byHash.get(hash);
    if (known instanceof Set) known.add(watcher);
    else this.#byHash.set(hash, known === undefined ? watcher : new Set([known, watcher]));
    this.#marks.add(hash);
  }

  removeKey(watcher: Watcher, hash: number): void {
    const known = this.#byHash.get(hash);
    if (known instanceof Set) known.delete(watcher);
    if (known instanceof Set ? known.size === 0 : known === watcher) this.#byHash.delete(hash);
    this.#marks.remove(hash);
  }

  /** A key was written to. `pair` begins with the key, and `hash` is its hash. */
  touch(hash: number, pair: Uint8Array, place: number): void {
    if (this.#marks.has(hash)) tell(this.#byHash.get(hash), place);
    if (!this.ranges.isEmpty) this.ranges.forEachAt(keyIn(pair), (watcher) => watcher.touched(place));
  }

  /** Something happened to the whole space. */
  touchAll(place: number): void {
    for (const watchers of this.#byHash.values()) tell(watchers, place);
    this.ranges.forEach((watcher) => watcher.touched(place));
  }
}

function tell(watchers: Watcher | Set<Watcher> | undefined, place: number): void {
  if (!(watchers instanceof Set)) return watchers?.touched(place);
  for (const watcher of watchers) watcher.touched(place);
}
