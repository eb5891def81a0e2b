/**
 * The pairs that expire, and which of them is next. They are few compared with all pairs, so each end is an object.
 *
 * Pairs expire in the same order on every node, even on one that has its state from a snapshot: by time, then by
 * version, then by key. Keys that expired before the wall clock moved back come first.
 *
 * @module
 */
import { Heap, type HeapItem } from "./heap.ts";
import type { ExpiryCutoff, Lease, Moment } from "./leases.ts";

/** What ends a pair: `atMs` of the wall clock, `atMs` of elapsed time, or the end of a lease. */
export const WALL_CLOCK = 1, ELAPSED = 2, LEASE = 3;

/** When a pair ends. */
export interface EndSpec {
  readonly kind: number;
  /** 0 for a pair with a lease. */
  readonly atMs: number;
  readonly lease: Lease | undefined;
}

/** The end of the pair in one record. */
export class PairEnd implements EndSpec, HeapItem {
  place = 0;
  readonly record: number;
  readonly version: number;
  readonly kind: number;
  readonly atMs: number;
  readonly lease: Lease | undefined;

  constructor(record: number, version: number, { kind, atMs, lease }: EndSpec) {
    this.record = record;
    this.version = version;
    this.kind = kind;
    this.atMs = atMs;
    this.lease = lease;
  }

  /** The position of the first cutoff that covers this wall-clock expiry; `cutoffs.length` if none does. */
  cutoffRank(cutoffs: readonly ExpiryCutoff[]): number {
    let rank = 0;
    for (const { beforeVersion, timeMs } of cutoffs) {
      if (this.version < beforeVersion && this.atMs <= timeMs) break;
      rank++;
    }
    return rank;
  }

  isCutOff(cutoffs: readonly ExpiryCutoff[]): boolean {
    return this.cutoffRank(cutoffs) < cutoffs.length;
  }

  isPast(now: Moment): boolean {
    switch (this.kind) {
      case WALL_CLOCK:
        return this.atMs <= now.timeMs || this.isCutOff(now.cutoffs);
      case ELAPSED:
        return this.atMs <= now.elapsedMs;
      default:
        return this.lease?.isOver(now) ?? true;
    }
  }
}

/** What the ends have to know of the pairs themselves. */
interface Records {
  compareRecords(a: number, b: number): number;
  keyOf(record: number): Uint8Array;
}

/** The ends of all pairs of a space. */
export class PairEnds {
  /**
   * Part of the wall-clock heap's order. Appending a cutoff needs no reordering, because it covers exactly the earliest
   * of the keys not covered yet. The list may be cleared only when it covers no key.
   */
  cutoffs: readonly ExpiryCutoff[] = [];
  readonly #compare: (a: PairEnd, b: PairEnd) => number;
  readonly #byWallClock: Heap<PairEnd>;
  readonly #byElapsed: Heap<PairEnd>;
  readonly #byLease = new Map<Lease, Heap<PairEnd>>();

  readonly #records: Records;
  readonly #spaceName: string;

  constructor(records: Records, spaceName: string) {
    this.#spaceName = spaceName;
    this.#records = records;
    this.#compare = (a, b) =>
      a.atMs - b.atMs || a.version - b.version || records.compareRecords(a.record, b.record);
    this.#byWallClock = new Heap((a, b) =>
      a.cutoffRank(this.cutoffs) - b.cutoffRank(this.cutoffs) || this.#compare(a, b)
    );
    this.#byElapsed = new Heap(this.#compare);
  }

  /** The earliest end by the wall clock, and the earliest by elapsed time; Infinity if there is none. */
  get dueTimeMs(): number {
    const { first } = this.#byWallClock;
    return first?.isCutOff(this.cutoffs) ? 0 : first?.atMs ?? Infinity;
  }

  get dueElapsedMs(): number {
    return this.#byElapsed.first?.atMs ?? Infinity;
  }

  add(end: PairEnd): void {
    this.#heapOf(end).add(end);
  }

  remove(end: PairEnd): void {
    const heap = this.#heapOf(end);
    heap.remove(end);
    if (end.lease === undefined || heap.size > 0) return;
    this.#byLease.delete(end.lease);
    end.lease.leave(this.#spaceName);
  }

  /** The space was dropped. */
  leaveLeases(): void {
    for (const lease of this.#byLease.keys()) lease.leave(this.#spaceName);
  }

  /** The next pair whose end has passed. */
  firstPast(now: Moment): PairEnd | undefined {
    for (const { first } of [this.#byWallClock, this.#byElapsed]) if (first?.isPast(now)) return first;
  }

  /** The keys of all pairs whose ends have passed, in no order. Valid until the next write. */
  *pastKeys(now: Moment): Generator<Uint8Array> {
    for (const { record } of this.#past(now)) yield this.#records.keyOf(record);
  }

  *#past(now: Moment): Generator<PairEnd> {
    for (const heap of [this.#byWallClock, this.#byElapsed]) yield* heap.firstWhile((end) => end.isPast(now));
    for (const [lease, heap] of this.#byLease) if (lease.isOver(now)) yield* heap.items();
  }

  /** The next pair that ends with this lease. */
  firstOf(lease: Lease): PairEnd | undefined {
    return this.#byLease.get(lease)?.first;
  }

  #heapOf({ kind, lease }: PairEnd): Heap<PairEnd> {
    if (lease === undefined) return kind === WALL_CLOCK ? this.#byWallClock : this.#byElapsed;
    let heap = this.#byLease.get(lease);
    if (heap === undefined) {
      this.#byLease.set(lease, heap = new Heap(this.#compare));
      lease.enter(this.#spaceName);
    }
    return heap;
  }
}
