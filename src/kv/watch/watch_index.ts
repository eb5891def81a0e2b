/**
 * Finds the watchers of a key, so that unrelated watchers add no cost to a write. Single keys are indexed by
 * hash and ranges by an interval tree.
 *
 * @module
 */
import type { KeyRange } from "../../../packraft/mod.ts";
import { removeWatcher, type Watcher, withWatcher } from "./watcher_set.ts";
import { entryKey } from "../engine/entry_records.ts";
import { RangeTree } from "./range_tree.ts";

const FILTER_BITS = 16;
const FULL = 0xffff;

/** A counting filter over the low bits of watched keys' hashes. It lets most writes skip the map lookup. */
export class KeyFilter {
  readonly #counts = new Uint16Array(1 << FILTER_BITS);

  add(hash: number): void {
    const at = hash & ((1 << FILTER_BITS) - 1);
    const count = this.#counts[at] ?? 0;
    // A counter that reaches FULL stays there, which can cause false positives but never false negatives.
    if (count < FULL) this.#counts[at] = count + 1;
  }

  remove(hash: number): void {
    const at = hash & ((1 << FILTER_BITS) - 1);
    const count = this.#counts[at] ?? 0;
    if (count < FULL) this.#counts[at] = count - 1;
  }

  has(hash: number): boolean {
    return this.#counts[hash & ((1 << FILTER_BITS) - 1)] !== 0;
  }
}

export class WatchIndex {
  readonly #ranges = new RangeTree<Watcher>();
  readonly #filter: KeyFilter;
  readonly #byHash = new Map<number, Watcher>();

  /** @param filter shared by all databases */
  constructor(filter: KeyFilter) {
    this.#filter = filter;
  }

  get isEmpty(): boolean {
    return this.#byHash.size === 0 && this.#ranges.isEmpty;
  }

  addKey(watcher: Watcher, hash: number): void {
    this.#byHash.set(hash, withWatcher(this.#byHash.get(hash), watcher));
    this.#filter.add(hash);
  }

  removeKey(watcher: Watcher, hash: number): void {
    if (!removeWatcher(this.#byHash.get(hash), watcher)) this.#byHash.delete(hash);
    this.#filter.remove(hash);
  }

  /** Adds a watcher of a range. Equal ranges share a node of the interval tree. */
  addRange(watcher: Watcher, range: KeyRange): void {
    const known = this.#ranges.find(range);
    if (known === undefined) return void this.#ranges.add(range, watcher);
    const watcherSet = withWatcher(known.value, watcher);
    if (watcherSet === known.value) return;
    // The range is now shared, so store it again with copied bounds. The original bounds are views into the
    // first watcher's request, and would keep all of it in memory after that watcher closes.
    this.#ranges.remove(known);
    this.#ranges.add({ from: range.from.slice(), before: range.before.slice() }, watcherSet);
  }

  removeRange(watcher: Watcher, range: KeyRange): void {
    const known = this.#ranges.find(range);
    if (known !== undefined && !removeWatcher(known.value, watcher)) this.#ranges.remove(known);
  }

  /** Notifies the watchers of a changed key. `entry` starts with the length-prefixed key. */
  notify(hash: number, entry: Uint8Array, position: number): void {
    if (this.#filter.has(hash)) this.#byHash.get(hash)?.onChange(position);
    if (!this.#ranges.isEmpty) {
      this.#ranges.forEachAt(entryKey(entry), (watcher) => watcher.onChange(position));
    }
  }

  /** Notifies all watchers of a change to the whole database. */
  notifyAll(position: number): void {
    for (const watcher of this.#byHash.values()) watcher.onChange(position);
    this.#ranges.forEach((watcher) => watcher.onChange(position));
  }
}
