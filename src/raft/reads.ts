/**
 * Linearizable reads without a log entry (ReadIndex; section 8, thesis 6.4).
 *
 * A leader cannot simply read its own state. Suppose that node 1 is paused, and the others elect node 2 and
 * overwrite a key. When node 1 resumes, it still believes that it leads, and would return the old value.
 *
 * The leader therefore records its commit index, the *read index*, and confirms its leadership with a
 * numbered round of heartbeats. A read is released once a quorum has acknowledged the round and the read
 * index is applied. Reads that arrive during a round wait for the next, because only a round started after a
 * read proves anything about it. `pacing.ts` decides when that one starts.
 *
 * Followers can serve reads too, with a read index from the leader. That is in `follower_reads.ts`, which can
 * be skipped on a first reading.
 *
 * @module
 */
import { maybeRequestReadIndex, nextRequestMs, sendReadIndex } from "./follower_reads.ts";
import { nextBatchMs, USUAL_READ_BATCHES } from "./pacing.ts";
import { broadcastHeartbeat } from "./replication/appends.ts";
import type { ConfirmedRead, Leader, ReadRound } from "./role.ts";
import type { ServerState } from "./state.ts";

export function handleRead(state: ServerState, token: number, allowFollower: boolean): void {
  const { role } = state;
  if (role.name === "leader") {
    role.lastRequestMs = state.nowMs;
    role.reads.waiting.push({ token });
  } else if (allowFollower && role.name === "follower" && role.leader !== 0) role.reads.waiting.push(token);
  else state.outbox.reject({ token, reason: "notLeader" });
}

/** Advances all pending reads. */
export function flushReads(state: ServerState): void {
  const { role } = state;
  if (role.name === "leader") {
    finishRounds(state, role);
    maybeStartRound(state, role);
    role.reads.confirmed = releaseConfirmed(state, role.reads.confirmed);
  } else if (role.name === "follower") {
    maybeRequestReadIndex(state, role);
    role.reads.confirmed = releaseConfirmed(state, role.reads.confirmed);
  }
}

function maybeStartRound(state: ServerState, leader: Leader): void {
  if (state.nowMs < nextRoundMs(state, leader)) return;
  const { reads } = leader;
  reads.rounds.push({
    round: reads.round + 1, // the round of the heartbeat that is broadcast below
    readIndex: state.commitIndex, // a read sees at least what was committed when it arrived
    reads: reads.waiting,
    startedMs: state.nowMs,
  });
  reads.waiting = [];
  broadcastHeartbeat(state, leader);
  finishRounds(state, leader); // a sole voter needs no responses, so its round is already confirmed
}

function nextRoundMs(state: ServerState, { reads, termStartIndex, quorumDelayMs }: Leader): number {
  if (reads.waiting.length === 0) return Infinity;
  if (!state.rules.mayServeReads(state.commitIndex, termStartIndex)) return Infinity;
  return nextBatchMs(reads.rounds, USUAL_READ_BATCHES, quorumDelayMs);
}

/** Confirms the reads of each round that a quorum has acknowledged. */
function finishRounds(state: ServerState, leader: Leader): void {
  const { rounds, confirmed } = leader.reads;
  while (rounds[0] !== undefined && isAcknowledged(state, leader, rounds[0])) {
    const { reads, readIndex } = rounds[0];
    rounds.shift();
    for (const read of reads) {
      if ("token" in read) confirmed.push({ token: read.token, readIndex });
      else sendReadIndex(state, leader, read, readIndex, leader.quorumDelayMs);
    }
  }
}

function isAcknowledged(state: ServerState, leader: Leader, { round }: ReadRound): boolean {
  let responses = state.isVoter ? 1 : 0;
  for (const [node, { readRound }] of leader.progress) {
    if (readRound >= round && state.isCounted(node)) responses++;
  }
  return state.rules.readConfirmed(responses, state.quorum);
}

/** Releases the reads whose index is applied, and returns the rest. */
function releaseConfirmed(state: ServerState, confirmed: ConfirmedRead[]): ConfirmedRead[] {
  if (confirmed.length === 0) return confirmed;
  const isReady = (read: ConfirmedRead) => state.rules.mayReleaseRead(state.lastApplied, read.readIndex);
  for (const read of confirmed) if (isReady(read)) state.outbox.releaseRead(read.token);
  return confirmed.filter((read) => !isReady(read));
}

// ------------------------------------------------------------------ reads that wait for the next batch

/**
 * When the leadership check for the waiting reads starts at the latest: a heartbeat round on a leader, or a
 * ReadIndexRequest on a follower. Infinity if no reads are waiting, or if the check must wait for an event,
 * such as an election or the end of an earlier check.
 */
export function readsDueMs(state: ServerState): number {
  const { role } = state;
  if (role.name === "leader") return nextRoundMs(state, role);
  return role.name === "follower" ? nextRequestMs(role) : Infinity;
}

/**
 * Whether the leadership check for the read `token` has yet to start. If so, that check will also cover reads
 * that arrive now.
 */
export function isReadWaiting({ role }: ServerState, token: number): boolean {
  if (role.name === "follower") return role.reads.waiting.includes(token);
  return role.name === "leader" && role.reads.waiting.some((read) => "token" in read && read.token === token);
}
