/**
 * Linearizable reads without a log entry (ReadIndex; section 8, thesis 6.4).
 *
 * A leader cannot simply read its own state. Suppose that node 1 is paused, and the others elect node 2 and
 * overwrite a key. When node 1 resumes, it still believes that it leads, and would return the old value.
 *
 * The leader therefore records its commit index, the *read index*, and confirms its leadership with a
 * numbered round of heartbeats. A read is released once a quorum has acknowledged the round and the read
 * index is applied. Reads that arrive during a round wait for the next, because only a round started after a
 * read proves anything about it.
 *
 * A follower requests the read index from the leader, which handles it like a local read, and then waits
 * until it has applied that index. One request covers all reads pending when it is sent. Its random nonce
 * rules out responses to earlier requests, including those from before a restart or a leader change. A retry
 * does not cancel the requests before it, whose responses may just be slow.
 *
 * @module
 */
import type { ReadIndexRequest, ReadIndexResponse } from "../../packraft/mod.ts";
import { broadcastHeartbeat } from "./replication/appends.ts";
import type { ConfirmedRead, Follower, Leader, Read } from "./role.ts";
import type { ServerState } from "./state.ts";
import type { NodeId } from "./types.ts";

export function handleRead(state: ServerState, token: number, allowFollower: boolean): void {
  const { role } = state;
  if (role.name === "leader") role.reads.waiting.push({ token });
  else if (allowFollower && role.name === "follower" && role.leader !== 0) role.reads.waiting.push(token);
  else state.outbox.reject({ token, reason: "notLeader" });
}

/** Advances all pending reads. */
export function flushReads(state: ServerState): void {
  const { role } = state;
  if (role.name === "leader") {
    maybeFinishRound(state, role);
    maybeStartRound(state, role);
    role.reads.confirmed = releaseConfirmed(state, role.reads.confirmed);
  } else if (role.name === "follower") {
    maybeRequestReadIndex(state, role);
    role.reads.confirmed = releaseConfirmed(state, role.reads.confirmed);
  }
}

// --------------------------------------------------------------------------------------- the leader

/** The request's term is at most currentTerm. */
export function handleReadIndexRequest(
  state: ServerState,
  from: NodeId,
  { term, round }: ReadIndexRequest,
): void {
  if (state.role.name === "leader" && term === state.currentTerm) {
    state.role.reads.waiting.push({ from, round });
  } else respond(state, from, term, round, undefined);
}

function maybeStartRound(state: ServerState, leader: Leader): void {
  const { reads } = leader;
  if (reads.waiting.length === 0 || reads.inRound.length > 0) return;
  if (!state.rules.mayServeReads(state.commitIndex, leader.termStartIndex)) return;
  reads.inRound = reads.waiting;
  reads.roundReadIndex = state.commitIndex; // a read sees at least what was committed when it arrived
  reads.waiting = [];
  broadcastHeartbeat(state, leader);
  reads.awaitedRound = reads.round;
  maybeFinishRound(state, leader); // a single voter is its own quorum
}

function maybeFinishRound(state: ServerState, leader: Leader): void {
  const { reads } = leader;
  if (reads.inRound.length === 0) return;
  let responses = state.isVoter ? 1 : 0;
  for (const [node, { readRound }] of leader.progress) {
    if (readRound >= reads.awaitedRound && state.isCounted(node)) responses++;
  }
  if (!state.rules.readConfirmed(responses, state.quorum)) return;
  for (const read of reads.inRound) confirm(state, leader, read, reads.roundReadIndex);
  reads.inRound = [];
}

function confirm(state: ServerState, leader: Leader, read: Read, readIndex: number): void {
  if ("token" in read) leader.reads.confirmed.push({ token: read.token, readIndex });
  else respond(state, read.from, state.currentTerm, read.round, readIndex);
}

/** An undefined `readIndex` rejects the request. */
function respond(
  state: ServerState,
  to: NodeId,
  requestTerm: number,
  round: number,
  readIndex: number | undefined,
): void {
  state.outbox.sendAfterHardState({
    to,
    message: {
      type: "ReadIndexResponse",
      term: state.currentTerm,
      requestTerm,
      round,
      confirmed: readIndex !== undefined,
      readIndex: readIndex ?? 0,
    },
  });
}

// ------------------------------------------------------------------------------------- the follower

function maybeRequestReadIndex(state: ServerState, { leader, reads }: Follower): void {
  if (leader === 0) return;
  if (reads.inFlight.length > 0 && state.nowMs - reads.requestedMs < state.options.electionTimeoutMs.min) {
    return;
  }
  // Newer reads need a new nonce: the leader may have answered the old one before they arrived.
  if (reads.waiting.length > 0) {
    reads.inFlight.push({
      round: 1 + Math.floor(state.options.random() * (2 ** 48 - 1)),
      tokens: reads.waiting,
    });
    reads.waiting = [];
  }
  const round = reads.inFlight.at(-1)?.round;
  if (round === undefined) return;
  reads.requestedMs = state.nowMs;
  state.outbox.send({ to: leader, message: { type: "ReadIndexRequest", term: state.currentTerm, round } });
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
    for (const token of tokens) reads.confirmed.push({ token, readIndex: response.readIndex });
  } else {
    const reason = `node ${from} could not confirm a read index`;
    state.outbox.emitIgnored(from, response.type, "readUnconfirmed", reason);
    for (const token of tokens) state.outbox.reject({ token, reason: "notLeader" });
  }
}

// --------------------------------------------------------------------------------------------- both

/** Releases the reads whose index is applied, and returns the rest. */
function releaseConfirmed(state: ServerState, confirmed: ConfirmedRead[]): ConfirmedRead[] {
  if (confirmed.length === 0) return confirmed;
  const isReady = (read: ConfirmedRead) => state.rules.mayReleaseRead(state.lastApplied, read.readIndex);
  for (const read of confirmed) if (isReady(read)) state.outbox.releaseRead(read.token);
  return confirmed.filter((read) => !isReady(read));
}
