/**
 * Multi-version concurrency control: retains the old entries that open scans still need.
 *
 * A long scan must see one point in time while writes continue, and copying the database for it would cost
 * too much. Suppose that a scan has reached the key "f" when a client overwrites "x". The store hands the old
 * bytes of "x" to the scan's *read view*, where the scan finds them later. A second overwrite of "x" retains
 * nothing, because the scan cannot see the value that it replaces. To tell the two cases apart, each record
 * notes the *epoch* in which it was written.
 *
 * Each read view starts a new epoch and sees exactly the writes of earlier epochs. When a visible record is
 * overwritten, the newest view retains the old bytes, and older views look them up there. On a delete, it
 * retains the whole record. A view therefore costs at most one copy of the data that existed when it opened.
 * If only one view is open, it frees entries as it passes them.
 *
 * When a view closes, each retained entry is either transferred to the next older open view, if visible
 * there, or freed. Later writes do this incrementally, because processing a million entries in one go would
 * stall a leader until it is deposed. In the meantime, older views still find the entries in the closed view.
 *
 * @module
 */
import type { EntryRecords, RetainedEntry } from "./entry_records.ts";
import { LEAF_RECORDS } from "./key_order.ts";
import type { RevisionTable } from "./key_revisions.ts";
import { hasRevisionEntry } from "./revision_entries.ts";

const SHARD_BITS = 12;

/** Measured memory overhead per retained entry. */
const ENTRY_OVERHEAD_BYTES = 156;
/** The additional memory of an overwritten entry's `KeyRevisions`. */
const REVISIONS_BYTES = 120;
/**
 * The key order's memory per key, in bytes. `LEAF_BYTES`, below, is the amount that one insert or delete
 * copies.
 */
const ORDER_BYTES_PER_KEY = 8;
const LEAF_BYTES = LEAF_RECORDS * Uint32Array.BYTES_PER_ELEMENT;
/**
 * The memory per key, in bytes, of the key order's list of leaves. Read views share the list until a key is
 * added or removed.
 */
const LIST_BYTES_PER_KEY = 1 / 4;
/**
 * The most retained entries that a closing read view hands to the next older view immediately. Most views
 * retain fewer, so their memory is attributed to the older view without delay.
 */
const MAX_TRANSFERS_ON_CLOSE = 256;

/** A record's old bytes, or "removed" if the key was deleted and the record itself still holds them. */
type Retained = RetainedEntry | "removed";

/** A store's counters when a view opened. `orderChanges` counts key insertions and removals. */
export interface StoreCounts {
  readonly keyCount: number;
  readonly contentBytes: number;
  readonly orderChanges: number;
}

export interface ReadView {
  readonly epoch: number;
  readonly counts: StoreCounts;
  /** The store's table when the view opened. It outlives the history if that is disabled meanwhile. */
  readonly revisionTable: RevisionTable | undefined;
  readonly retained: RecordMap<Retained>;
  /** Approximate memory held by `retained`; 0 only if it is empty. */
  retainedBytes: number;
}

export interface ReadViewMemory {
  /** Approximate memory held by a store's read views. */
  readonly heldBytes: number;
  /**
   * The most memory that any one of the store's read views could come to hold, if every entry were replaced.
   */
  readonly copyBytes: number;
}

export class ReadViews {
  readonly #records: EntryRecords;
  /** Oldest first. */
  readonly #open: ReadView[] = [];
  /** Closed views that still retain entries, each with its cleanup cursor. */
  readonly #closed: { readonly view: ReadView; readonly left: Iterator<[number, Retained]> }[] = [];
  /**
   * The views, open or closed, that retain any entries. There are usually few, even if thousands of views are
   * open.
   */
  readonly #retainers = new Set<ReadView>();
  #epoch = 0;

  constructor(records: EntryRecords) {
    this.#records = records;
  }

  /** The epoch assigned to new writes. */
  get epoch(): number {
    return this.#epoch;
  }

  get openCount(): number {
    return this.#open.length;
  }

  /** Whether all closed views have been reclaimed. */
  get isReclaimed(): boolean {
    return this.#closed.length === 0;
  }

  open(counts: StoreCounts): ReadView {
    const view = {
      epoch: ++this.#epoch,
      counts,
      revisionTable: this.#records.revisionTable,
      retained: new RecordMap<Retained>(),
      retainedBytes: 0,
    };
    this.#open.push(view);
    return view;
  }

  /** The view that must retain a record's entry before it changes; undefined if no view sees it. */
  findRetainer(record: number): ReadView | undefined {
    const newest = this.#open.at(-1);
    return newest !== undefined && this.#records.epochOf(record) < newest.epoch ? newest : undefined;
  }

  retain(view: ReadView, record: number, retained: Retained): void {
    if (view.retainedBytes === 0) this.#retainers.add(view);
    view.retained.set(record, retained);
    view.retainedBytes += this.#estimateBufferMemory(record, retained);
  }

  /** The old entry that a view sees; undefined if it sees the record's current contents. */
  findOldEntry({ epoch }: ReadView, record: number): RetainedEntry | undefined {
    if (this.#records.epochOf(record) < epoch) return undefined;
    for (const retainer of this.#retainers) {
      // The view sees the entry that was written before the view opened and overwritten afterwards. Only this
      // view or a newer one can have retained that entry.
      const retained = retainer.epoch < epoch ? undefined : retainer.retained.get(record);
      if (typeof retained === "object" && retained.epoch < epoch) return retained;
    }
    throw new Error(`no read view retains the contents of record ${record} before epoch ${epoch}`);
  }

  /**
   * Records that a view's scan has moved past a record. If no other view is open, the record's old entry is
   * freed, and later writes to the record retain nothing for this view.
   */
  pass(view: ReadView, record: number): void {
    if (this.#open.length > 1) return;
    const retained = view.retained.get(record);
    if (retained !== undefined) this.#free(view, record, retained);
    else if (this.#records.epochOf(record) < view.epoch) this.#records.setEpoch(record, view.epoch);
  }

  /**
   * Closes a view. Its retained entries are not freed until `reclaim`, because the reader may still be using
   * the last one.
   */
  close(view: ReadView): void {
    this.#open.splice(this.#openBefore(view), 1);
    if (view.retainedBytes === 0) return;
    const older = this.#findOlderView(view);
    if (older !== undefined) {
      for (const [record, retained] of view.retained.entries().take(MAX_TRANSFERS_ON_CLOSE)) {
        this.#tryTransfer(view, older, record, retained);
      }
    }
    if (view.retainedBytes > 0) this.#closed.push({ view, left: view.retained.entries() });
  }

  /** Transfers or frees up to `count` entries of a closed view. Returns their size in bytes. */
  reclaim(count: number): number {
    const last = this.#closed.at(-1);
    if (last === undefined) return 0;
    const { view, left } = last;
    const older = this.#findOlderView(view);
    const bytesBefore = view.retainedBytes;
    for (let i = 0; i < count && view.retainedBytes > 0; i++) {
      const [record, retained] = left.next().value;
      const isTransferred = older !== undefined && this.#tryTransfer(view, older, record, retained);
      if (!isTransferred) this.#free(view, record, retained);
    }
    if (view.retainedBytes === 0) this.#closed.pop();
    return bytesBefore - view.retainedBytes;
  }

  /**
   * Estimates the memory that the open views hold. Closed views are left out, because aborting a reader would
   * not free what they retain.
   *
   * @param orderChanges the store's current count of key insertions and removals
   */
  bytesAt(orderChanges: number): ReadViewMemory {
    let heldBytes = 0;
    let copyBytes = 0;
    for (const [index, { retainedBytes, counts, revisionTable }] of this.#open.entries()) {
      const next = this.#open[index + 1];
      const changes = (next?.counts.orderChanges ?? orderChanges) - counts.orderChanges;
      heldBytes += retainedBytes + estimateOrderBytes(counts.keyCount, changes);
      // Charge the table of a disabled history to the newest view that uses it.
      if (revisionTable !== (next ?? this.#records).revisionTable) heldBytes += revisionTable?.heldBytes ?? 0;
      const revisionsBytes = revisionTable ? counts.keyCount * REVISIONS_BYTES + revisionTable.heldBytes : 0;
      copyBytes = Math.max(
        copyBytes,
        estimateCopyBytes(counts.keyCount, counts.contentBytes) + revisionsBytes,
      );
    }
    return { heldBytes, copyBytes };
  }

  #findOlderView(closed: ReadView): ReadView | undefined {
    return this.#open[this.#openBefore(closed) - 1];
  }

  /** The number of open views older than this one. */
  #openBefore({ epoch }: ReadView): number {
    let low = 0;
    let high = this.#open.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#open[middle]?.epoch ?? epoch) < epoch) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /**
   * Moves a retained entry from a closed view to an older view, if the older view can see the entry. Returns
   * whether it was moved.
   */
  #tryTransfer(closed: ReadView, older: ReadView, record: number, retained: Retained): boolean {
    const epoch = retained === "removed" ? this.#records.epochOf(record) : retained.epoch;
    if (epoch >= older.epoch) return false;
    this.#untrack(closed, record, retained);
    this.retain(older, record, retained);
    return true;
  }

  #free(view: ReadView, record: number, retained: Retained): void {
    this.#untrack(view, record, retained);
    if (retained === "removed") this.#records.remove(record);
    else this.#records.release(retained);
  }

  #untrack(view: ReadView, record: number, retained: Retained): void {
    view.retained.delete(record);
    view.retainedBytes -= this.#estimateBufferMemory(record, retained);
    if (view.retainedBytes === 0) this.#retainers.delete(view);
  }

  #estimateBufferMemory(record: number, retained: Retained): number {
    if (retained === "removed") return ENTRY_OVERHEAD_BYTES + this.#records.sizeBytesOf(record);
    return ENTRY_OVERHEAD_BYTES + retained.sizeBytes +
      (hasRevisionEntry(retained.revisions) ? REVISIONS_BYTES : 0);
  }
}

/**
 * Estimates the bytes of the key order that only a read view still holds, after `changes` insertions and
 * removals.
 */
function estimateOrderBytes(keyCount: number, changes: number): number {
  if (changes === 0) return 0;
  const listBytes = Math.ceil(keyCount * LIST_BYTES_PER_KEY);
  return Math.min(keyCount * ORDER_BYTES_PER_KEY, listBytes + changes * LEAF_BYTES);
}

/** Approximate memory that a view holds once every entry has been replaced. */
export function estimateCopyBytes(keyCount: number, contentBytes: number): number {
  return contentBytes + keyCount * (ENTRY_OVERHEAD_BYTES + ORDER_BYTES_PER_KEY);
}

/**
 * A sharded map keyed by record number. Rehashing a single `Map` of a million items stalled a node for 58 ms.
 */
class RecordMap<Item> {
  readonly #shards = new Map<number, Map<number, Item>>();

  get(record: number): Item | undefined {
    return this.#shards.get(record >>> SHARD_BITS)?.get(record);
  }

  set(record: number, item: Item): void {
    this.#shards.getOrInsertComputed(record >>> SHARD_BITS, () => new Map()).set(record, item);
  }

  delete(record: number): void {
    const shard = this.#shards.get(record >>> SHARD_BITS);
    if (shard?.delete(record) === true && shard.size === 0) this.#shards.delete(record >>> SHARD_BITS);
  }

  /**
   * Iterates over all items, and tolerates concurrent deletes. To resume, reuse the iterator, because a new
   * one must skip all the slots that deletes have left in the maps.
   */
  *entries(): Generator<[record: number, item: Item], undefined> {
    for (const shard of this.#shards.values()) yield* shard;
  }
}
