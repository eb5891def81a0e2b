/**
 * Leases. All pairs that were set with a lease go when its time is over; leaders log the time. The holder renews the
 * lease while it is alive.
 *
 * A lease that has ended stays until its pairs are removed, some at a time. Nobody can see them any more.
 *
 * @module
 */
import { mixed, mixText, scrambled } from "../../state_machine/mod.ts";
import { Heap, type HeapItem } from "./heap.ts";

/**
 * Records that wall-clock time had reached `timeMs` before it moved back. Keys written before `beforeVersion` that had
 * expired by then stay expired while they wait for removal.
 */
export interface ExpiryCutoff {
  readonly beforeVersion: number;
  readonly timeMs: number;
}

/** A moment in the life of a store. Whatever ended before it is gone. */
export interface Moment {
  readonly timeMs: number;
  readonly elapsedMs: number;
  /** Oldest first. Almost always empty. */
  readonly cutoffs: readonly ExpiryCutoff[];
  /** The version of the entry that led to this moment: its log index plus the version offset. */
  readonly index: number;
}

export class Lease implements HeapItem {
  place = 0;
  /** The index of the entry that granted the lease. */
  readonly id: number;
  /** The name of the identity that created the lease; "" if it needed no credentials. */
  readonly owner: string;
  readonly ttlMs: number;
  /** The end of the lease in elapsed time. */
  endsAtMs: number;
  /** The index of the entry that ended the lease early. */
  endedBy = Infinity;
  /** The spaces that have pairs with it, sorted. There may be a thousand others. */
  spaceNames: readonly string[] = [];

  constructor(id: number, owner: string, ttlMs: number, endsAtMs: number) {
    this.id = id;
    this.owner = owner;
    this.ttlMs = ttlMs;
    this.endsAtMs = endsAtMs;
  }

  enter(space: string): void {
    const place = this.spaceNames.findLastIndex((name) => name < space) + 1;
    this.spaceNames = this.spaceNames.toSpliced(place, 0, space);
  }

  leave(space: string): void {
    this.spaceNames = this.spaceNames.toSpliced(this.spaceNames.indexOf(space), 1);
  }

  isOver({ elapsedMs, index }: Moment): boolean {
    return this.endsAtMs <= elapsedMs || this.endedBy <= index;
  }

  /** When the store has to act on the lease; 0 for one that was ended early. */
  get dueMs(): number {
    return this.endedBy === Infinity ? this.endsAtMs : 0;
  }
}

export class Leases {
  readonly #byId = new Map<number, Lease>();
  readonly #byEnd = new Heap<Lease>((a, b) => a.dueMs - b.dueMs || a.id - b.id);
  #digest = 0;

  get count(): number {
    return this.#byId.size;
  }

  /** The sum of the digests of all leases. */
  get digest(): number {
    return this.#digest;
  }

  /** The lease that ends first or has ended. */
  get first(): Lease | undefined {
    return this.#byEnd.first;
  }

  /** All leases in the order in which they were granted. */
  all(): readonly Lease[] {
    return [...this.#byId.values()];
  }

  get(id: number): Lease | undefined {
    return this.#byId.get(id);
  }

  add(lease: Lease): void {
    this.#byId.set(lease.id, lease);
    this.#byEnd.add(lease);
    this.#digest = (this.#digest + digestOfLease(lease)) | 0;
  }

  renew(lease: Lease, elapsedMs: number): void {
    this.#change(lease, () => lease.endsAtMs = endAfter(elapsedMs, lease.ttlMs));
  }

  end(lease: Lease, index: number): void {
    this.#change(lease, () => lease.endedBy = index);
  }

  remove(lease: Lease): void {
    this.#byId.delete(lease.id);
    this.#byEnd.remove(lease);
    this.#digest = (this.#digest - digestOfLease(lease)) | 0;
  }

  #change(lease: Lease, change: () => void): void {
    this.#digest = (this.#digest - digestOfLease(lease)) | 0;
    change();
    this.#byEnd.moved(lease);
    this.#digest = (this.#digest + digestOfLease(lease)) | 0;
  }
}

/** A time beyond the greatest safe number never comes. */
export function endAfter(elapsedMs: number, ttlMs: number): number {
  return Math.min(elapsedMs + ttlMs, Number.MAX_SAFE_INTEGER);
}

function digestOfLease({ id, owner, ttlMs, dueMs }: Lease): number {
  return scrambled(mixText(mixed(mixed(mixed(0, id), ttlMs), dueMs), owner));
}
