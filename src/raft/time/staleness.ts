/**
 * Computes the staleness bound that accompanies a stale read.
 *
 * Guarantee: a state reported as at most T old includes every write acknowledged more than T ago. A message
 * may have been delayed in the network or queued behind a stalled process, so its arrival time proves
 * nothing. A server relies only on round trips of its own clock readings:
 *
 * 1. A follower includes a clock reading in each response.
 * 2. The leader echoes the latest reading at which no other leader can have existed.
 * 3. Once the follower has applied that message's commit index, its state is current as of the reading.
 *
 * Proof: a write acknowledged before the reading was committed by then. If this leader committed it, the
 * commit index covers it. If an earlier leader did, it precedes this leader's first entry, and is covered
 * once that entry commits. A later leader cannot have, because a quorum still followed this one at or after
 * the reading. That quorum consists of the leader, the follower itself (whose response shows which leader it
 * followed) and the followers that acknowledged a round started after the reading arrived. With three voters
 * the first two suffice, so the next message echoes the reading.
 *
 * The leader may have been deposed, so it confirms its own readings the same way, through heartbeat rounds.
 *
 * Unlike the election clock, this clock must keep running while the host is suspended.
 *
 * @module
 */
import type { Readings } from "./clock_readings.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { NodeId } from "../types.ts";

/**
 * A server is out of sync once its staleness exceeds both this time and `OUT_OF_SYNC_TIMEOUTS` election
 * timeouts. That is more than an election or a slow disk would explain.
 */
const OUT_OF_SYNC_MS = 5_000;
const OUT_OF_SYNC_TIMEOUTS = 10;
/**
 * The minimum time without a leader before a server counts as cut off from the cluster. It is short enough
 * for a client to renew a lease of 5 s at another node.
 */
const CUT_OFF_MS = 2_500;
/**
 * How many election timeouts a failover may take: one to notice that the leader is gone, and two for an
 * election that has to be repeated.
 */
const TIMEOUTS_PER_FAILOVER = 3;

// --------------------------------------------------------------------------------------- the leader

/** Records a server's clock reading on the leader, for the next heartbeat round to confirm. */
export function recordReading(leader: Leader, readings: Readings, clockMs: number): void {
  const newest = { clockMs, round: leader.reads.round + 1 };
  readings.newest = newest;
  if (readings.first === undefined || readings.first.round === newest.round) readings.first = newest;
}

/**
 * Returns the latest clock reading from `node` at whose time this server was provably still the leader, or 0.
 */
export function currentAtMs(state: ServerState, leader: Leader, node: NodeId, readings: Readings): number {
  if (!state.rules.mayServeReads(state.commitIndex, leader.termStartIndex)) return 0;
  const { first, newest } = readings;
  if (newest !== undefined && isConfirmed(state, leader, node, newest.round)) {
    readings.confirmedMs = newest.clockMs;
    readings.first = readings.newest = undefined;
  } else if (first !== undefined && first !== newest && isConfirmed(state, leader, node, first.round)) {
    readings.confirmedMs = first.clockMs;
    readings.first = newest;
  }
  return readings.confirmedMs;
}

function isConfirmed(state: ServerState, leader: Leader, requester: NodeId, round: number): boolean {
  let followed = 0;
  for (const voter of state.voters) {
    const hasFollowed = voter === state.id || voter === requester ||
      (leader.progress.get(voter)?.readRound ?? 0) >= round;
    if (hasFollowed) followed++;
  }
  return state.rules.mayConfirmFreshness(followed, state.quorum);
}

/** Updates the leader's own staleness bound. */
export function readOwnClock(state: ServerState, leader: Leader): void {
  recordReading(leader, leader.readings, ownClockMs(state));
  recordFreshness(state, currentAtMs(state, leader, state.id, leader.readings), state.commitIndex);
}

// --------------------------------------------------------------------------------------------- both

/** The clock reading to send to peers. */
export function ownClockMs(state: ServerState): number {
  return state.options.clockOrigin + Math.floor(state.monotonicMs);
}

/**
 * Records that index `upTo` covers every write acknowledged before `clockMs`, one of this server's own clock
 * readings. The staleness bound improves once that index is applied. Until then, higher indexes are ignored:
 * if they replaced the pending one, a busy server would never reach any.
 */
export function recordFreshness(state: ServerState, clockMs: number, upTo: number): void {
  const readingMs = clockMs - state.options.clockOrigin;
  // Ignore a missing clock reading (0), or one that this server made before it restarted.
  if (clockMs === 0 || readingMs < 0 || readingMs > state.monotonicMs) return;
  const sinceMs = state.rules.currentSince(readingMs, state.monotonicMs);
  // Lag caused by applying a long-running command does not make this node out of sync. The command delays all
  // nodes alike, so clients would gain nothing by moving to another.
  if (state.isInLongApply && !isOutOfSync(state)) state.excusedMs = Math.max(state.excusedMs, sinceMs);
  if (upTo <= state.lastApplied) freshen(state, sinceMs);
  else if (upTo < (state.applying?.upTo ?? Infinity)) state.applying = { upTo, sinceMs };
}

/**
 * Updates the staleness bound if the index that it was waiting for is now applied. Call it after
 * `lastApplied` advances.
 */
export function maybeFreshen(state: ServerState): void {
  const { applying } = state;
  if (applying === undefined || applying.upTo > state.lastApplied) return;
  state.applying = undefined;
  freshen(state, applying.sinceMs);
}

function freshen(state: ServerState, sinceMs: number): void {
  state.currentMs = Math.max(state.currentMs ?? 0, sinceMs);
}

/** Returns the staleness bound, or undefined if this server has not caught up since startup. */
export function stalenessMs({ currentMs, monotonicMs }: ServerState): number | undefined {
  return currentMs === undefined ? undefined : monotonicMs - currentMs;
}

/** Whether the state has been stale for abnormally long. Measured from startup if it has never caught up. */
export function isOutOfSync({ currentMs = 0, excusedMs, monotonicMs, options }: ServerState): boolean {
  return monotonicMs - Math.max(currentMs, excusedMs) > outOfSyncMs(options);
}

/**
 * Whether this server has had no leader for so long that its local state is the best that it can offer.
 * Unlike being out of sync, this is never caused by lag alone. The wait grows with the election timeout but
 * is capped, because a node's own full disk also lengthens that timeout.
 */
export function isCutOff(state: ServerState): boolean {
  return state.nowMs - state.leaderSeenMs > Math.min(cutOffMs(state), outOfSyncMs(state.options));
}

/**
 * Whether this server has had no leader for longer than even a slow election takes, or receives a leader's
 * messages without keeping up, as over a link that works in only one direction.
 */
export function hasLostLeader(state: ServerState): boolean {
  const behindMs = isOutOfSync(state) ? stalenessMs(state) ?? state.monotonicMs : 0;
  return Math.max(state.nowMs - state.leaderSeenMs, behindMs) > cutOffMs(state);
}

/**
 * Returns how long a server may be without a leader before an election no longer explains it: 2.7 s by
 * default. It grows with the election timeout, which adapts to slow disks and links.
 */
function cutOffMs({ options, electionTimeout }: ServerState): number {
  return Math.max(
    CUT_OFF_MS,
    OUT_OF_SYNC_TIMEOUTS * options.electionTimeoutMs.max,
    TIMEOUTS_PER_FAILOVER * electionTimeout.maxMs,
  );
}

function outOfSyncMs({ electionTimeoutMs }: ServerState["options"]): number {
  return Math.max(OUT_OF_SYNC_MS, OUT_OF_SYNC_TIMEOUTS * electionTimeoutMs.max);
}
