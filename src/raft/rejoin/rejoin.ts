/**
 * How a server comes back when it may have forgotten something. Its disk was damaged, replaced, copied or put back, or
 * the others know of a later life of it.
 *
 * Such a server must not act on a recall with holes. It could vote a second time in a term, or help to elect a leader
 * that lacks an entry which it once acknowledged. So it takes no part, and asks the others to let it begin anew, with a
 * number that it has drawn for this question. The leader writes into the log that this member begins a new *life* with
 * that number. A majority without the member has to commit this entry; then the leader tells the member. From then on
 * nobody counts what an earlier life says (`incarnations.ts`).
 *
 * Why nothing that the server has forgotten can do harm after that. Call the entry with which its life begins L, of
 * term t.
 *
 * - *What it acknowledged.* The leader that appended L had everything committed, and a majority M without this server
 *   has the log up to L. Any majority that elects a later leader shares a server of M, other than this one. That server
 *   lets nobody win whose log ends before L.
 * - *Whom it voted for.* A candidate that got a forgotten vote stood before L was written. So its log lacks L, and no
 *   server of M has voted for it after taking L in. A server that voted for it before was in its term, and so has not
 *   taken L in. So the candidate never gets a majority, unless it is itself the leader that wrote L. In that leader's
 *   term this server begins as one that has voted for it.
 *
 * The server does not stand for election before its log has L (`knowsLives` in `state.ts`). Until then it would count
 * votes by an old log, and so count votes from earlier lives of others, which lack entries as it does. But it votes at
 * once: its vote counts only for a candidate that has L.
 *
 * This needs a majority without this server that can elect a leader. In two cases there is none, and for these the
 * server asks all others:
 *
 * - *A new cluster* (`bootstrap.ts`). Nobody remembers anything, and all have said so.
 * - *A cluster that was moved* (`moved_cluster.ts`). Each server finds that its files were copied. It goes on with them,
 *   and owes the end of the log that has most.
 *
 * Such a server may not know who "all others" are. Members have come and gone since its files were written, or since
 * somebody wrote its configuration file. So each answer names the members that the answering server knows, and the
 * server has to ask the voters of all configurations that may be in force. Answers of a majority of one configuration
 * cannot all miss the next: that one was committed on a majority which shares a server with theirs. So the search ends
 * at the newest configuration, unless all those servers were put back to before it. Then the later members ask, and
 * this server hears them (`heard`).
 *
 * Of two voters, one is enough for that: it can make a learner a voter with that learner's help, while the other is
 * away. The other knows only that the learner has begun. So a server with copied files waits for such learners too.
 *
 * @module
 */
import { formatRoleReason } from "../role_reasons.ts";
import { isOutdated } from "../membership/feature_levels.ts";
import { isNewer, memberOf, votersOf } from "../membership/configurations.ts";
import { maybeAcceptFiles } from "./moved_cluster.ts";
import { maybeBeginCluster } from "./bootstrap.ts";
import { isElsewhere, isNewLife, maybeBeginLife } from "./rejoin_requests.ts";
import {
  configurationsInPlay,
  hasWaited,
  learnersToAsk,
  remembers,
  tellOnce,
  toBeAsked,
} from "./rejoin_role.ts";
import type { Rejoining } from "../role.ts";
import type { ServerState } from "../state.ts";
import { becomeFollower } from "../transitions.ts";
import type { Configuration, NodeId, PeerMessage, RejoinRequest, RejoinResponse } from "../types.ts";

/** A cluster has a few members, and anyone may claim to be one. */
const MAX_HEARD = 16;
/** For how many election timeouts another life of this node must be alive to prove that two run at once. */
const ELSEWHERE_TIMEOUTS = 10;
/** After how many election timeouts the only voter tells people of the nodes that keep it from going on. */
const STRANGER_TIMEOUTS = 2;

/** Why a server that starts with such a disk has to ask. */
export const REJOIN_REASONS = {
  new: formatRoleReason("diskEmpty"),
  lost: formatRoleReason("diskDamaged"),
  copied: formatRoleReason("diskRestored"),
} as const;

/**
 * Asks again: messages get lost, and people start servers at different times. Servers that have answered are asked too,
 * because they may know of other members by now, and one of them may lead.
 */
export function askAgain(state: ServerState): void {
  if (state.role.name !== "rejoining" || state.nowMs < state.role.askDueMs) return;
  const { role } = state;
  const asked = [...toBeAsked(state, role), ...learnersToAsk(state, role)];
  const silent = asked.filter((node) => !role.answers.has(node));
  if (silent.length > 0) tellOnce(state, role, { kind: "rejoinAsks", recall: role.recall, silent });
  role.askDueMs = state.nowMs + state.options.heartbeatMs;
  for (const to of new Set([...asked, ...role.heard])) {
    const { term: answerTerm = 0, readRound = 0 } = role.answers.get(to) ?? {};
    state.outbox.send({
      to,
      message: { type: "RejoinRequest", term: state.currentTerm, round: role.round, answerTerm, readRound },
    });
  }
  maybeRejoin(state, role); // a lone server has nobody whose answer would do
}

/**
 * A server that is not back yet takes no message except answers to its questions. The sender of another message may
 * lead a cluster in which this server no longer knows any member. So the server asks the sender too.
 */
export function handleWhileRejoining(state: ServerState, from: NodeId, type: PeerMessage["type"]): void {
  if (state.role.name !== "rejoining") return;
  noteHeard(state.role, from);
  state.outbox.tellIgnored(from, type, "does not know yet what it has promised");
}

function noteHeard({ heard }: Rejoining, from: NodeId): void {
  if (heard.size < MAX_HEARD) heard.add(from);
}

/** The nodes that speak to this server, and may know of a past with other members. */
function strangersHeard(state: ServerState, role: Rejoining): NodeId[] {
  const learners = learnersToAsk(state, role);
  return [...role.heard].filter((node) => {
    const answer = role.answers.get(node);
    if (answer === undefined) return true;
    // It is no stranger if it is a learner. Nor is it if it has its log, which names no other members: it was removed.
    const hasLog = role.recall === "copied" && answer.recall !== "lost" && answer.lastLogIndex > 0;
    return answer.recall !== "new" && !learners.includes(node) && !hasLog;
  }).sort((a, b) => a - b);
}

// ------------------------------------------------------------------------------------ who is asked

/** Answers a server that has to ask, and lets it begin anew if this one leads. The term goes out when it is durable. */
export function handleRejoinRequest(state: ServerState, from: NodeId, request: RejoinRequest): void {
  const { round } = request;
  maybeBeginLife(state, from, request);
  if (state.role.name === "rejoining") noteHeard(state.role, from);
  const { commitIndex, committedConfiguration, role, log } = state;
  const index = Math.max(log.base.index, Math.min(log.durableIndex, log.lastIndex));
  const durable = { index, term: log.termAt(index) ?? 0 };
  state.outbox.promiseTerm({
    to: from,
    message: {
      type: "RejoinResponse",
      term: state.currentTerm,
      round,
      recall: role.name === "rejoining" ? role.recall : "whole",
      isAdmitted: isNewLife(state, from, round),
      life: memberOf(committedConfiguration, from)?.life ?? 0,
      isElsewhere: isElsewhere(state, from, round),
      readRound: role.name === "leader" ? role.reads.round : 0,
      commitIndex,
      commitTerm: state.log.termAt(commitIndex) ?? 0,
      lastLogIndex: durable.index,
      lastLogTerm: durable.term,
      configurations: knownConfigurations(state),
    },
  });
}

// ---------------------------------------------------------------------------------------- who asks

export function handleRejoinResponse(
  state: ServerState,
  from: NodeId,
  ownLife: number | undefined,
  response: RejoinResponse,
): void {
  if (state.role.name !== "rejoining" || response.round !== state.role.round) return;
  const { role } = state;
  if (isOutdated(state, response.configurations)) return;
  learnConfigurations(role, response.configurations);
  if (response.isAdmitted) return beginLife(state, from, response);
  const own = memberOf(role.committed, state.id);
  if (own !== undefined) state.rivals.noteTold(own, state.life, state.nowMs);
  noteElsewhere(state, role, from, response);
  role.answers.set(from, { ...response, ownLife: ownLife ?? Infinity });
  maybeRejoin(state, role);
}

function learnConfigurations(role: Rejoining, [committed, newest]: readonly Configuration[]): void {
  const uids = [committed?.clusterUid ?? "", role.committed.clusterUid];
  role.isMixed ||= !uids.includes("") && uids[0] !== uids[1];
  if (committed !== undefined && isNewer(committed, role.committed)) role.committed = committed;
  if (newest !== undefined) role.others.push(newest);
  const byEntry = new Map(role.others.map((other) => [`${other.term}/${other.index}`, other]));
  role.others = [...byEntry.values()].filter((other) => isNewer(other, role.committed));
}

/** A node that was killed a moment ago still seems alive to its leader. If it stays alive, it runs elsewhere. */
function noteElsewhere(
  state: ServerState,
  role: Rejoining,
  from: NodeId,
  { isElsewhere, term }: RejoinResponse,
): void {
  if (!isElsewhere) {
    if (from === role.elsewhere?.saidBy) role.elsewhere = undefined;
    return;
  }
  // A new leader takes every node for alive at first. So what an earlier leader said does not add to its word.
  if (term !== role.elsewhere?.term) role.elsewhere = { saidBy: from, term, sinceMs: state.nowMs };
  const limitMs = ELSEWHERE_TIMEOUTS * state.options.electionTimeoutMs.max;
  if (state.nowMs - role.elsewhere.sinceMs < limitMs) return;
  tellOnce(state, role, { kind: "runsElsewhere", saidBy: from });
}

/** Goes on without a leader's help, where none can come. */
function maybeRejoin(state: ServerState, role: Rejoining): void {
  const inPlay = configurationsInPlay(role);
  if (!inPlay.some((one) => memberOf(one, state.id) !== undefined)) {
    const members = role.committed.members.map(({ id }) => id);
    return tellOnce(state, role, { kind: "notRegistered", members });
  }
  const asked = toBeAsked(state, role);
  if (asked.length === 0 && !isSurelyAlone(state, role)) return maybeTellOfStrangers(state, role);
  const answered = asked.filter((node) => role.answers.has(node));
  const haveAllAnswered = answered.length >= state.rules.rejoinAnswers(asked.length + 1);
  if (role.recall === "new" && maybeBeginCluster(state, role, haveAllAnswered)) return;
  // A server that has forgotten its cluster cannot tell which of two is its own. The leader that lets it begin a life
  // settles that.
  if (!haveAllAnswered || role.isMixed) return;
  const prospect = prospectOf(state, role, inPlay);
  if (prospect === "none") return maybeGiveUp(state, role, asked);
  role.hopelessSinceMs = undefined;
  if (prospect === "copies" && role.recall === "copied") maybeAcceptFiles(state, role);
}

/** A server that seems to be the only voter may have members by now. They speak to it within an election timeout. */
function isSurelyAlone(state: ServerState, role: Rejoining): boolean {
  // Also if it was told that the cluster is new: that option may have stayed in a unit file while the cluster grew.
  return strangersHeard(state, role).length === 0 && hasWaited(state, role);
}

/** Not at once: the first answer of such a node usually names the other voters. */
function maybeTellOfStrangers(state: ServerState, role: Rejoining): void {
  if (state.nowMs - role.beganMs < STRANGER_TIMEOUTS * state.options.electionTimeoutMs.max) return;
  // People have been told that it waits for its learners.
  const learners = learnersToAsk(state, role);
  const by = strangersHeard(state, role).filter((node) => !learners.includes(node));
  if (by.length > 0) tellOnce(state, role, { kind: "notAlone", recall: role.recall, by });
}

/**
 * Who can elect a leader, which then lets this server begin anew: servers that are whole; or those and the servers with
 * copied files, which have to go on first; or nobody.
 */
function prospectOf(
  state: ServerState,
  role: Rejoining,
  inPlay: readonly Configuration[],
): "whole" | "copies" | "none" {
  const hasMajority = (one: Configuration, counts: (node: NodeId) => boolean) => {
    const voters = votersOf(one);
    return voters.filter(counts).length >= state.rules.quorum(voters.length);
  };
  const isWholeEnough = (one: Configuration) =>
    hasMajority(one, (node) => {
      const answer = node === state.id ? undefined : role.answers.get(node);
      // A log may know a later life of a node: then that node does not count for servers with that log.
      return answer?.recall === "whole" && answer.ownLife >= (memberOf(one, node)?.life ?? 0);
    });
  if (inPlay.every(isWholeEnough)) return "whole";
  if (inPlay.every((one) => hasMajority(one, (node) => remembers(state, role, node)))) return "copies";
  return inPlay.some(isWholeEnough) ? "whole" : "none";
}

/** Not at once: an answer may be older than the return of the server that sent it. So all have to answer again. */
function maybeGiveUp(state: ServerState, role: Rejoining, asked: readonly NodeId[]): void {
  if (role.hopelessSinceMs === undefined) {
    role.hopelessSinceMs = state.nowMs;
    return role.answers.clear();
  }
  if (state.nowMs - role.hopelessSinceMs < state.options.electionTimeoutMs.max) return;
  // Even those answers may have been under way for long. A leader has a majority, or soon says that it leads no more.
  if (role.answers.values().some(({ readRound }) => readRound > 0)) return;
  const without = asked.filter((node) => !remembers(state, role, node));
  tellOnce(state, role, { kind: "rejoinImpossible", recall: role.recall, without });
}

/** Goes on in a new life, under the leader that has noted it in the log. */
function beginLife(
  state: ServerState,
  leader: NodeId,
  { term, life, configurations: [committed] }: RejoinResponse,
): void {
  state.beginLife(term, leader, life);
  // The members are those that this leader names. Servers of another cluster may have answered too, and a server that
  // has forgotten everything cannot tell them apart.
  if (committed !== undefined && isNewer(committed, state.configurations.newest)) {
    state.advanceConfiguration(committed);
  }
  becomeFollower(state, state.currentTerm, 0, `node ${leader} has let it begin anew`);
  state.outbox.tell({ kind: "rejoined", term: state.currentTerm });
}

/** The newest committed configuration, and the newest of all if that is another: what others are told. */
function knownConfigurations(state: ServerState): Configuration[] {
  const committed = state.committedConfiguration;
  const { newest } = state.configurations;
  return isNewer(newest, committed) ? [committed, newest] : [committed];
}
