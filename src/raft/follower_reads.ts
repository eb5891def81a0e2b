/**
 * Linearizable reads on followers and learners (thesis 6.4). Read `reads.ts` first.
 *
 * A follower requests the read index from the leader, and then waits until it has applied that index. One
 * request covers all reads pending when it is sent. Its random nonce rules out responses to earlier requests,
 * including those from before a restart or a leader change. A retry does not cancel the requests before it,
 * whose responses may just be slow.
 *
 * In the thesis, the leader handles the request like a read of its own, with a round of heartbeats. That
 * makes two round trips. With three voters, one is enough, because the request already shows what a heartbeat
 * would.
 *
 * Suppose that node 1 leads term 5, and that a read arrives at node 2 at noon. Node 2 then sends its request,
 * in term 5, and node 1 is still in term 5 when it receives it. Terms never decrease, so at noon neither node
 * had voted in a later term. Node 3 cannot have been elected without one of them. Every write that was
 * acknowledged by noon was therefore committed by node 1 or before its term, and its commit index covers them
 * all. No clock is involved: the argument holds however long the request took.
 *
 * It holds only for the reads that arrived before that request was first sent. A minute later node 2 may have
 * voted for node 3, so a delayed request proves nothing about the leader's own reads or those of another
 * follower. `requestConfirmsLeader` in `extension_rules.ts` has the other conditions.
 *
 * @module
 */
import type { ReadIndexRequest, ReadIndexResponse } from "../../packraft/mod.ts";
import { findMember } from "./membership/configurations.ts";
import { nextBatchMs, USUAL_READ_BATCHES } from "./pacing.ts";
import type { Follower, FollowerRead, Leader } from "./role.ts";
import type { ServerState } from "./state.ts";
import type { NodeId } from "./types.ts";

// ------------------------------------------------------------------------------ the follower's request

export function maybeRequestReadIndex(state: ServerState, follower: Follower): void {
  const { leader, reads } = follower;
  const isRetryDue = reads.inFlight.length > 0 &&
    state.nowMs - reads.requestedMs >= state.options.electionTimeoutMs.min;
  if (leader === 0 || (!isRetryDue && state.nowMs < nextRequestMs(follower))) return;
  // Waiting reads get a new request with a new nonce (`round`). They cannot join an earlier request, because
  // the leader may have responded to that one before these reads arrived.
  if (reads.waiting.length > 0) {
    reads.inFlight.push({
      round: 1 + Math.floor(state.options.random() * (2 ** 48 - 1)),
      tokens: reads.waiting,
      startedMs: state.nowMs,
    });
    reads.waiting = [];
  }
  const round = reads.inFlight.at(-1)?.round;
  if (round === undefined) throw new Error("a ReadIndex request is due without any reads");
  reads.requestedMs = state.nowMs;
  state.outbox.send({ to: leader, message: { type: "ReadIndexRequest", term: state.currentTerm, round } });
}

export function nextRequestMs({ leader, reads }: Follower): number {
  if (leader === 0 || reads.waiting.length === 0) return Infinity;
  return nextBatchMs(reads.inFlight, USUAL_READ_BATCHES, reads.networkDelayMs);
}

export function handleReadIndexResponse(state: ServerState, from: NodeId, response: ReadIndexResponse): void {
  const { role } = state;
  if (role.name !== "follower") return;
  const { reads } = role;
  const position = reads.inFlight.findIndex(({ round }) => state.rules.matchesRound(response.round, round));
  if (position < 0) return;
  const covered = reads.inFlight.splice(0, state.rules.readRequestsCovered(position, reads.inFlight.length));
  const tokens = covered.flatMap((request) => request.tokens);
  if (response.confirmed) {
    reads.networkDelayMs = response.networkDelayMs;
    for (const token of tokens) reads.confirmed.push({ token, readIndex: response.readIndex });
  } else {
    const reason = `node ${from} could not confirm a read index`;
    state.outbox.emitIgnored(from, response.type, "readUnconfirmed", reason);
    for (const token of tokens) state.outbox.reject({ token, reason: "notLeader" });
  }
}

// ------------------------------------------------------------------------------- the leader's response

/**
 * Handles a follower's request for a read index. The leader responds immediately if the request itself
 * confirms its leadership, and otherwise after a round of heartbeats. The request's term is at most
 * currentTerm, and it is rejected unless this server is the leader of that term.
 */
export function handleReadIndexRequest(
  state: ServerState,
  from: NodeId,
  { term, round }: ReadIndexRequest,
  senderIncarnation: number,
): void {
  const { role: leader, configuration, commitIndex, rules } = state;
  if (leader.name !== "leader" || term !== state.currentTerm) {
    return respond(state, from, {
      requestTerm: term,
      round,
      confirmed: false,
      readIndex: 0,
      networkDelayMs: 0,
    });
  }
  leader.lastRequestMs = state.nowMs;
  const isConfirmed = rules.requestConfirmsLeader({
    quorum: state.quorum,
    isLeaderVoter: state.isVoter,
    isSenderVoter: state.isCounted(from),
    isSenderCurrent: senderIncarnation === findMember(configuration, from)?.incarnation,
    isConfigurationCommitted: configuration.index <= commitIndex,
    hasCommittedInTerm: rules.mayServeReads(commitIndex, leader.termStartIndex),
  });
  if (isConfirmed) sendReadIndex(state, leader, { from, round }, commitIndex, 0);
  else leader.reads.waiting.push({ from, round });
}

/**
 * Sends a follower the confirmed read index for its ReadIndexRequest.
 *
 * @param roundDelayMs the network delay of the round of heartbeats that confirmed the request, or 0 if no
 * round was needed
 */
export function sendReadIndex(
  state: ServerState,
  leader: Leader,
  { from, round }: FollowerRead,
  readIndex: number,
  roundDelayMs: number,
): void {
  const progress = leader.progress.get(from);
  if (progress !== undefined) progress.readIndex = readIndex;
  const networkDelayMs = Math.floor((progress?.networkDelay.ms ?? 0) + roundDelayMs);
  respond(state, from, { requestTerm: state.currentTerm, round, confirmed: true, readIndex, networkDelayMs });
}

function respond(state: ServerState, to: NodeId, fields: Omit<ReadIndexResponse, "type" | "term">): void {
  const message = { type: "ReadIndexResponse", term: state.currentTerm, ...fields } as const;
  state.outbox.sendAfterHardState({ to, message });
}
