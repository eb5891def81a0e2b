/**
 * Keeps local copies of trimmed changes for the responses and watchers that still need them.
 *
 * Suppose that a client is halfway through downloading a range at revision 500 when another compacts to 600.
 * Every node must trim its undo log at the same log entry, so trimming cannot wait for this reader. The
 * reader's node copies the changes as they are trimmed instead, within a memory limit, and frees them when no
 * reader needs them. The copies are not replicated: no digest, snapshot, quota or command sees them.
 *
 * @module
 */
import { ByteArena } from "../../../packraft/mod.ts";
import type { EntryStore, EntryView } from "../engine/entry_store.ts";

/**
 * The default memory limit for a node's copies of trimmed changes, shared by all databases that have such
 * copies. Each database's largest retained revision is exempt.
 */
export const MAX_RETAINED_BYTES = 32 * 1024 * 1024;
/**
 * If none of a database's retained changes has been read for this long, its largest retained revision is no
 * longer exempt from the memory limit.
 */
export const MAX_UNREAD_MS = 30_000;
/** The memory overhead of one copied change. */
const CHANGE_BYTES = 160;
const SWEEP_MS = 1_000;
/**
 * The number of trimmed changes for which one search for the oldest reader is reused. The search is
 * expensive, because it visits every watcher.
 */
const CHANGES_PER_SEARCH = 512;

/**
 * Local copies of the changes just before an undo log's start, which have been trimmed but which readers on
 * this node still need.
 */
export class RetainedChanges {
  /** The undo log position of the oldest retained change. */
  start: number;
  /**
   * The keys whose last change is a deletion among the retained changes. Tombstones of changes that have
   * since been dropped stay, and are ignored.
   */
  readonly tombstones: EntryStore;
  #limitBytes: number;
  readonly #copies = new ByteArena();
  /** The copied changes, starting with the one at position `#base`. Dropped changes are undefined. */
  #changes: (EntryView | undefined)[] = [];
  #base: number;
  #sizeBytes = 0;
  #newest = { revision: 0, end: 0, sizeBytes: 0 };
  #largest = this.#newest;
  #unreadMs = 0;

  constructor(start: number, tombstones: EntryStore, limitBytes: number) {
    this.#limitBytes = limitBytes;
    this.start = this.#base = start;
    this.tombstones = tombstones;
  }

  at(position: number): EntryView {
    this.#unreadMs = 0;
    return this.#changes[position - this.#base]!;
  }

  add(change: EntryView, revision: number): void {
    const end = this.#base + this.#changes.push({ ...change, bytes: this.#copies.copy(change.bytes) });
    if (revision !== this.#newest.revision) this.#newest = { revision, end, sizeBytes: 0 };
    this.#newest.end = end;
    this.#newest.sizeBytes += CHANGE_BYTES + change.bytes.length;
    this.#sizeBytes += CHANGE_BYTES + change.bytes.length;
    if (this.#newest.sizeBytes > this.#exemptBytes) this.#largest = this.#newest;
    this.#dropExcess();
  }

  #dropExcess(): void {
    while (this.#sizeBytes > this.#limitBytes + this.#exemptBytes) this.dropBefore(this.start + 1);
  }

  get #exemptBytes(): number {
    return this.#largest.end > this.start ? this.#largest.sizeBytes : 0;
  }

  dropBefore(position: number): void {
    for (; this.start < position; this.start++) {
      this.#sizeBytes -= CHANGE_BYTES + this.#changes[this.start - this.#base]!.bytes.length;
      this.#changes[this.start - this.#base] = undefined;
    }
    if (this.start - this.#base <= this.#changes.length / 2) return;
    this.#changes = this.#changes.slice(this.start - this.#base);
    this.#base = this.start;
  }

  /**
   * Sets the memory limit and drops the oldest changes that exceed it. Call it once per sweep. Returns
   * whether the caller should drop all retained changes, even if a reader needs them.
   */
  enforceLimit(limitBytes: number): boolean {
    this.#limitBytes = limitBytes;
    this.#dropExcess();
    this.#unreadMs += SWEEP_MS;
    return (this.#unreadMs > MAX_UNREAD_MS && this.#sizeBytes > limitBytes) ||
      this.tombstones.usedBytes > limitBytes + this.#exemptBytes;
  }
}

interface RetainingLog {
  readonly start: number;
  readonly readableStart: number;
  releaseBefore(position: number, limitBytes: number): void;
}

/**
 * Tracks the undo log positions that this node's readers still need. Like the readers, it outlives a snapshot
 * install.
 */
export class HistoryReaders {
  readonly #reads = new Set<{ readonly database: string; readonly position: number }>();
  readonly #findOldestWatcher: (database: string) => number;
  /**
   * The cached search result for each database: the oldest position that a reader needs, and the position at
   * which trimming must search again.
   */
  readonly #searches = new Map<string, { oldest: number; readonly before: number }>();
  #sweptMs = -Infinity;

  /** @param findOldestWatcher the oldest position that a current watcher needs, now or later */
  constructor(readonly maxRetainedBytes: number, findOldestWatcher: (database: string) => number) {
    this.#findOldestWatcher = findOldestWatcher;
  }

  /**
   * Registers a read that needs a database's changes from `position` on. Returns a function that unregisters
   * the read.
   */
  add(database: string, position: number): () => void {
    const read = { database, position };
    const search = this.#searches.get(database);
    if (search !== undefined) search.oldest = Math.min(search.oldest, position);
    this.#reads.add(read);
    return () => void this.#reads.delete(read);
  }

  isNeeded(database: string, position: number): boolean {
    let search = this.#searches.get(database);
    if (search === undefined || position >= search.before) {
      const oldest = this.#findOldest(database);
      // `oldest` is the oldest log position that a read or watcher needs. Cache it while the next
      // CHANGES_PER_SEARCH changes are trimmed, but search again if trimming reaches `oldest` sooner: the
      // reader that was there has probably moved on by then.
      const before = Math.min(position + CHANGES_PER_SEARCH, oldest > position ? oldest : Infinity);
      this.#searches.set(database, search = { oldest, before });
    }
    return position >= search.oldest;
  }

  sweep(histories: readonly { readonly name: string; readonly log: RetainingLog }[], nowMs: number): void {
    if (nowMs < this.#sweptMs + SWEEP_MS) return;
    this.#sweptMs = nowMs;
    this.#searches.clear();
    const retaining = histories.filter(({ log }) => log.readableStart < log.start);
    for (const { name, log } of retaining) {
      log.releaseBefore(this.#findOldest(name), this.maxRetainedBytes / retaining.length);
    }
  }

  #findOldest(database: string): number {
    let oldest = this.#findOldestWatcher(database);
    for (const read of this.#reads) if (read.database === database) oldest = Math.min(oldest, read.position);
    return oldest;
  }
}
