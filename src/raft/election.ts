/**
 * Leader election (section 5.2) and the election restriction (5.4.1). A PreVote phase stops a server that
 * cannot win from disrupting the cluster (thesis, 9.6 and 4.2.3).
 *
 * The paper's algorithm comes first. The steps that it calls in the later sections can be skipped on a first
 * reading.
 *
 * @module
 */
import type {
  PreVoteRequest,
  PreVoteResponse,
  RequestVoteRequest,
  RequestVoteResponse,
} from "../../packraft/mod.ts";
import { createRoleReason, type RoleReason } from "./role_reasons.ts";
import { findMember } from "./membership/configurations.ts";
import { isRemoved, maybeAcceptRemoval, maybeEmitRemoved, maybeProbeRemoval } from "./membership/removal.ts";
import { maybeRejoinIfSuperseded } from "./rejoin/incarnations.ts";
import { maybeRestartRejoin } from "./rejoin/moved_cluster.ts";
import type { ServerState } from "./state.ts";
import { type Candidate, openElection, type PreCandidate } from "./role.ts";
import { failTransfers } from "./transfer.ts";
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from "./transitions.ts";
import type { LogEnd } from "./rules.ts";
import type { NodeId, VoteRejection } from "./types.ts";

// ------------------------------------------------------------------------------ the paper's algorithm

/** Starts an election if the election timeout has elapsed. */
export function maybeStartElection(state: ServerState): void {
  if (state.nowMs < state.electionDeadlineMs) return;
  if (!mayCampaign(state)) return clearLeader(state);
  if (hasBacklog(state)) return deferElection(state);
  if (isWaitingForDisk(state)) return deferForSlowDisk(state);
  // A candidate that times out has failed an election, possibly because the timeout is too short.
  if (state.role.name === "candidate") state.electionTimeout.lengthen(state.monotonicMs);
  campaign(state, createRoleReason("electionTimeout"));
}

/**
 * Starts a pre-vote, the first phase of an election. Once a quorum grants the pre-vote, `becomeCandidate`
 * requests the real votes. The caller must check {@linkcode mayCampaign} first.
 */
export function campaign(state: ServerState, reason: RoleReason): void {
  if (state.rules.usesPreVote()) becomePreCandidate(state, reason);
  else becomeCandidate(state, reason);
  if (state.role.name === "preCandidate") maybeWin(state, state.role);
}

/** Grants or refuses a vote (Figure 2, RequestVote). `server.ts` has already compared the terms. */
export function handleRequestVoteRequest(
  state: ServerState,
  from: NodeId,
  request: RequestVoteRequest,
  candidateIncarnation: number,
): void {
  const rejection = orRemoved(state, from, checkVote(state, from, request));
  emitVoteRejected(state, from, request.term, rejection, false);
  if (rejection === "none") {
    state.setHardState(state.currentTerm, from);
    state.resetElectionTimer();
  }
  sendVoteResponse(state, from, {
    type: "RequestVoteResponse",
    term: state.currentTerm,
    requestTerm: request.term,
    voteGranted: rejection === "none",
    rejection,
    configurationIndex: state.committedConfiguration.index,
    candidateIncarnation,
  });
}

function checkVote(state: ServerState, from: NodeId, request: RequestVoteRequest): VoteRejection {
  if (request.term < state.currentTerm) return "staleTerm";
  // Before this runs, the server adopts a request's higher term, unless it still has a live leader. So if the
  // request's term is still higher here, the reason is a live leader.
  if (request.term > state.currentTerm) return "leaderAlive";
  if (!state.rules.mayVoteFor(from, state.votedFor)) return "alreadyVoted";
  return state.rules.isUpToDate(request, state.minCandidateLogEnd) ? "none" : "logBehind";
}

export function handleRequestVoteResponse(
  state: ServerState,
  from: NodeId,
  response: RequestVoteResponse,
): void {
  if (!state.rules.isVoteForIncarnation(response.candidateIncarnation, state.incarnation)) return;
  const election = openElection(state.role);
  if (election !== undefined && state.rules.countsForTerm(response.requestTerm, state.currentTerm)) {
    countVote(state, election, from, response);
  }
}

function countVote(
  state: ServerState,
  role: PreCandidate | Candidate,
  from: NodeId,
  response: PreVoteResponse | RequestVoteResponse,
): void {
  if (response.voteGranted) {
    role.granted.push(from);
    return maybeWin(state, role);
  }
  role.rejected.set(from, response.rejection);
  maybeAcceptRemoval(state, from, response);
}

/** Becomes candidate or leader once a quorum has granted its vote. */
function maybeWin(state: ServerState, role: PreCandidate | Candidate): void {
  const votes = state.rules.countVotes(role.granted.filter((node) => state.isCounted(node)));
  if (votes < state.quorum) return;
  const tally = [votes, state.voters.length];
  if (role.name === "preCandidate") becomeCandidate(state, createRoleReason("preVoteWon", ...tally));
  else if (state.voters.length === 1) becomeLeader(state, createRoleReason("electedAlone"));
  else becomeLeader(state, createRoleReason("elected", ...tally));
}

function emitVoteRejected(
  state: ServerState,
  to: NodeId,
  term: number,
  reason: VoteRejection,
  preVote: boolean,
): void {
  if (reason !== "none") state.outbox.emit({ kind: "voteRejected", to, term, preVote, reason });
}

// -------------------------------------------------------------------- pre-vote and disruptive servers

/** Reports whether this server would grant its vote. Does not change the term or vote. */
export function handlePreVoteRequest(state: ServerState, from: NodeId, request: PreVoteRequest): void {
  const rejection = orRemoved(state, from, checkPreVote(state, request));
  emitVoteRejected(state, from, request.term, rejection, true);
  sendVoteResponse(state, from, {
    type: "PreVoteResponse",
    term: state.currentTerm,
    requestTerm: request.term,
    voteGranted: rejection === "none",
    rejection,
    configurationIndex: state.committedConfiguration.index,
  });
  if (rejection === "none") maybeYield(state, from, request);
}

function checkPreVote(state: ServerState, request: PreVoteRequest): VoteRejection {
  if (isLeaderAlive(state)) return "leaderAlive";
  if (request.term <= state.currentTerm) return "staleTerm";
  return state.rules.isUpToDate(request, state.minCandidateLogEnd) ? "none" : "logBehind";
}

export function handlePreVoteResponse(state: ServerState, from: NodeId, response: PreVoteResponse): void {
  const { role, currentTerm } = state;
  if (role.name === "preCandidate" && response.requestTerm === currentTerm + 1) {
    countVote(state, role, from, response);
  } else if (role.name === "follower" && role.leader === 0 && response.requestTerm === currentTerm) {
    // This is the response to a pre-vote that was sent only to ask whether this server is still a member.
    maybeAcceptRemoval(state, from, response);
  }
}

/**
 * Makes this pre-candidate step down in favor of `other`, whose pre-vote it has just granted. Two concurrent
 * pre-candidates could otherwise both win the pre-vote and then split the real vote, which costs another
 * election timeout. The server with the older log yields, or the one with the higher id if the logs are
 * equal. A server never yields twice in a row, because `other` may be unable to reach a quorum and could then
 * block the election forever.
 */
function maybeYield(state: ServerState, other: NodeId, { lastLogIndex, lastLogTerm }: LogEnd): void {
  if (state.role.name !== "preCandidate") return;
  const own = state.logEnd;
  const isEqual = lastLogTerm === own.lastLogTerm && lastLogIndex === own.lastLogIndex;
  if (isEqual && state.id < other) return;
  state.hasYielded = !state.hasYielded;
  if (!state.hasYielded) return;
  becomeFollower(state, state.currentTerm, 0, createRoleReason("yielded", other));
}

/**
 * Whether this server is the leader, or has heard from the leader within the minimum election timeout. This
 * uses the configured timeout rather than the adaptive one, so that one voter with a lengthened timeout does
 * not delay a failover.
 */
export function isLeaderAlive(state: ServerState): boolean {
  switch (state.role.name) {
    case "leader":
      return true;
    case "follower":
      return state.rules.rejectsWhileLeaderAlive(
        state.nowMs - state.role.lastContactMs,
        state.options.electionTimeoutMs.min,
      );
    case "preCandidate":
    case "candidate":
    case "rejoining":
      return false;
  }
}

// -------------------------------------------------------------------- slow disks, backlogs and stalls

/**
 * Whether this server's term or vote is still being written to disk. The current election does not count as
 * failed during that write.
 */
function isWaitingForDisk({ voters, role, outbox }: ServerState): boolean {
  const isSoleFollower = voters.length === 1 && role.name === "follower";
  return !outbox.isHardStateDurable && !isSoleFollower;
}

/**
 * Postpones the election until the next timeout because the term or vote is still being written to disk. It
 * also lengthens the election timeout, since peers may need just as long to persist their votes. Otherwise
 * each server would have to lose elections before it adapted.
 */
function deferForSlowDisk(state: ServerState): void {
  state.electionTimeout.lengthen(state.monotonicMs);
  deferElection(state);
}

/**
 * Whether this follower, whose election timeout has just elapsed, still has committed entries to apply. It
 * then defers its election, because a new leader cannot serve clients until it has applied them. It defers
 * only once, because it may be the only server that can win.
 */
function hasBacklog({ role, applyingIndex, commitIndex }: ServerState): boolean {
  return role.name === "follower" && role.leader !== 0 && applyingIndex < commitIndex;
}

function deferElection(state: ServerState): void {
  if (state.role.name === "follower") {
    becomeFollower(state, state.currentTerm, 0, createRoleReason("leaderLost"));
  }
  state.resetElectionTimer();
}

/**
 * Sends a vote or pre-vote response. A granted vote waits until all pending writes are durable, but a
 * rejection waits only for the term and vote. If a rejection also forced entries to disk, a candidate that
 * keeps retrying would defeat a slow follower's backpressure.
 */
function sendVoteResponse(
  state: ServerState,
  to: NodeId,
  message: PreVoteResponse | RequestVoteResponse,
): void {
  if (message.voteGranted) state.outbox.sendAfterPersist({ to, message });
  else state.outbox.sendAfterHardState({ to, message });
}

/**
 * Gives the leader one more heartbeat interval after this follower's process has stalled, because the
 * leader's messages may still be queued. During that time the follower treats the leader as alive, and
 * neither campaigns nor votes, except in a leadership transfer. This happens only once per contact with the
 * leader, or a cluster whose processes keep stalling would never elect a new one.
 */
export function maybeWaitForLeader(state: ServerState): void {
  const { role, nowMs, options: { heartbeatMs, electionTimeoutMs } } = state;
  if (role.name !== "follower" || role.leader === 0 || role.hasWaited) return;
  role.hasWaited = true;
  role.lastContactMs = Math.max(role.lastContactMs, nowMs + heartbeatMs - electionTimeoutMs.min);
  state.electionDeadlineMs = Math.max(state.electionDeadlineMs, nowMs + heartbeatMs);
}

// ---------------------------------------------------------------------- removed and rejoining servers

/**
 * Whether this server may start an election. A voter normally may. So may a server whose removal is not known
 * to be committed, because it may be the only server that has the removal entry and can win (thesis, 4.2.2).
 * Such a server does not count its own vote, and if it loses, the rejections inform it of its removal.
 */
export function mayCampaign(state: ServerState): boolean {
  if (isRemoved(state) || state.isCounterExhausted() || state.lacksRequiredEntries) return false;
  if (!state.rules.mayCountVotes(state.hasCurrentIncarnations)) return false;
  const { newest } = state.configurations;
  return state.isVoter || (newest.index > 0 && findMember(newest, state.id) === undefined);
}

/**
 * Handles an election timeout on a server that may not campaign. The server still forgets its leader, so that
 * clients retry elsewhere. It also checks whether it has been removed or must rejoin, and fails pending
 * transfer requests.
 */
function clearLeader(state: ServerState): void {
  const hasLeader = state.role.name === "follower" && state.role.leader !== 0;
  if (hasLeader) {
    becomeFollower(state, state.currentTerm, 0, createRoleReason("leaderLost"));
  }
  maybeEmitRemoved(state);
  maybeRestartRejoin(state);
  maybeRejoinIfSuperseded(state);
  maybeProbeRemoval(state);
  failTransfers(state);
  state.resetElectionTimer();
}

/**
 * Returns `removed` instead of `rejection` if the rejected candidate `from` is certainly no longer a member.
 * That response shuts the candidate down, so no uncommitted entry may exist that adds it back. This is
 * certain only if the local log has no such entry and a live leader has committed an entry in its own term,
 * after which entries outside that leader's log can never commit.
 */
function orRemoved(state: ServerState, from: NodeId, rejection: VoteRejection): VoteRejection {
  if (rejection === "none" || findMember(state.committedConfiguration, from) !== undefined) return rejection;
  const isSure = findMember(state.configurations.newest, from) === undefined && isLeaderAlive(state) &&
    state.log.termAt(state.commitIndex) === state.currentTerm;
  return isSure ? "removed" : rejection;
}

/**
 * Returns when a server without a leader must next announce itself to the other voters, or Infinity if it
 * need not. A voter that has lost its data waits only one configured election timeout to hear from members
 * that it has forgotten (`hasWaited`), and may then lead alone. Ordinary pre-vote requests reach it in time,
 * so announcements are needed only while the election timeout is lengthened.
 */
export function announcementDueMs(state: ServerState): number {
  // An announcement is a pre-vote request for the current term, which peers reject as malformed in term 0.
  // None is needed then, because a server in term 0 has no data that could be lost.
  if (state.currentTerm === 0) return Infinity;
  const { min } = state.options.electionTimeoutMs;
  return state.electionTimeout.minMs > min && !isRemoved(state) ? state.announcedMs + min : Infinity;
}

export function maybeAnnounce(state: ServerState): void {
  if (state.role.name === "leader" || state.role.name === "rejoining") return;
  if (state.nowMs >= announcementDueMs(state)) state.requestPreVotes(state.currentTerm);
}
