/**
 * What a leader writes into the log about time, once for each batch of entries. State machines read no clock, and know
 * the time only from here.
 *
 * **The time of day** is what the clocks of a majority of the voters have reached. Each node says with every message
 * what its clock shows. So no leader has to be right. Otherwise a leader in the year 2100 would end everything that
 * expires. While too few clocks are known, the log gets no time of day.
 *
 * **How much time has passed** counts only while somebody leads, by clocks that nobody sets: what ends after some
 * number of seconds must not end before its holder could have asked for more. Each stamp says how much time has passed
 * since the one before, so that no leader needs to know the sum. A new leader adds only what it can vouch for: the time
 * from when it got the newest stamp to when it last heard its leader. That is never more than has passed.
 *
 * @module
 */
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { TimeStamp } from "../types.ts";

/**
 * For how many election timeouts the reading of a clock counts. Else a clock that was wrong last year would make a
 * majority with one that is wrong today. A leader hears a majority more often than that.
 */
const READING_TIMEOUTS = 2;

const NOTHING: { readonly headers?: Uint8Array } = {};

/** What a leader that writes now has to say about time, as headers of an entry; nothing if there is nothing new. */
export function takeStamp(state: ServerState): { readonly headers?: Uint8Array } {
  const { clocks, options: { encodeTimeStamp } } = state;
  if (encodeTimeStamp === undefined || clocks.ranMs - clocks.stampedMs < 1) return NOTHING;
  const stamp = timeStampOf(state);
  clocks.stampedMs = state.rules.countsTimeFrom(clocks.stampedMs + stamp.passedMs, clocks.stampedMs);
  return { headers: encodeTimeStamp(stamp) };
}

/** The first stamp of a leader: nobody has led since it heard the leader before it. */
export function takeFirstStamp(state: ServerState): { readonly headers?: Uint8Array } {
  const { clocks, options: { encodeTimeStamp } } = state;
  const passedMs = Math.floor(Math.max(0, clocks.ledUpToMs - clocks.stampedMs));
  clocks.stampedMs = state.rules.countsTimeFrom(clocks.ranMs, clocks.stampedMs);
  return encodeTimeStamp === undefined
    ? {}
    : { headers: encodeTimeStamp({ timeMs: majorityTimeMs(state), passedMs }) };
}

/** What a leader would write if it wrote now. */
export function timeStampOf(state: ServerState): TimeStamp {
  const { ranMs, stampedMs } = state.clocks;
  return { timeMs: majorityTimeMs(state), passedMs: Math.floor(ranMs - stampedMs) };
}

/** What a majority of clocks has reached; 0 if too few are known. */
function majorityTimeMs(state: ServerState): number {
  const maxAgeMs = READING_TIMEOUTS * state.options.electionTimeoutMs.max;
  const times = state.voters.map((voter) => state.clocks.wallMsOf(voter, maxAgeMs));
  return Math.max(0, Math.floor(state.rules.reachedTime(times, state.quorum)));
}

/** This server no longer leads. It led for as long as a majority answered. */
export function noteLedUpTo(state: ServerState, leader: Leader): void {
  const heardMs = state.voters.map((voter) =>
    voter === state.id ? state.nowMs : leader.progress.get(voter)?.heardMs ?? -Infinity
  );
  const sinceMs = state.nowMs - state.rules.quorumIndex(heardMs, state.quorum);
  state.clocks.ledUpToMs = Math.max(state.clocks.ledUpToMs, state.clocks.ranMs - sinceMs);
}
