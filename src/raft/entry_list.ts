/**
 * Entries in a row. Nobody asks for most of them any more: they stay in the log for followers that are behind, until a
 * snapshot stands for them. So the oldest can be *unloaded*. Such an entry keeps only the three numbers that Raft
 * decides by: its index, its term and its size. The rest is on the disk.
 *
 * @module
 */
import type { Entry } from "./types.ts";

/** About how much memory a loaded entry takes besides its data. */
export const ENTRY_OVERHEAD_BYTES = 128;

export class EntryList {
  #indexes: number[] = [];
  #terms: number[] = [];
  #dataBytes: number[] = [];
  /** Undefined at the first `#unloadedCount` places. */
  #entries: (Entry | undefined)[] = [];
  #unloadedCount = 0;
  #loadedBytes = 0;

  constructor(entries: Iterable<Entry>) {
    for (const entry of entries) this.push(entry);
  }

  get length(): number {
    return this.#indexes.length;
  }

  /** How many of the first entries are unloaded. */
  get unloadedCount(): number {
    return this.#unloadedCount;
  }

  /** About how much memory the others take. */
  get loadedBytes(): number {
    return this.#loadedBytes;
  }

  push(entry: Entry): void {
    this.#indexes.push(entry.index);
    this.#terms.push(entry.term);
    this.#dataBytes.push(entry.data.length);
    this.#entries.push(entry);
    this.#loadedBytes += entry.data.length + ENTRY_OVERHEAD_BYTES;
  }

  /** The entry at `place`, from 0; undefined outside, and where it is unloaded. */
  at(place: number): Entry | undefined {
    return this.#entries[place];
  }

  /** The index with which the entry at `place` begins; undefined outside. */
  indexAt(place: number): number | undefined {
    return this.#indexes[place];
  }

  termAt(place: number): number | undefined {
    return this.#terms[place];
  }

  /** How many bytes of data the entry at `place` has: 0 outside. */
  dataBytesAt(place: number): number {
    return this.#dataBytes[place] ?? 0;
  }

  /** The place of the entry that has `index`. There must be one. */
  placeOf(index: number): number {
    const indexes = this.#indexes;
    // Nearly always it is one of the last. So the search begins there, and goes back in ever longer steps.
    let high = indexes.length - 1;
    let low = high;
    for (let step = 1; low > 0 && (indexes[low] ?? 0) > index; step *= 2) {
      high = low - 1;
      low = Math.max(0, low - step);
    }
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if ((indexes[middle] ?? Infinity) <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /** Those from place `start` to before `end`: as many of them as are loaded. */
  slice(start: number, end: number): Entry[] {
    return this.#entries.slice(Math.max(start, this.#unloadedCount), end) as Entry[];
  }

  /** Unloads the oldest entry that is loaded. There must be one. */
  unloadOldest(): void {
    this.#letGo(this.#unloadedCount++);
  }

  /** Removes all but the first `count`. */
  truncate(count: number): void {
    if (count >= this.length) return;
    this.#unloadedCount = Math.min(this.#unloadedCount, count);
    for (let place = count; place < this.length; place++) this.#letGo(place);
    for (const row of [this.#indexes, this.#terms, this.#dataBytes, this.#entries]) row.length = count;
  }

  /** Removes the first `count`. */
  dropFirst(count: number): void {
    while (this.#unloadedCount < count) this.unloadOldest();
    this.#unloadedCount -= count;
    // New arrays: the old ones would keep their memory if only their front were cut off.
    this.#indexes = this.#indexes.slice(count);
    this.#terms = this.#terms.slice(count);
    this.#dataBytes = this.#dataBytes.slice(count);
    this.#entries = this.#entries.slice(count);
  }

  #letGo(place: number): void {
    if (this.#entries[place] === undefined) return;
    this.#entries[place] = undefined;
    this.#loadedBytes -= this.dataBytesAt(place) + ENTRY_OVERHEAD_BYTES;
  }
}
