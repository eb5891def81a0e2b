/**
 * The state that the log gives the key-value store: spaces with their pairs, leases, and the time up to which ended
 * pairs are gone.
 *
 * @module
 */
import { type EntryPlace, type LoggedTime, mixed, scrambled } from "../state_machine/mod.ts";
import { type ExpiryCutoff, Leases, type Moment } from "./expiry/leases.ts";
import type { OldData } from "./engine/retained_data.ts";
import type { PairEnd, PairEnds } from "./expiry/key_expiry.ts";
import type { PairStore } from "./engine/entry_store.ts";
import { type Space, Spaces } from "./engine/databases.ts";
import type { Watches } from "./watch/watches.ts";

/** How many pairs and leases are removed at once after their end. This takes some milliseconds. */
export const REMOVED_AT_ONCE = 500;

export class KeyValueState {
  readonly hashSeed: number;
  readonly spaces: Spaces;
  readonly leases = new Leases();
  /** An entry's version minus its log index. Imports raise it, because a running Raft log cannot skip indexes. */
  versionOffset = 0;
  #timeMs = 0;
  #elapsedMs = 0;
  #index = 0;
  #cutoffs: readonly ExpiryCutoff[] = [];
  /** The values above as one object. Made on demand, because most writes do not need it. */
  #now: Moment | undefined;
  /** The digest of both times. They change once for a batch, and the digest is asked for after each command. */
  #timeDigest = 0;
  #cutoffsDigest = 0;

  /**
   * @param hashSeed a number that clients do not know
   * @param watches hears of all changes
   */
  constructor(hashSeed: number, watches: Watches, oldData: OldData<PairStore>) {
    this.hashSeed = hashSeed;
    this.spaces = new Spaces(hashSeed, watches, oldData);
  }

  /** Whatever ended before this moment is gone, even if its memory has not been freed yet. */
  get now(): Moment {
    return this.#now ??= {
      timeMs: this.#timeMs,
      elapsedMs: this.#elapsedMs,
      index: this.#index,
      cutoffs: this.#cutoffs,
    };
  }

  get digest(): number {
    const offsetDigest = this.versionOffset === 0 ? 0 : scrambled(mixed(1, this.versionOffset));
    return (offsetDigest + this.spaces.digest + this.leases.digest + this.#timeDigest +
      this.#cutoffsDigest) >>> 0;
  }

  /** When something must be removed that no write removes. */
  get due(): LoggedTime | undefined {
    const { dueTimeMs } = this.spaces;
    // Expired keys stay due even if the next entry moves the time back.
    const timeMs = dueTimeMs <= this.#timeMs ? 0 : dueTimeMs;
    const elapsedMs = Math.min(this.spaces.dueElapsedMs, this.leases.first?.dueMs ?? Infinity);
    return Math.min(timeMs, elapsedMs) === Infinity ? undefined : { timeMs, elapsedMs };
  }

  /** Whether a space may hold pairs whose ends have passed: they are not removed all at once. */
  mayHavePast({ ends }: PairStore): boolean {
    return ends.firstPast(this.now) !== undefined || this.leases.first?.isOver(this.now) === true;
  }

  /** Moves the time of the store to that of an entry. */
  advance({ timeMs, elapsedMs, index }: EntryPlace): void {
    this.#index = index + this.versionOffset;
    this.#now = undefined;
    if (timeMs === this.#timeMs && elapsedMs === this.#elapsedMs) return;
    this.#updateCutoffs(timeMs);
    this.#timeMs = timeMs;
    this.#elapsedMs = elapsedMs;
    this.#timeDigest = timeMs + elapsedMs > 0 ? scrambled(mixed(mixed(0, timeMs), elapsedMs)) : 0;
  }

  /** Expired keys are removed in batches, so some may remain when the time moves back. They must not reappear. */
  #updateCutoffs(nextTimeMs: number): void {
    if (this.#cutoffs.length > 0 && this.spaces.dueTimeMs > 0) this.setCutoffs([]);
    if (nextTimeMs < this.#timeMs && this.spaces.dueTimeMs <= this.#timeMs) {
      this.setCutoffs([...this.#cutoffs, { beforeVersion: this.#index, timeMs: this.#timeMs }]);
    }
  }

  setCutoffs(cutoffs: readonly ExpiryCutoff[]): void {
    this.#cutoffs = cutoffs;
    this.#now = undefined;
    this.#cutoffsDigest = cutoffs.reduce(
      (digest, { beforeVersion, timeMs }) => scrambled(mixed(mixed(digest, beforeVersion), timeMs)),
      0,
    );
    this.spaces.setCutoffs(cutoffs);
  }

  /**
   * Removes what has ended, up to the limit for one step. Leases have a limit of their own: else those who wait for a
   * lock would wait for all pairs that expire.
   */
  removePast(): void {
    const { now, spaces } = this;
    const isDue = spaces.dueTimeMs <= now.timeMs || spaces.dueElapsedMs <= now.elapsedMs;
    if (isDue) this.removeExpired(spaces.inUse(), REMOVED_AT_ONCE);
    this.removeEndedLeases(REMOVED_AT_ONCE);
  }

  /** Removes up to `most` pairs whose time is up. */
  removeExpired(spaces: readonly Space[], most: number): void {
    this.#removePairs(spaces, most, (ends) => ends.firstPast(this.now));
  }

  /** Removes the pairs of each lease that is over, then the lease: up to `most` of both together. */
  removeEndedLeases(most: number): void {
    const { now, leases } = this;
    for (let left = most; left > 0 && leases.first?.isOver(now); left--) {
      const lease = leases.first;
      left = this.#removePairs(this.spaces.of(lease), left, (ends) => ends.firstOf(lease));
      if (left > 0) leases.remove(lease);
    }
  }

  /** Returns how many more may be removed in this step. */
  #removePairs(
    spaces: Iterable<Space>,
    most: number,
    next: (ends: PairEnds) => PairEnd | undefined,
  ): number {
    let left = most;
    for (const space of spaces) {
      const { pairs } = space;
      const leftBefore = left;
      for (let end = next(pairs.ends); end !== undefined && left > 0; end = next(pairs.ends)) {
        pairs.deleteEnded(end, this.now);
        left--;
      }
      if (left < leftBefore) this.spaces.recount(space);
      if (left === 0) break;
    }
    return left;
  }
}
