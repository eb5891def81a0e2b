/**
 * Makes what is due in the state machine happen even if nobody writes. Machines know the time only from the log, and
 * each batch of writes tells it. Where no batch comes, the leader writes an entry of its own.
 *
 * @module
 */
import type { ReplicatedState } from "../state_machine/mod.ts";
import type { RaftServer } from "../raft/mod.ts";
import { isClockJump } from "./clock_jumps.ts";

/** At most one such entry in this time, whatever is due: each costs every node a sync. */
const LEAST_GAP_MS = 20;
/**
 * Time that has passed and is not logged yet is lost when the nodes restart. So it is logged after this long, or after
 * a tenth of the time to the next end if that is more. Else a restart could double the time that a pair lives.
 */
const UNLOGGED_MS = 5_000;
const UNLOGGED_PART = 0.1;
/**
 * A new leader logs sooner: after a quarter of its tenure so far. Otherwise leaders that always restart before their
 * first such entry would keep a TTL from ever running out.
 */
const UNLOGGED_TENURE_RATIO = 0.25;
const MIN_UNLOGGED_MS = 250;
const CLOCK_CHECK_INTERVAL_MS = 1_000;

export class TimePassing {
  readonly #raft: RaftServer;
  readonly #store: ReplicatedState;
  #loggedMs = -Infinity;
  #leaderSinceMs = Infinity;
  #clockCheckedMs = -Infinity;

  constructor(raft: RaftServer, store: ReplicatedState) {
    this.#raft = raft;
    this.#store = store;
  }

  /** Writes down the time if something is due. */
  maybeLog(nowMs: number): void {
    this.#leaderSinceMs = this.#raft.isLeader ? Math.min(this.#leaderSinceMs, nowMs) : Infinity;
    if (this.dueMs(nowMs) > nowMs && !this.#checkForClockJump(nowMs)) return;
    this.#loggedMs = nowMs;
    this.#raft.step({ kind: "logTime" });
  }

  /** Lets an idle cluster follow and report a jump without waiting for the next write. */
  #checkForClockJump(nowMs: number): boolean {
    if (!this.#raft.isLeader || nowMs < this.#clockCheckedMs + CLOCK_CHECK_INTERVAL_MS) return false;
    this.#clockCheckedMs = nowMs;
    const { time, lastApplied } = this.#store;
    const { timeMs, passedMs } = this.#raft.timeStamp;
    return lastApplied === this.#raft.lastLogIndex && isClockJump(time.timeMs, timeMs, passedMs);
  }

  /** When to log the time; `Infinity` if that is not this node's job, or something is being written. */
  dueMs(nowMs: number): number {
    // Each turn asks this several times, so the cheapest check comes first.
    if (!this.#raft.isLeader) return Infinity;
    const { due, time, lastApplied } = this.#store;
    if (due === undefined || lastApplied < this.#raft.lastLogIndex) return Infinity;
    if (due.timeMs === Infinity && due.elapsedMs === Infinity) return Infinity;
    const { timeMs, passedMs } = this.#raft.timeStamp;
    const leftMs = due.elapsedMs - time.elapsedMs;
    const loggedTenureMs = nowMs - passedMs - this.#leaderSinceMs;
    const unloggedMs = leftMs === Infinity ? Infinity : Math.min(
      leftMs,
      Math.max(UNLOGGED_MS, leftMs * UNLOGGED_PART),
      Math.max(MIN_UNLOGGED_MS, Math.floor(loggedTenureMs * UNLOGGED_TENURE_RATIO)),
    );
    const missingMs = Math.min(due.timeMs - timeMs, unloggedMs - passedMs);
    return Math.max(nowMs + missingMs, this.#loggedMs + LEAST_GAP_MS);
  }
}
