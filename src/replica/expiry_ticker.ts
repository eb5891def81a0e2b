/**
 * Drives expiry in an idle cluster. State machines get the time only from the log, where every batch carries
 * a timestamp. When there are no writes, the leader appends a time-only entry.
 *
 * @module
 */
import type { ReplicatedState } from "../state_machine/mod.ts";
import type { RaftServer } from "../raft/mod.ts";
import { isClockJump } from "./clock_jumps.ts";

/**
 * The minimum interval between the entries that only log the time, each of which costs every node an fsync.
 */
const MIN_INTERVAL_MS = 20;
/**
 * While a TTL is running, a leader logs the elapsed time at the latest after this long, or after a tenth of
 * the time until the next expiry if that is longer. Elapsed time that has not been logged is lost on restart,
 * which could double a key's TTL.
 */
const UNLOGGED_MS = 5_000;
const UNLOGGED_TTL_RATIO = 0.1;
/**
 * A new leader logs the elapsed time sooner than usual: after this fraction of its tenure so far. Otherwise
 * leaders that always restart before their first time entry would keep a TTL from ever running out.
 */
const UNLOGGED_TENURE_RATIO = 0.25;
const MIN_UNLOGGED_MS = 250;
const CLOCK_CHECK_INTERVAL_MS = 1_000;

export class ExpiryTicker {
  readonly #raft: RaftServer;
  readonly #store: ReplicatedState;
  #loggedMs = -Infinity;
  #leaderSinceMs = Infinity;
  #clockCheckedMs = -Infinity;
  #estimatedMs = 0;

  constructor(raft: RaftServer, store: ReplicatedState) {
    this.#raft = raft;
    this.#store = store;
    store.estimateElapsedMs = () => this.#updateEstimate();
  }

  /**
   * Updates and returns the estimate of the cluster's elapsed time: the applied time plus the time that has
   * not been logged. A timestamp that is logged but not yet applied is in neither part, so the estimate is
   * kept from falling while any entry is unapplied.
   */
  #updateEstimate(): number {
    const { time, lastApplied } = this.#store;
    const minMs = lastApplied < this.#raft.lastLogIndex ? this.#estimatedMs : 0;
    return this.#estimatedMs = Math.max(minMs, time.elapsedMs + this.#raft.unloggedMs);
  }

  /** Appends a time entry if one is due, or to carry a new storage quota. */
  maybeLog(nowMs: number, quotas?: { readonly isEntryDue: boolean }): void {
    this.#updateEstimate();
    this.#leaderSinceMs = this.#raft.isLeader ? Math.min(this.#leaderSinceMs, nowMs) : Infinity;
    const isQuotaDue = this.#raft.isLeader && this.#store.lastApplied === this.#raft.lastLogIndex &&
      nowMs >= this.#loggedMs + MIN_INTERVAL_MS && quotas?.isEntryDue;
    if (!isQuotaDue && this.dueMs(nowMs) > nowMs && !this.#checkForClockJump(nowMs)) return;
    this.#loggedMs = nowMs;
    this.#raft.step({ kind: "logTime" });
  }

  /**
   * Whether this leader's wall clock has jumped since the last logged time. It is checked at most once a
   * second, and only when every entry is applied. This lets an idle cluster follow and report a jump without
   * waiting for the next write.
   */
  #checkForClockJump(nowMs: number): boolean {
    if (!this.#raft.isLeader || nowMs < this.#clockCheckedMs + CLOCK_CHECK_INTERVAL_MS) return false;
    this.#clockCheckedMs = nowMs;
    const { time, lastApplied } = this.#store;
    const { timeMs, passedMs } = this.#raft.timestamp;
    return lastApplied === this.#raft.lastLogIndex && isClockJump(time.timeMs, timeMs, passedMs);
  }

  /** When the next time entry is due; `Infinity` if this node is not the leader or has unapplied entries. */
  dueMs(nowMs: number): number {
    // Called several times per iteration, so the cheapest check comes first.
    if (!this.#raft.isLeader || this.#store.lastApplied < this.#raft.lastLogIndex) return Infinity;
    const { nextDeadline: due, time } = this.#store;
    if (due === undefined) return Infinity;
    if (due.timeMs === Infinity && due.elapsedMs === Infinity) return Infinity;
    const { timeMs, passedMs } = this.#raft.timestamp;
    const remainingMs = due.elapsedMs - time.elapsedMs;
    const loggedTenureMs = nowMs - passedMs - this.#leaderSinceMs;
    const unloggedMs = remainingMs === Infinity ? Infinity : Math.min(
      remainingMs,
      Math.max(UNLOGGED_MS, remainingMs * UNLOGGED_TTL_RATIO),
      Math.max(MIN_UNLOGGED_MS, Math.floor(loggedTenureMs * UNLOGGED_TENURE_RATIO)),
    );
    const delayMs = Math.min(due.timeMs - timeMs, unloggedMs - passedMs);
    return Math.max(nowMs + delayMs, this.#loggedMs + MIN_INTERVAL_MS);
  }
}
