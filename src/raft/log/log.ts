/**
 * The in-memory log (section 5.3), holding the entries after the compacted prefix (section 7). Index 0 is a
 * sentinel with term 0, so the consistency check needs no special case.
 *
 * The log tracks its durable index. Entries beyond it must not be acknowledged, because a power failure could
 * lose them. Old entries that are durable and applied are unloaded (`entry_list.ts`) and must be read from
 * disk. After a restart, so are the committed entries that have yet to be replayed.
 *
 * @module
 */
import { ENTRY_OVERHEAD_BYTES, EntryList } from "./entry_list.ts";
import { lastIndexAfter, lastIndexOf, type LogPosition } from "./entry_span.ts";
import type { Entry } from "../../../packraft/mod.ts";

export class RaftLog {
  #entries: EntryList;
  #base: LogPosition;
  #lastIndex: number;
  /**
   * The term of the last entry. All entries from index `#lastTermFrom` on have this term, which gives
   * `termAt` a fast path.
   */
  #lastTerm: number;
  #lastTermFrom: number;
  #durableIndex: number;

  /** `entries` must be durable and contiguous, starting right after `base`. */
  constructor(base: LogPosition, entries: readonly Entry[]) {
    this.#base = base;
    this.#entries = new EntryList(entries);
    this.#lastIndex = lastIndexAfter(base, entries);
    this.#lastTerm = entries.at(-1)?.term ?? base.term;
    this.#lastTermFrom = this.#lastIndex;
    this.#durableIndex = this.#lastIndex;
  }

  /** The position just before the first retained entry. */
  get base(): LogPosition {
    return this.#base;
  }

  get lastIndex(): number {
    return this.#lastIndex;
  }

  get lastTerm(): number {
    return this.#lastTerm;
  }

  /** The index up to which all entries would survive a crash. */
  get durableIndex(): number {
    return this.#durableIndex;
  }

  /**
   * The index after which all entries are in memory. Earlier entries have been unloaded and must be read from
   * disk, or have been compacted.
   */
  get loadedAfter(): number {
    return this.#indexBefore(this.#entries.unloadedCount);
  }

  /** The term of the entry at `index`: 0 at index 0, undefined beyond the end and before the base. */
  termAt(index: number): number | undefined {
    if (index === 0) return 0;
    if (index >= this.#lastTermFrom) return index <= this.#lastIndex ? this.#lastTerm : undefined;
    if (index === this.#base.index) return this.#base.term;
    return this.#isHeld(index) ? this.#entries.termAt(this.#entries.findPosition(index)) : undefined;
  }

  /** Returns the entry or batch that contains `index`, if it is loaded. */
  entryAt(index: number): Entry | undefined {
    return this.#isHeld(index) ? this.#entries.at(this.#entries.findPosition(index)) : undefined;
  }

  /**
   * Returns the first index of the batch that contains `index`, or `index` itself if it is not in the log.
   */
  batchStart(index: number): number {
    return this.#isHeld(index) ? this.#entries.indexAt(this.#entries.findPosition(index)) ?? index : index;
  }

  /** Rounds `upTo` down to a batch boundary. */
  lastBatchEnd(upTo: number): number {
    return this.batchStart(upTo + 1) - 1;
  }

  /**
   * Returns the in-memory entries with an index in `(after, upTo]`. A batch spans several indexes, and is
   * returned whole even if only part of it is in the range.
   */
  slice(after: number, upTo: number): Entry[] {
    const first = Math.max(after, this.#base.index) + 1;
    const last = Math.min(upTo, this.#lastIndex);
    if (first > last) return [];
    return this.#entries.slice(this.#entries.findPosition(first), this.#entries.findPosition(last) + 1);
  }

  /**
   * Returns the last index and total data size of the longest run of entries that starts at index `from` and
   * fits both limits. The run has at least one entry, and its entries are either all in memory or all
   * unloaded.
   *
   * @throws RangeError if `from` is not in the log
   */
  spanOfBytes(from: number, maxBytes: number, maxEntries: number): { upTo: number; bytes: number } {
    if (!this.#isHeld(from)) {
      throw new RangeError(
        `entry ${from} is out of range: the log has ${this.#base.index + 1} to ${this.#lastIndex}`,
      );
    }
    const entries = this.#entries;
    const start = entries.findPosition(from);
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

  /** Removes the entries after index `after`, which must be a batch boundary. */
  truncateAfter(after: number): void {
    if (after >= this.#lastIndex) return;
    const count = after < this.#base.index ? 0 : this.#entries.findPosition(after + 1);
    this.#lastIndex = (this.#entries.indexAt(count) ?? this.#base.index + 1) - 1;
    this.#entries.truncate(count);
    this.#lastTerm = this.#entries.termAt(count - 1) ?? this.#base.term;
    this.#lastTermFrom = this.#lastIndex;
    this.#durableIndex = Math.min(this.#durableIndex, this.#lastIndex);
  }

  /**
   * Records that the entries up to `index` are on disk. `index` must refer to the current log, not to entries
   * that have since been truncated.
   */
  markDurable(index: number): void {
    this.#durableIndex = Math.max(this.#durableIndex, index);
  }

  /** Unloads the oldest durable entries, but none after `upTo`, until at most `maxBytes` remain in memory. */
  unload(maxBytes: number, upTo: number): void {
    const entries = this.#entries;
    const last = Math.min(upTo, this.#durableIndex);
    while (entries.loadedBytes > maxBytes && this.#indexBefore(entries.unloadedCount + 1) <= last) {
      entries.unloadOldest();
    }
  }

  /** Discards the entries up to `upTo`, which must be a batch boundary covered by a snapshot. */
  compact(upTo: number): void {
    const term = this.termAt(upTo);
    if (upTo <= this.#base.index || term === undefined) return;
    this.#entries.dropFirst(this.#entries.findPosition(upTo) + 1);
    this.#base = { index: upTo, term };
    // Keep the fast path of `termAt` from returning a term for a compacted index.
    this.#lastTermFrom = Math.max(this.#lastTermFrom, upTo);
  }

  /** Discards the whole log in favor of a snapshot at `base`. */
  reset(base: LogPosition): void {
    this.#base = base;
    this.#entries = new EntryList([]);
    this.#lastIndex = base.index;
    this.#lastTerm = base.term;
    this.#lastTermFrom = base.index;
    this.#durableIndex = base.index;
  }

  /** Returns the lowest compaction index that retains at most `maxBytes` of the entries up to `upTo`. */
  findCompactionIndex(maxBytes: number, upTo: number): number {
    let index = upTo;
    let bytes = 0;
    for (
      let position = this.#isHeld(upTo) ? this.#entries.findPosition(upTo) : -1;
      position >= 0;
      position--
    ) {
      bytes += this.#entries.dataBytesAt(position) + ENTRY_OVERHEAD_BYTES;
      if (bytes > maxBytes) break;
      index = (this.#entries.indexAt(position) ?? 1) - 1;
    }
    return index;
  }

  /** The first retained index with the same term as the entry at `index`. */
  firstIndexOfTermAt(index: number): number {
    if (!this.#isHeld(index)) return index;
    return this.#endOfTerm((this.termAt(index) ?? 0) - 1) + 1;
  }

  /** The last retained index at or before `upTo` with this `term`, or 0. */
  lastIndexOfTerm(term: number, upTo: number): number {
    const index = Math.min(upTo, this.#endOfTerm(term));
    return this.termAt(index) === term ? index : 0;
  }

  /** The last index whose term is at most `term`, or the base index if there is none. */
  #endOfTerm(term: number): number {
    return this.#indexBefore(this.#entries.countUpToTerm(term));
  }

  /** The last log index before the entry at `position`, which is a 0-based offset in `#entries`. */
  #indexBefore(position: number): number {
    return position < this.#entries.length ? (this.#entries.indexAt(position) ?? 1) - 1 : this.#lastIndex;
  }

  #isHeld(index: number): boolean {
    return index > this.#base.index && index <= this.#lastIndex;
  }
}
