/**
 * In-memory storage for log entries. Most are retained only for lagging followers until compaction, so the
 * oldest can be *unloaded*: only their index, term and size stay in memory, and the data is read from disk on
 * demand.
 *
 * A *position* is a 0-based offset in the list. It differs from a log index because a batch spans several
 * indexes.
 *
 * @module
 */
import type { Entry } from "../../../packraft/mod.ts";

const CHUNK_BITS = 12;
const CHUNK_MASK = (1 << CHUNK_BITS) - 1;

/** The approximate memory overhead of a loaded entry. */
export const ENTRY_OVERHEAD_BYTES = 128;

export class EntryList {
  readonly #indexes = new ChunkedList<number>();
  readonly #terms = new ChunkedList<number>();
  readonly #dataBytes = new ChunkedList<number>();
  /**
   * The entries by position. The first `#unloadedCount` are undefined, because they have been unloaded from
   * memory.
   */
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

  /** The number of entries at the start of the list whose data has been unloaded from memory. */
  get unloadedCount(): number {
    return this.#unloadedCount;
  }

  /** The approximate memory used by loaded entries. */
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

  /** Returns undefined if `position` is out of range or unloaded. */
  at(position: number): Entry | undefined {
    return this.#entries.at(position);
  }

  /** The first log index of the entry at `position`, or undefined if out of range. */
  indexAt(position: number): number | undefined {
    return this.#indexes.at(position);
  }

  termAt(position: number): number | undefined {
    return this.#terms.at(position);
  }

  /** Returns 0 if `position` is out of range. */
  dataBytesAt(position: number): number {
    return this.#dataBytes.at(position) ?? 0;
  }

  /** Returns the position of the entry that contains `index`, which must exist. */
  findPosition(index: number): number {
    const indexes = this.#indexes;
    // Exponential search from the end, because most lookups are for recent entries.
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

  /** Counts the entries whose term is at most `term`. Terms never decrease along the log. */
  countUpToTerm(term: number): number {
    let low = 0;
    let high = this.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#terms.at(middle) ?? Infinity) <= term) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns the loaded entries at positions `[start, end)`. */
  slice(start: number, end: number): Entry[] {
    const entries: Entry[] = [];
    for (
      let position = Math.max(start, this.#unloadedCount);
      position < Math.min(end, this.length);
      position++
    ) {
      entries.push(this.#entries.at(position) as Entry);
    }
    return entries;
  }

  /**
   * Drops the oldest loaded entry from memory, keeping only its index, term and size. At least one entry must
   * be loaded.
   */
  unloadOldest(): void {
    this.#unload(this.#unloadedCount++);
  }

  /** Removes all but the first `count`. */
  truncate(count: number): void {
    if (count >= this.length) return;
    this.#unloadedCount = Math.min(this.#unloadedCount, count);
    for (let position = count; position < this.length; position++) this.#unload(position);
    for (const row of this.#rows) row.truncate(count);
  }

  /** Removes the first `count`. */
  dropFirst(count: number): void {
    while (this.#unloadedCount < count) this.unloadOldest();
    this.#unloadedCount -= count;
    for (const row of this.#rows) row.dropFirst(count);
  }

  #unload(position: number): void {
    if (this.#entries.at(position) === undefined) return;
    this.#entries.set(position, undefined);
    this.#loadedBytes -= this.dataBytesAt(position) + ENTRY_OVERHEAD_BYTES;
  }
}

/**
 * A list stored in fixed-size chunks, which can be appended to and trimmed at both ends. A plain array is
 * copied when it grows; with millions of entries, that stalled all nodes simultaneously for an election
 * timeout.
 */
export class ChunkedList<Item> {
  readonly #chunks: Item[][] = [];
  /** The offset of the first item in the first chunk. */
  #offset = 0;
  #length = 0;

  get length(): number {
    return this.#length;
  }

  at(position: number): Item | undefined {
    if (position < 0 || position >= this.#length) return undefined;
    const at = this.#offset + position;
    return this.#chunks[at >>> CHUNK_BITS]?.[at & CHUNK_MASK];
  }

  /** `position` must be in range. */
  set(position: number, item: Item): void {
    const at = this.#offset + position;
    (this.#chunks[at >>> CHUNK_BITS] ??= [])[at & CHUNK_MASK] = item;
  }

  push(item: Item): void {
    this.set(this.#length++, item);
  }

  /**
   * Keeps the first `count` items. As in `dropFirst`, removed items stay referenced until their chunk is
   * dropped.
   */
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

/** The memory that `entries` use. */
export function entryBytes(entries: readonly Entry[]): number {
  return entries.reduce((sum, { data }) => sum + data.length + ENTRY_OVERHEAD_BYTES, 0);
}
