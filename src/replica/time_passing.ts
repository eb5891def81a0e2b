/**
 * Makes what is due in the state machine happen even if nobody writes. Machines know the time only from the log, and
 * each batch of writes tells it. Where no batch comes, the leader writes an entry of its own.
 *
 * @module
 */
import type { ReplicatedState } from "../machine/mod.ts";
import type { RaftServer } from "../raft/mod.ts";

/** At most one such entry in this time, whatever is due: each costs every node a sync. */
const LEAST_GAP_MS = 20;
/**
 * Time that has passed and is not logged yet is lost when the nodes restart. So it is logged after this long, or after
 * a tenth of the time to the next end if that is more. Else a restart could double the time that a pair lives.
 */
const UNLOGGED_MS = 5_000;
const UNLOGGED_PART = 0.1;

export class TimePassing {
  readonly #raft: RaftServer;
  readonly #store: ReplicatedState;
  #loggedMs = -Infinity;

  constructor(raft: RaftServer, store: ReplicatedState) {
    this.#raft = raft;
    this.#store = store;
  }

  /** Writes down the time if something is due. */
  maybeLog(nowMs: number): void {
    if (this.dueMs(nowMs) > nowMs) return;
    this.#loggedMs = nowMs;
    this.#raft.step({ kind: "logTime" });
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
    const unloggedMs = Math.min(leftMs, Math.max(UNLOGGED_MS, leftMs * UNLOGGED_PART));
    const missingMs = Math.min(due.timeMs - timeMs, unloggedMs - passedMs);
    return Math.max(nowMs + missingMs, this.#loggedMs + LEAST_GAP_MS);
  }
}
