/**
 * The timestamps that the leader logs with each batch. They are the state machine's only source of time.
 *
 * **Wall time** is the time that the clocks of a quorum of voters have reached; every message carries a
 * reading. Otherwise a leader whose clock is set to 2100 would expire every key with a deadline. No wall time
 * is logged while too few readings are available.
 *
 * That is the earliest that it can be, which suits a deadline. A delay must instead start at the latest that
 * it can be: if only two of three clocks are known, and they are ten minutes apart, either may be right. The
 * timestamp records the difference as its **uncertainty**.
 *
 * **Elapsed time** uses monotonic clocks and advances only while a leader can commit, so that a lease cannot
 * expire while its holder is unable to renew it. Each timestamp stores the delta since the previous one, so a
 * leader need not know the total. A new leader adds only the time from receiving the latest timestamp to its
 * last contact with the previous leader, which is never an overestimate.
 *
 * @module
 */
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { NodeId, Timestamp } from "../types.ts";

/**
 * How long a clock reading is valid, in election timeouts. Without expiry, an old wrong reading could form a
 * quorum with a current wrong one. A leader gets responses from a quorum more often than this.
 */
const READING_TIMEOUTS = 2;
const COMMIT_WAIT_DECAY = 0.8;

const NO_HEADERS: { readonly headers?: Uint8Array } = {};

/**
 * Advances the local clock from which log timestamps take their elapsed time, which measures TTLs. A leader
 * stays in office while a quorum's disks hang, so the time for which a commit is overdue is left out. Commits
 * that are slow but steady are not overdue. An overdue wait for a long-running command (`applyWaitMs`) is
 * left out too, because a lease holder renews again only after the response to its last renewal.
 */
export function advanceElapsedTime(state: ServerState, passedMs: number, applyWaitMs: number): void {
  const { clocks, role } = state;
  clocks.runningMs += passedMs;
  let waitMs = applyWaitMs;
  if (role.name === "leader" && state.commitIndex < state.log.lastIndex) {
    const { commitWait } = role;
    commitWait.currentMs += passedMs;
    waitMs = Math.max(waitMs, commitWait.currentMs - 2 * commitWait.previousMs);
  }
  const overdueMs = waitMs - state.electionTimeout.maxMs;
  if (overdueMs > 0) clocks.stampedMs += Math.min(overdueMs, passedMs);
}

/**
 * Records how long the latest commit took, and restarts the wait for the next. Call it when the leader's
 * commit index advances.
 */
export function recordCommit({ commitWait }: Leader): void {
  // Let the remembered commit wait decay slowly instead of replacing it. Pipelined batches commit in quick
  // succession even on a slow disk, so one short wait does not show that commits are fast.
  commitWait.previousMs = Math.max(commitWait.currentMs, commitWait.previousMs * COMMIT_WAIT_DECAY);
  commitWait.currentMs = 0;
}

/**
 * On a follower that has just heard from the leader, records that the cluster has a working leader
 * (`ledUpToMs`), unless the follower's latest entries are overdue to commit.
 */
export function recordWorkingLeader({ clocks, commitIndex, log, electionTimeout }: ServerState): void {
  const isOverdue = commitIndex < log.lastIndex &&
    clocks.runningMs - clocks.stampedMs > electionTimeout.maxMs;
  if (!isOverdue) clocks.ledUpToMs = clocks.runningMs;
}

/**
 * Returns timestamp headers for the next entry. It needs none if the time is certain, and less than 1 ms has
 * passed since the last.
 */
export function takeTimestamp(state: ServerState): { readonly headers?: Uint8Array } {
  const { clocks, options: { encodeTimestamp } } = state;
  // Add a timestamp if either elapsed time or wall time has advanced. Elapsed time pauses during a
  // process stall or an overdue commit, but wall time does not. Without its own timestamp, this entry would
  // get an earlier entry's wall time, and a deadline computed from that would come too soon.
  const sinceMs = Math.max(clocks.runningMs - clocks.stampedMs, clocks.uptimeMs - clocks.wallStampedMs);
  if (encodeTimestamp === undefined) return NO_HEADERS;
  const stamp = currentTimestamp(state);
  if (sinceMs < 1 && stamp.uncertaintyMs === undefined) return NO_HEADERS;
  clocks.wallStampedMs = clocks.uptimeMs;
  clocks.stampedMs = state.rules.countsTimeFrom(clocks.stampedMs + stamp.passedMs, clocks.stampedMs);
  return { headers: encodeTimestamp(stamp) };
}

/** Returns a new leader's first timestamp, which excludes the leaderless period. */
export function takeFirstTimestamp(state: ServerState): { readonly headers?: Uint8Array } {
  const { clocks, options: { encodeTimestamp } } = state;
  const passedMs = Math.floor(Math.max(0, clocks.ledUpToMs - clocks.stampedMs));
  clocks.stampedMs = state.rules.countsTimeFrom(clocks.runningMs, clocks.stampedMs);
  clocks.wallStampedMs = clocks.uptimeMs;
  if (encodeTimestamp === undefined) return NO_HEADERS;
  const isResumed = state.rules.followsResume(state.currentTerm - state.log.lastTerm);
  return { headers: encodeTimestamp({ ...createTimestamp(state, passedMs), isResumed }) };
}

/**
 * Returns the timestamp that would be logged now. Unlike `takeTimestamp`, it does not mark the elapsed time
 * as logged.
 */
export function currentTimestamp(state: ServerState): Timestamp {
  const { runningMs, stampedMs } = state.clocks;
  return createTimestamp(state, Math.floor(Math.max(0, runningMs - stampedMs)));
}

/** Records a reading of a peer's wall clock, or of this node's own. */
export function recordWallClock(state: ServerState, node: NodeId, wallMs: number): void {
  state.clocks.wall.record(node, wallMs, maxReadingAgeMs(state));
}

function maxReadingAgeMs(state: ServerState): number {
  return READING_TIMEOUTS * state.electionTimeout.maxMs;
}

/** Returns a timestamp with the voters' wall-clock time, which is 0 if too few readings are available. */
function createTimestamp(state: ServerState, passedMs: number): Timestamp {
  const { rules, quorum } = state;
  const times = state.voters.map((voter) => state.clocks.wall.estimateMs(voter, maxReadingAgeMs(state)));
  const timeMs = Math.max(0, Math.floor(rules.reachedTime(times, quorum)));
  const uncertaintyMs = timeMs && Math.floor(rules.latestTime(times, quorum)) - timeMs;
  return uncertaintyMs > 0 ? { timeMs, passedMs, uncertaintyMs } : { timeMs, passedMs };
}

/** On stepping down, records the last time that a quorum responded. */
export function recordLeadershipEnd(state: ServerState, leader: Leader): void {
  const lastContactMs = state.voters.map((voter) =>
    voter === state.id ? state.nowMs : leader.progress.get(voter)?.lastContactMs ?? -Infinity
  );
  const sinceMs = state.nowMs - state.rules.quorumIndex(lastContactMs, state.quorum);
  state.clocks.ledUpToMs = Math.max(state.clocks.ledUpToMs, state.clocks.runningMs - sinceMs);
}
