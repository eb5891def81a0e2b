/**
 * Finds the watchers of a key, so that a write costs nothing for the others. Single keys are found by their hashes,
 * and ranges in a tree.
 *
 * @module
 */
import { removeWatcher, type Watcher, withWatcher } from "./watcher_set.ts";
import { keyIn } from "../engine/entry_records.ts";
import { type KeyRange, RangeTree } from "./range_tree.ts";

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
  readonly #ranges = new RangeTree<Watcher>();
  readonly #marks: KeyMarks;
  readonly #byHash = new Map<number, Watcher>();

  /** @param marks the counts for all spaces */
  constructor(marks: KeyMarks) {
    this.#marks = marks;
  }

  get isEmpty(): boolean {
    return this.#byHash.size === 0 && this.#ranges.isEmpty;
  }

  addKey(watcher: Watcher, hash: number): void {
    this.#byHash.set(hash, withWatcher(this.#byHash.get(hash), watcher));
    this.#marks.add(hash);
  }

  removeKey(watcher: Watcher, hash: number): void {
    if (!removeWatcher(this.#byHash.get(hash), watcher)) this.#byHash.delete(hash);
    this.#marks.remove(hash);
  }

  /** Equal ranges share a node. */
  addRange(watcher: Watcher, range: KeyRange): void {
    const known = this.#ranges.find(range);
    if (known === undefined) return void this.#ranges.add(range, watcher);
    const audience = withWatcher(known.value, watcher);
    if (audience === known.value) return;
    // With bounds of its own. Those of the first watcher would keep its whole request, also after it has gone.
    this.#ranges.remove(known);
    this.#ranges.add({ from: range.from.slice(), before: range.before.slice() }, audience);
  }

  removeRange(watcher: Watcher, range: KeyRange): void {
    const known = this.#ranges.find(range);
    if (known !== undefined && !removeWatcher(known.value, watcher)) this.#ranges.remove(known);
  }

  /** A key was written to. `pair` begins with the key, and `hash` is its hash. */
  touch(hash: number, pair: Uint8Array, place: number): void {
    if (this.#marks.has(hash)) this.#byHash.get(hash)?.touched(place);
    if (!this.#ranges.isEmpty) this.#ranges.forEachAt(keyIn(pair), (watcher) => watcher.touched(place));
  }

  /** Something happened to the whole space. */
  touchAll(place: number): void {
    for (const watcher of this.#byHash.values()) watcher.touched(place);
    this.#ranges.forEach((watcher) => watcher.touched(place));
  }
}
