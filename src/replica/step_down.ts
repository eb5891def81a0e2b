/**
 * Moves leadership away from a node that is alive but serves badly.
 *
 * Raft replaces a leader only when its heartbeats stop. A leader with a full disk keeps sending them, so it
 * would stay in office although two healthy followers could do its work. It therefore transfers leadership
 * itself if its disk is full, hung or much slower than a quorum's, or if it is still replaying its log when a
 * peer could serve clients. The successor may have the same problem, so attempts back off and rotate among
 * the voters.
 *
 * @module
 */
import {
  ackLatencyMs,
  findMember,
  type NodeId,
  preferKeptUp,
  RAFT_RULES,
  type RaftServer,
  type RaftView,
} from "../raft/mod.ts";
import type { DurableBatches } from "./durable_batches.ts";

/**
 * How long a leader's problem must last before it first tries to transfer leadership. A brief problem is not
 * worth an election.
 */
const INITIAL_DELAY_MS = 1_000;
/** Caps the backoff between attempts to transfer leadership, which matters when all disks are full. */
const MAX_DELAY_MS = 60_000;
/**
 * A leader's disk counts as slow only from this write latency up. A faster disk is never worth an election.
 */
const SLOW_DISK_MS = 50;
/**
 * If the leader's recent writes were fast, its disk counts as slow only once the current write has waited
 * this long.
 */
const HUNG_WRITE_MS = 1_000;
/**
 * A leader's disk counts as slow only if it takes at least this many times as long as the followers take to
 * acknowledge. That is far beyond the variation between similar disks, so that leadership does not circle
 * when all are slow.
 */
const SLOW_DISK_RATIO = 4;

/**
 * Whether this node is the leader, and a quorum without it acknowledges entries much sooner than its own
 * disk.
 */
export function isLeaderDiskSlow(
  raft: RaftServer,
  { latencyMs, waitingMs }: Pick<DurableBatches, "latencyMs" | "waitingMs">,
): boolean {
  if (!raft.isLeader || (latencyMs < SLOW_DISK_MS && waitingMs < HUNG_WRITE_MS)) return false;
  const view = raft.view();
  // Count the wait for the current disk write only if it includes log entries, which the followers write too.
  // Otherwise the followers have nothing to acknowledge, so their measured latencies are outdated, and their
  // disks may be just as slow by now.
  const ownMs = Math.max(latencyMs, view.log.durableIndex < view.lastLogIndex ? waitingMs : 0);
  const faster = responsiveVoters(view).filter(([, progress]) =>
    ownMs >= Math.max(SLOW_DISK_MS, SLOW_DISK_RATIO * ackLatencyMs(progress, view.nowMs))
  );
  return faster.length >=
    RAFT_RULES.quorum(view.configuration.members.filter(({ role }) => role === "voter").length);
}

/** The reason for a transfer that {@linkcode isLeaderDiskSlow} caused. */
export function describeSlowDisk(
  { latencyMs, waitingMs }: Pick<DurableBatches, "latencyMs" | "waitingMs">,
): string {
  const own = waitingMs >= Math.max(HUNG_WRITE_MS, latencyMs)
    ? `a disk write has waited ${Math.round(waitingMs)} ms`
    : `disk writes take ${Math.round(latencyMs)} ms`;
  return `${own}, and a quorum of followers is much faster`;
}

/**
 * Whether this node is the leader and is replaying its log, while another voter is up to date. Such a voter
 * has nothing to replay, so it will not transfer the leadership back.
 */
export function isReplayDelayingClients(raft: RaftServer): boolean {
  if (!raft.isLeader || !raft.isReplaying) return false;
  const view = raft.view();
  return responsiveVoters(view).some(([, { keptUpMs }]) => keptUpMs >= view.nowMs - view.electionTimeoutMs);
}

/**
 * Schedules the leadership transfers away from a leader that serves badly, with backoff. A target whose disk
 * is full or hung cannot win the election, because it cannot persist its vote.
 */
export class StepDownPolicy {
  #dueMs: number | undefined;
  #backoffMs = INITIAL_DELAY_MS;
  #attempts = 0;

  /**
   * Returns the transfer target if an attempt is due. Call it regularly. The backoff resets once the problem
   * ends.
   */
  next(hasProblem: boolean, raft: RaftServer, nowMs: number): NodeId | undefined {
    if (!hasProblem) {
      this.#backoffMs = INITIAL_DELAY_MS;
      this.#attempts = 0;
    }
    if (!hasProblem || !raft.isLeader) this.#dueMs = undefined;
    else this.#dueMs ??= nowMs + this.#backoffMs;
    if (this.#dueMs === undefined || nowMs < this.#dueMs) return undefined;
    this.#backoffMs = Math.min(this.#backoffMs * 2, MAX_DELAY_MS);
    this.#dueMs = nowMs + this.#backoffMs;
    return pickSuccessor(raft.view(), this.#attempts++);
  }
}

/**
 * Picks the target of a leadership transfer. The first attempt goes to the fastest suitable voter, and later
 * ones rotate, because that voter's disk may be full too.
 */
function pickSuccessor(view: RaftView, attempt: number): NodeId | undefined {
  const candidates = preferKeptUp(responsiveVoters(view), view.nowMs - view.electionTimeoutMs)
    .toSorted(([, a], [, b]) => ackLatencyMs(a, view.nowMs) - ackLatencyMs(b, view.nowMs));
  return candidates[attempt % candidates.length]?.[0];
}

function responsiveVoters({ progress, configuration, nowMs, electionTimeoutMs }: RaftView) {
  return [...progress ?? []].filter(([node, { lastContactMs, roundTripMs }]) =>
    findMember(configuration, node)?.role === "voter" &&
    nowMs - lastContactMs <= electionTimeoutMs + roundTripMs
  );
}
