/**
 * Entries in a row. Nobody asks for most of them any more: they stay in the log for followers that are behind, until a
 * snapshot stands for them. So the oldest can be *unloaded*. Such an entry keeps only the three numbers that Raft
 * decides by: its index, its term and its size. The rest is on the disk.
 *
 * @module
 */
import type { Entry } from "../types.ts";

const CHUNK_BITS = 12;
const CHUNK_MASK = (1 << CHUNK_BITS) - 1;

/** About how much memory a loaded entry takes besides its data. */
export const ENTRY_OVERHEAD_BYTES = 128;

export class EntryList {
  readonly #indexes = new ChunkedList<number>();
  readonly #terms = new ChunkedList<number>();
  readonly #dataBytes = new ChunkedList<number>();
  /** Undefined at the first `#unloadedCount` places. */
  readonly #entries = new ChunkedList<Entry | undefined>();
  readonly #rows = [this.#indexes, this.#terms, this.#dataBytes, this.#entries];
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
    return this.#entries.at(place);
  }

  /** The index with which the entry at `place` begins; undefined outside. */
  indexAt(place: number): number | undefined {
    return this.#indexes.at(place);
  }

  termAt(place: number): number | undefined {
    return this.#terms.at(place);
  }

  /** How many bytes of data the entry at `place` has: 0 outside. */
  dataBytesAt(place: number): number {
    return this.#dataBytes.at(place) ?? 0;
  }

  /** The place of the entry that has `index`. There must be one. */
  placeOf(index: number): number {
    const indexes = this.#indexes;
    // Nearly always it is one of the last. So the search begins there, and goes back in ever longer steps.
    let high = indexes.length - 1;
    let low = high;
    for (let step = 1; low > 0 && (indexes.at(low) ?? 0) > index; step *= 2) {
      high = low - 1;
      low = Math.max(0, low - step);
    }
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if ((indexes.at(middle) ?? Infinity) <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /** How many entries have a term up to `term`. Terms never fall along a log. */
  countUpToTerm(term: number): number {
    let [low, high] = [0, this.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#terms.at(middle) ?? Infinity) <= term) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Those from place `start` to before `end`: as many of them as are loaded. */
  slice(start: number, end: number): Entry[] {
    const entries: Entry[] = [];
    for (let place = Math.max(start, this.#unloadedCount); place < Math.min(end, this.length); place++) {
      entries.push(this.#entries.at(place) as Entry);
    }
    return entries;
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
    for (const row of this.#rows) row.truncate(count);
  }

  /** Removes the first `count`. */
  dropFirst(count: number): void {
    while (this.#unloadedCount < count) this.unloadOldest();
    this.#unloadedCount -= count;
    for (const row of this.#rows) row.dropFirst(count);
  }

  #letGo(place: number): void {
    if (this.#entries.at(place) === undefined) return;
    this.#entries.set(place, undefined);
    this.#loadedBytes -= this.dataBytesAt(place) + ENTRY_OVERHEAD_BYTES;
  }
}

/**
 * A list that grows at its end and can be cut at both, in chunks. An array copies all it has when it grows. With
 * millions of entries in the log, that stopped all nodes at the same moment, for as long as an election timeout.
 */
export class ChunkedList<Item> {
  readonly #chunks: Item[][] = [];
  /** Where the list begins in its first chunk. */
  #offset = 0;
  #length = 0;

  get length(): number {
    return this.#length;
  }

  /** The item at `place`, from 0; undefined outside. */
  at(place: number): Item | undefined {
    if (place < 0 || place >= this.#length) return undefined;
    const at = this.#offset + place;
    return this.#chunks[at >>> CHUNK_BITS]?.[at & CHUNK_MASK];
  }

  /** Replaces an item. There must be one at `place`. */
  set(place: number, item: Item): void {
    const at = this.#offset + place;
    (this.#chunks[at >>> CHUNK_BITS] ??= [])[at & CHUNK_MASK] = item;
  }

  push(item: Item): void {
    this.set(this.#length++, item);
  }

  /** Removes all but the first `count`. Removed items stay in memory while their chunk does, here and in `dropFirst`. */
  truncate(count: number): void {
    this.#length = count;
    this.#chunks.splice(((this.#offset + count) >>> CHUNK_BITS) + 1);
  }

  /** Removes the first `count`. */
  dropFirst(count: number): void {
    const at = this.#offset + count;
    this.#chunks.splice(0, at >>> CHUNK_BITS);
    this.#offset = at & CHUNK_MASK;
    this.#length -= count;
  }
}
