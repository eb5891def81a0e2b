/**
 * Elections (section 5.2), and the restriction on who may win them (5.4.1). A round of questions comes first, so that a
 * server without a chance does not disturb the others (PreVote; thesis, 9.6 and 4.2.3).
 *
 * @module
 */
import type {
  PreVoteRequest,
  PreVoteResponse,
  RequestVoteRequest,
  RequestVoteResponse,
} from "../../packraft/mod.ts";
import { formatRoleReason } from "./role_reasons.ts";
import { memberOf } from "./membership/configurations.ts";
import { isRemoved, maybeAskIfRemoved, maybeBelieveRemoved, maybeTellRemoved } from "./membership/removal.ts";
import { maybeEndLife } from "./rejoin/incarnations.ts";
import { maybeAskAnew } from "./rejoin/moved_cluster.ts";
import type { ServerState } from "./state.ts";
import type { Candidate, PreCandidate } from "./role.ts";
import { failTransfers } from "./transfer.ts";
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from "./transitions.ts";
import type { LogEnd } from "./rules.ts";
import type { NodeId, VoteRefusal } from "./types.ts";

/** Stands for election when the timeout has passed without a leader. */
export function maybeStartElection(state: ServerState): void {
  if (state.nowMs < state.electionDeadlineMs) return;
  if (!mayStand(state)) return giveUpLeader(state);
  if (hasBacklog(state)) return letOthersStand(state);
  standForElection(state, formatRoleReason("electionTimeout"));
}

/** Whether a whole election timeout was not enough to apply what its leader has committed. */
function hasBacklog({ role, handedToApply, commitIndex }: ServerState): boolean {
  return role.name === "follower" && role.leader !== 0 && handedToApply < commitIndex;
}

/** A leader answers nobody before it has applied all. This server waits only once: it may be the only one that can win. */
function letOthersStand(state: ServerState): void {
  becomeFollower(state, state.currentTerm, 0, "has not heard from its leader, and has much to apply");
  state.resetElectionTimer();
}

/** Only for servers that {@linkcode mayStand}. */
export function standForElection(state: ServerState, reason: string): void {
  if (state.rules.asksBeforeStanding()) becomePreCandidate(state, reason);
  else becomeCandidate(state, reason);
  maybeWin(state);
}

/**
 * This server stood still, and runs again. What its leader sent meanwhile still waits to be read. So the leader counts
 * as alive for the time of one more heartbeat, and this server neither stands nor votes for another. It waits only
 * once: otherwise nobody would lead where all processes are always late.
 */
export function maybeWaitForLeader(state: ServerState): void {
  const { role, nowMs, options: { heartbeatMs, electionTimeoutMs } } = state;
  if (role.name !== "follower" || role.leader === 0 || role.hasWaited) return;
  role.hasWaited = true;
  role.heardMs = Math.max(role.heardMs, nowMs + heartbeatMs - electionTimeoutMs.min);
  state.electionDeadlineMs = Math.max(state.electionDeadlineMs, nowMs + heartbeatMs);
}

/**
 * Voters stand for election. So does a server that its newest configuration no longer names, as long as it does not
 * know that this configuration is committed: it may be the only server that has this entry and can win (thesis, 4.2.2).
 * It does not count its own vote. If it cannot win, the others tell it that it was removed.
 */
export function mayStand(state: ServerState): boolean {
  if (isRemoved(state) || state.isAtEnd() || state.isInDebt) return false;
  if (!state.rules.mayCountBy(state.knowsLives)) return false;
  const { newest } = state.configurations;
  return state.isVoter || (newest.index > 0 && memberOf(newest, state.id) === undefined);
}

/** A server that may not stand has lost its leader all the same: its clients have to ask elsewhere. */
function giveUpLeader(state: ServerState): void {
  const hasLeader = state.role.name === "follower" && state.role.leader !== 0;
  if (hasLeader) {
    becomeFollower(state, state.currentTerm, 0, "has not heard from its leader, and may not stand");
  }
  maybeTellRemoved(state);
  maybeAskAnew(state);
  maybeEndLife(state);
  maybeAskIfRemoved(state);
  failTransfers(state);
  state.resetElectionTimer();
}

/** Whether this server has a leader that it has just heard from, or is one. */
export function isLeaderAlive(state: ServerState): boolean {
  switch (state.role.name) {
    case "leader":
      return true;
    case "follower":
      return state.rules.refusesWhileLeaderAlive(
        state.nowMs - state.role.heardMs,
        state.options.electionTimeoutMs.min,
      );
    case "preCandidate":
    case "candidate":
    case "rejoining":
      return false;
  }
}

/**
 * A refusal says nothing of entries, so it does not hurry them to the disk. Else a server that asks all the time would
 * make a slow follower take ever more of them.
 */
function answerCandidate(
  state: ServerState,
  to: NodeId,
  message: PreVoteResponse | RequestVoteResponse,
): void {
  if (message.voteGranted) state.outbox.promise({ to, message });
  else state.outbox.promiseTerm({ to, message });
}

/** Answers whether it would vote, and changes nothing. */
export function handlePreVoteRequest(state: ServerState, from: NodeId, request: PreVoteRequest): void {
  const refusal = orRemoved(state, from, refusalOfPreVote(state, request));
  tellRefusal(state, from, request.term, refusal, true);
  answerCandidate(state, from, {
    type: "PreVoteResponse",
    term: state.currentTerm,
    requestTerm: request.term,
    voteGranted: refusal === "none",
    refusal,
    configurationIndex: state.committedConfiguration.index,
  });
  if (refusal === "none") maybeYield(state, from, request);
}

/**
 * If two servers stand at the same time, both hear that they can win, and then they split the votes: nobody leads for
 * another election timeout. So the second one stops when it hears of the first. That is in vain if the first reaches
 * too few voters to win. So no server yields twice in a row: otherwise servers that cannot win could keep asking, and
 * keep the one that can from leading.
 */
function maybeYield(state: ServerState, other: NodeId, { lastLogIndex, lastLogTerm }: LogEnd): void {
  if (state.role.name !== "preCandidate") return;
  const own = state.logEnd;
  const isEqual = lastLogTerm === own.lastLogTerm && lastLogIndex === own.lastLogIndex;
  if (isEqual && state.id < other) return;
  state.hasYielded = !state.hasYielded;
  if (!state.hasYielded) return;
  becomeFollower(state, state.currentTerm, 0, `node ${other} stands too, and comes first`);
}

/** Gives its vote, or says why not. */
export function handleRequestVoteRequest(
  state: ServerState,
  from: NodeId,
  request: RequestVoteRequest,
): void {
  const refusal = orRemoved(state, from, refusalOfVote(state, from, request));
  tellRefusal(state, from, request.term, refusal, false);
  if (refusal === "none") {
    state.setHardState(state.currentTerm, from);
    state.resetElectionTimer();
  }
  answerCandidate(state, from, {
    type: "RequestVoteResponse",
    term: state.currentTerm,
    requestTerm: request.term,
    voteGranted: refusal === "none",
    refusal,
    configurationIndex: state.committedConfiguration.index,
  });
}

export function handlePreVoteResponse(state: ServerState, from: NodeId, response: PreVoteResponse): void {
  const { role, currentTerm } = state;
  if (role.name === "preCandidate" && response.requestTerm === currentTerm + 1) {
    countVote(state, role, from, response);
  } else if (role.name === "follower" && role.leader === 0 && response.requestTerm === currentTerm) {
    maybeBelieveRemoved(state, from, response); // it has not stood, but asked
  }
}

export function handleRequestVoteResponse(
  state: ServerState,
  from: NodeId,
  response: RequestVoteResponse,
): void {
  if (state.role.name !== "candidate") return;
  if (state.rules.countsForTerm(response.requestTerm, state.currentTerm)) {
    countVote(state, state.role, from, response);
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
    return maybeWin(state);
  }
  role.refused.set(from, response.refusal);
  maybeBelieveRemoved(state, from, response);
}

/** Goes on as soon as a quorum is in favour. */
function maybeWin(state: ServerState): void {
  if (state.role.name !== "preCandidate" && state.role.name !== "candidate") return;
  const votes = state.rules.votesOf(state.role.granted.filter((node) => state.isCounted(node)));
  if (votes < state.quorum) return;
  const tally = [votes, state.voters.length];
  if (state.role.name === "preCandidate") becomeCandidate(state, formatRoleReason("preVoteWon", ...tally));
  else becomeLeader(state, formatRoleReason("elected", ...tally));
}

function refusalOfPreVote(state: ServerState, request: PreVoteRequest): VoteRefusal {
  if (isLeaderAlive(state)) return "leaderAlive";
  if (request.term <= state.currentTerm) return "staleTerm";
  return state.rules.isUpToDate(request, state.neededEnd) ? "none" : "logBehind";
}

function refusalOfVote(state: ServerState, from: NodeId, request: RequestVoteRequest): VoteRefusal {
  if (request.term < state.currentTerm) return "staleTerm";
  // This server has already taken over every larger term, except while a leader is alive.
  if (request.term > state.currentTerm) return "leaderAlive";
  if (!state.rules.mayVoteFor(from, state.votedFor)) return "alreadyVoted";
  return state.rules.isUpToDate(request, state.neededEnd) ? "none" : "logBehind";
}

/**
 * A candidate that is no longer a member has to learn that, whatever else keeps it from winning. It ends when it hears
 * this, but an entry that is not committed yet may have registered it again. So a server says it only if it knows of no
 * such entry, and follows a leader that has committed an entry of its own term: what is not in that leader's log then
 * never counts.
 */
function orRemoved(state: ServerState, from: NodeId, refusal: VoteRefusal): VoteRefusal {
  if (refusal === "none" || memberOf(state.committedConfiguration, from) !== undefined) return refusal;
  const isSure = memberOf(state.configurations.newest, from) === undefined && isLeaderAlive(state) &&
    state.log.termAt(state.commitIndex) === state.currentTerm;
  return isSure ? "removed" : refusal;
}

function tellRefusal(
  state: ServerState,
  to: NodeId,
  term: number,
  reason: VoteRefusal,
  preVote: boolean,
): void {
  if (reason !== "none") state.outbox.tell({ kind: "voteRefused", to, term, preVote, reason });
}
