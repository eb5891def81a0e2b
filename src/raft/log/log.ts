/**
 * The log in memory (section 5.3 of the paper), without the part that a snapshot stands for (section 7). It holds
 * the entries after its `base`; index 0 stands for "before the first entry" and has term 0, so that the
 * consistency check needs no special case.
 *
 * The log also knows how far it is durable. A server that acknowledges entries beyond that point promises what a power
 * cut can take back.
 *
 * Old entries that are durable and applied are unloaded (`entry_list.ts`): they are still in the log, and whoever wants
 * their data reads it from the disk.
 *
 * @module
 */
import { ENTRY_OVERHEAD_BYTES, EntryList } from "./entry_list.ts";
import { lastIndexAfter, lastIndexOf } from "./entry_span.ts";
import type { Entry, LogPosition } from "../types.ts";

/** Entries without gaps after `base`, and the mark up to which they are durable. */
export class RaftLog {
  #entries: EntryList;
  #base: LogPosition;
  #lastIndex: number;
  /**
   * The term of the last entry, and an index from which all entries are known to have it. Most questions are about
   * those entries.
   */
  #lastTerm: number;
  #lastTermFrom: number;
  #durableIndex: number;

  /** `entries` must start right after `base` and have no gaps; all of them are durable. */
  constructor(base: LogPosition, entries: readonly Entry[]) {
    this.#base = base;
    this.#entries = new EntryList(entries);
    this.#lastIndex = lastIndexAfter(base, entries);
    this.#lastTerm = entries.at(-1)?.term ?? base.term;
    this.#lastTermFrom = this.#lastIndex;
    this.#durableIndex = this.#lastIndex;
  }

  /** The place before the first entry that is held. */
  get base(): LogPosition {
    return this.#base;
  }

  get lastIndex(): number {
    return this.#lastIndex;
  }

  get lastTerm(): number {
    return this.#lastTerm;
  }

  /** All entries up to this one would survive a crash. */
  get durableIndex(): number {
    return this.#durableIndex;
  }

  /** The entries after this one are in memory. */
  get loadedAfter(): number {
    return this.#indexBefore(this.#entries.unloadedCount);
  }

  /** The term of the entry at `index`: 0 at index 0, undefined beyond the end and before the base. */
  termAt(index: number): number | undefined {
    if (index === 0) return 0;
    if (index >= this.#lastTermFrom) return index <= this.#lastIndex ? this.#lastTerm : undefined;
    if (index === this.#base.index) return this.#base.term;
    return this.#isHeld(index) ? this.#entries.termAt(this.#entries.placeOf(index)) : undefined;
  }

  /** The entry that has `index`: it may be a batch that has others too. Undefined if it is not loaded. */
  entryAt(index: number): Entry | undefined {
    return this.#isHeld(index) ? this.#entries.at(this.#entries.placeOf(index)) : undefined;
  }

  /** The start of the entry that has `index`. An index that is not held comes back unchanged. */
  beginningOf(index: number): number {
    return this.#isHeld(index) ? this.#entries.indexAt(this.#entries.placeOf(index)) ?? index : index;
  }

  /** The last index up to `upTo` at which an entry ends. */
  endUpTo(upTo: number): number {
    return this.beginningOf(upTo + 1) - 1;
  }

  /** The entries that have an index after `after`, up to `upTo`: those of them that are loaded. */
  slice(after: number, upTo: number): Entry[] {
    const first = Math.max(after, this.#base.index) + 1;
    const last = Math.min(upTo, this.#lastIndex);
    if (first > last) return [];
    return this.#entries.slice(this.#entries.placeOf(first), this.#entries.placeOf(last) + 1);
  }

  /**
   * The end of the entries from `from` on that fit into `maxBytes` of data, and how many bytes they have. The first
   * one always fits. All of them are loaded, or none.
   *
   * @throws RangeError for an entry that is not held
   */
  spanOfBytes(from: number, maxBytes: number, maxEntries: number): { upTo: number; bytes: number } {
    if (!this.#isHeld(from)) {
      throw new RangeError(
        `entry ${from} is not held: the log has ${this.#base.index + 1} to ${this.#lastIndex}`,
      );
    }
    const entries = this.#entries;
    const start = entries.placeOf(from);
    const limit = Math.min(
      start + maxEntries,
      start < entries.unloadedCount ? entries.unloadedCount : entries.length,
    );
    let end = start + 1;
    let bytes = entries.dataBytesAt(start);
    while (end < limit && bytes + entries.dataBytesAt(end) <= maxBytes) bytes += entries.dataBytesAt(end++);
    return { upTo: this.#indexBefore(end), bytes };
  }

  append(entry: Entry): void {
    this.#entries.push(entry);
    this.#lastIndex = lastIndexOf(entry);
    if (entry.term === this.#lastTerm) return;
    this.#lastTerm = entry.term;
    this.#lastTermFrom = entry.index;
  }

  /** Removes all entries after `after`, where an entry ends. */
  truncateAfter(after: number): void {
    if (after >= this.#lastIndex) return;
    const count = after < this.#base.index ? 0 : this.#entries.placeOf(after + 1);
    this.#lastIndex = (this.#entries.indexAt(count) ?? this.#base.index + 1) - 1;
    this.#entries.truncate(count);
    this.#lastTerm = this.#entries.termAt(count - 1) ?? this.#base.term;
    this.#lastTermFrom = this.#lastIndex;
    this.#durableIndex = Math.min(this.#durableIndex, this.#lastIndex);
  }

  /** Notes that the log as it is now is durable up to `index`. */
  markDurable(index: number): void {
    this.#durableIndex = Math.max(this.#durableIndex, index);
  }

  /** Unloads the oldest entries until the others take at most `maxBytes`: only durable ones, and none after `upTo`. */
  unload(maxBytes: number, upTo: number): void {
    const entries = this.#entries;
    const last = Math.min(upTo, this.#durableIndex);
    while (entries.loadedBytes > maxBytes && this.#indexBefore(entries.unloadedCount + 1) <= last) {
      entries.unloadOldest();
    }
  }

  /** Lets go of the entries up to `upTo`, where one ends and which a snapshot stands for. */
  compact(upTo: number): void {
    const term = this.termAt(upTo);
    if (upTo <= this.#base.index || term === undefined) return;
    this.#entries.dropFirst(this.#entries.placeOf(upTo) + 1);
    this.#base = { index: upTo, term };
    this.#lastTermFrom = Math.max(this.#lastTermFrom, upTo); // what is before the base is not known any more
  }

  /** Begins anew after `base`: a snapshot has taken the place of all that was held. */
  reset(base: LogPosition): void {
    this.#base = base;
    this.#entries = new EntryList([]);
    this.#lastIndex = base.index;
    this.#lastTerm = base.term;
    this.#lastTermFrom = base.index;
    this.#durableIndex = base.index;
  }

  /**
   * The smallest index after which the entries up to `upTo` have at most `maxBytes` of data: to keep that much, the log
   * may drop the entries up to there.
   */
  indexKeeping(maxBytes: number, upTo: number): number {
    let index = upTo;
    let bytes = 0;
    for (let place = this.#isHeld(upTo) ? this.#entries.placeOf(upTo) : -1; place >= 0; place--) {
      bytes += this.#entries.dataBytesAt(place) + ENTRY_OVERHEAD_BYTES;
      if (bytes > maxBytes) break;
      index = (this.#entries.indexAt(place) ?? 1) - 1;
    }
    return index;
  }

  /** The first index held that has the same term as the entry at `index`. */
  firstIndexOfTermAt(index: number): number {
    if (!this.#isHeld(index)) return index;
    return this.#endOfTerm((this.termAt(index) ?? 0) - 1) + 1;
  }

  /** The last index held, at or before `upTo`, whose entry has `term`, or 0. */
  lastIndexOfTerm(term: number, upTo: number): number {
    const index = Math.min(upTo, this.#endOfTerm(term));
    return this.termAt(index) === term ? index : 0;
  }

  /** Where the entries end that have this term or an earlier one; the base if there are none. */
  #endOfTerm(term: number): number {
    return this.#indexBefore(this.#entries.countUpToTerm(term));
  }

  /** Where the entries before `place` end. */
  #indexBefore(place: number): number {
    return place < this.#entries.length ? (this.#entries.indexAt(place) ?? 1) - 1 : this.#lastIndex;
  }

  #isHeld(index: number): boolean {
    return index > this.#base.index && index <= this.#lastIndex;
  }
}
