/**
 * Purges that have taken effect, but whose jobs still use space.
 *
 * A purge of a million jobs cannot delete them in its own entry without holding up all other writes. So it
 * only records its version, for its scope and its states. A job of that scope and state that was last written
 * up to that version counts as gone, and so never moves again. Likewise, the counts of a group or a tenant
 * that were written up to that version count as 0. `sweeps.ts` then deletes the jobs.
 *
 * @module
 */
import { bytes, MAX_KEY_BYTES, record, type TypeOf, varint } from "../../../packraft/mod.ts";
import { QUEUE_STATES, type QueueState } from "../../encodings/mod.ts";
import type { QueueEntries } from "./entries.ts";
import { NO_JOBS, STATE_COUNTS, type StateCounts } from "./records.ts";

/**
 * The value of a "purge" key: for each state, the version of the last purge whose jobs may remain, or 0.
 * `start` is the key at which their deletion continues.
 */
export const PURGE_PROGRESS = record({
  ready: varint,
  delayed: varint,
  claimed: varint,
  failed: varint,
  start: bytes({ max: MAX_KEY_BYTES }),
});
export type PurgeProgress = TypeOf<typeof PURGE_PROGRESS>;

/** A queue, a tenant or a group. A name is empty for none. */
export interface Scope {
  readonly tenant: Uint8Array;
  readonly group: Uint8Array;
}

const EMPTY: Uint8Array = new Uint8Array();
export const WHOLE_QUEUE: Scope = { tenant: EMPTY, group: EMPTY };

/** The purges of one queue, for the duration of a command. */
export class Purges {
  readonly #entries: QueueEntries;
  #counts: StateCounts | undefined;
  #hasChanged = false;
  /** A sweep reads this key for every job, and takes 26 % more CPU time without this cache. */
  #wholeQueueKey: Uint8Array | undefined;

  constructor(entries: QueueEntries) {
    this.#entries = entries;
  }

  get hasAny(): boolean {
    return this.#entries.summary.purgeCount > 0;
  }

  /** The numbers of purged jobs that still use space. */
  get counts(): Readonly<StateCounts> {
    if (!this.hasAny) return NO_JOBS;
    const entries = this.#entries;
    return this.#counts ??= entries.read(entries.keys.single("purged"), STATE_COUNTS) ?? NO_JOBS;
  }

  /** The version up to which all jobs of a scope that are in this state are purged, or 0. */
  findVersion(state: QueueState, { tenant, group }: Scope = WHOLE_QUEUE): number {
    if (!this.hasAny) return 0;
    const entries = this.#entries;
    const find = (key: Uint8Array) => entries.read(key, PURGE_PROGRESS)?.[state] ?? 0;
    return Math.max(
      find(this.#wholeQueueKey ??= entries.keys.purge(EMPTY, EMPTY)),
      tenant.length && find(entries.keys.purge(tenant, EMPTY)),
      group.length && find(entries.keys.purge(tenant, group)),
    );
  }

  /** The states whose counts are out of date, if a scope's counts were written at `version`. */
  findPurgedStates(scope: Scope, counts: Readonly<StateCounts>, version: number): QueueState[] {
    if (!this.hasAny) return [];
    return QUEUE_STATES.filter((state) => counts[state] > 0 && version <= this.findVersion(state, scope));
  }

  /** Purges the jobs of a scope in each state whose count is not 0. */
  add({ tenant, group }: Scope, counts: Readonly<StateCounts>): void {
    const entries = this.#entries;
    const key = entries.keys.purge(tenant, group);
    const progress = { ...entries.read(key, PURGE_PROGRESS) ?? NO_JOBS, start: EMPTY };
    const totals = { ...this.counts };
    for (const state of QUEUE_STATES) {
      if (counts[state] > 0) progress[state] = entries.now.index;
      totals[state] += counts[state];
    }
    entries.write(key, PURGE_PROGRESS, progress);
    this.#counts = totals;
    this.#hasChanged = true;
  }

  /** Records that a purged job no longer uses space. */
  onDeleted(state: QueueState): void {
    const { counts } = this;
    this.#counts = { ...counts, [state]: Math.max(0, counts[state] - 1) };
    this.#hasChanged = true;
  }

  /** Forgets a purge, once none of its jobs remains. */
  remove(key: Uint8Array): void {
    this.#entries.delete(key);
    this.#hasChanged = true;
  }

  /** Writes the counts, once for all that a command has changed. */
  save(): void {
    if (!this.#hasChanged) return;
    const key = this.#entries.keys.single("purged");
    if (this.hasAny) this.#entries.write(key, STATE_COUNTS, this.counts);
    else this.#entries.delete(key);
  }
}
