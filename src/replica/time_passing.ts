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
    const missingMs = Math.min(due.timeMs - timeMs, due.elapsedMs - time.elapsedMs - passedMs);
    return Math.max(nowMs + missingMs, this.#loggedMs + LEAST_GAP_MS);
  }
}
