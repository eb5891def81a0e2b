/**
 * How old a server's state may be. A stale read asks no other server, so its answer says this age.
 *
 * The promise: if a server says that its state is at most a certain age, then the state has every write that was
 * answered before that moment. A message does not tell when its leader sent it: it may have waited in the network, or
 * for seconds in front of a process that stood still. So a server trusts only its own clock, and only readings of it
 * that have come back:
 *
 * 1. With each answer to its leader a follower says what its clock shows.
 * 2. The leader sends the newest of these readings back when it is sure that nobody else led at that moment.
 * 3. When the follower has applied what is committed by that message, its state is current as of that reading.
 *
 * Why that is so: take a write that was answered before the clock showed this reading. It was committed by then. If
 * this leader committed it, the leader's commitIndex covers it. If an earlier leader did, it stands in this leader's
 * log before the leader's first entry, and the commitIndex covers it once that entry is committed. No later leader can
 * have done it: a majority would have elected that one, but a majority followed this leader at that moment or after it.
 * This majority is made of the leader itself, the follower that asks (its answer says whom it followed when it read its
 * clock), and the followers that have answered a round which began after the reading came. Of three servers the first
 * two are enough, so the next message brings the reading back.
 *
 * A leader has to ask too: it may have been deposed without knowing. It reads its own clock as if it were one more
 * follower, and each heartbeat begins a round.
 *
 * Elections go by another clock. That one may stand still with the machine; this one must not.
 *
 * @module
 */
import type { Readings } from "./clock_readings.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { NodeId } from "../types.ts";

/** A state that is older than both of these is not merely late: an election or a slow disk takes less. */
const OUT_OF_TOUCH_MS = 5_000;
const OUT_OF_TOUCH_TIMEOUTS = 10;

// --------------------------------------------------------------------------------------- the leader

/** A server that follows this leader has read its clock. */
export function noteReading(leader: Leader, readings: Readings, clockMs: number): void {
  const newest = { clockMs, round: leader.reads.round + 1 };
  readings.newest = newest;
  if (readings.first === undefined || readings.first.round === newest.round) readings.first = newest;
}

/** The newest reading of `node` at which this server surely led; 0 if there is none. */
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

function isConfirmed(state: ServerState, leader: Leader, asker: NodeId, round: number): boolean {
  let followed = 0;
  for (const voter of state.voters) {
    const hasFollowed = voter === state.id || voter === asker ||
      (leader.progress.get(voter)?.readRound ?? 0) >= round;
    if (hasFollowed) followed++;
  }
  return state.rules.mayTellAge(followed, state.quorum);
}

/** A leader reads its own clock: how old is its own state? */
export function readOwnClock(state: ServerState, leader: Leader): void {
  noteReading(leader, leader.readings, ownClockMs(state));
  noteCurrent(state, currentAtMs(state, leader, state.id, leader.readings), state.commitIndex);
}

// --------------------------------------------------------------------------------------------- both

/** What this server's clock shows, as it tells others. */
export function ownClockMs(state: ServerState): number {
  return state.options.clockOrigin + Math.floor(state.steadyMs);
}

/**
 * Every write that was answered before this server's clock showed `clockMs` is at or before the entry `upTo`. The
 * server keeps one such message until it has applied that much: if newer ones took its place, a busy server would never
 * get there.
 */
export function noteCurrent(state: ServerState, clockMs: number, upTo: number): void {
  const askedMs = clockMs - state.options.clockOrigin;
  // Nothing is known, or an earlier life of this server asked.
  if (clockMs === 0 || askedMs < 0 || askedMs > state.steadyMs) return;
  const sinceMs = state.rules.currentSince(askedMs, state.steadyMs);
  if (upTo <= state.lastApplied) freshen(state, sinceMs);
  else if (upTo < (state.applying?.upTo ?? Infinity)) state.applying = { upTo, sinceMs };
}

/** More is applied. */
export function maybeFreshen(state: ServerState): void {
  const { applying } = state;
  if (applying === undefined || applying.upTo > state.lastApplied) return;
  state.applying = undefined;
  freshen(state, applying.sinceMs);
}

function freshen(state: ServerState, sinceMs: number): void {
  state.currentMs = Math.max(state.currentMs ?? 0, sinceMs);
}

/** How old the state may be; undefined if this server has never had all that was committed. */
export function ageMsOf({ currentMs, steadyMs }: ServerState): number | undefined {
  return currentMs === undefined ? undefined : steadyMs - currentMs;
}

/** Whether this server has not known for long what is committed. One that has never known it counts from its start. */
export function isOutOfTouch({ currentMs = 0, steadyMs, options }: ServerState): boolean {
  const limitMs = Math.max(OUT_OF_TOUCH_MS, OUT_OF_TOUCH_TIMEOUTS * options.electionTimeoutMs.max);
  return steadyMs - currentMs > limitMs;
}
