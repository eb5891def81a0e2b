/**
 * How a server comes back when it may have forgotten something. Its disk was damaged, replaced, copied or put back, or
 * the others know of a later life of it.
 *
 * Such a server must not act on a memory with holes. It could vote a second time in a term, or help to elect a leader
 * that lacks an entry which it once acknowledged. So it takes no part, and asks the others to let it begin anew, with a
 * number that it has drawn for this question. The leader writes into the log that this member begins a new *life* with
 * that number. A majority without the member has to commit this entry; then the leader tells the member. From then on
 * nobody counts what an earlier life says (`lives.ts`).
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
 * - *A new cluster.* Nobody remembers anything, and all have said so. (`isNewCluster` stands for those who do not
 *   answer, until somebody tells of a past.)
 * - *A cluster that was moved* with all its directories, or restored from backups that were made one after the other.
 *   Each server finds that its files were copied, and none knows whether they are the newest. The server waits until
 *   all have answered. If too few of them are whole to go on without it, it accepts its files as they are, in a term in
 *   which it can have promised nothing. It may have acknowledged entries that it lacks. But every server that has such
 *   an entry has told where its log ends. The log with the latest end has every committed entry that any of them has,
 *   because it is a part of the log of a leader. So the server owes that end (`owedEnd`, durable). Until its own log
 *   has come there, it does not stand, and it votes for nobody whose log ends before it. The same holds for the
 *   directory of an earlier life: it goes on in the newest life that is known.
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
import type { RejoinRequest, RejoinResponse } from "../../packraft/mod.ts";
import { isOutdated } from "./feature_levels.ts";
import { isNewer, memberOf, votersOf } from "./configurations.ts";
import { isElsewhere, isNewLife, maybeBeginLife } from "./new_lives.ts";
import type { RejoinAnswer, Rejoining } from "./role.ts";
import type { ServerState } from "./state.ts";
import { becomeFollower, setRole } from "./transitions.ts";
import type { Configuration, LogPosition, NodeId, PeerMessage, RaftEvent, Recall } from "./types.ts";

/** A cluster has a few members, and anyone may claim to be one. */
const MAX_HEARD = 16;
/** For how many election timeouts another life of this node must be alive to prove that two run at once. */
const ELSEWHERE_TIMEOUTS = 10;
/** For how many election timeouts the server waits for nodes that have spoken and are no members as far as it knows. */
const HEARD_TIMEOUTS = 10;
/** How often a server that must not lead waits for another leader before it asks the others once more. */
const DEBT_TIMEOUTS = 10;

/** Stops taking part, and asks the others. */
export function becomeRejoining(state: ServerState, recall: Exclude<Recall, "whole">, reason: string): void {
  // A random number, so that an answer to an earlier life of this server cannot pass for an answer to this one.
  const round = 1 + Math.floor(state.options.random() * (2 ** 48 - 1));
  state.rivals.noteAsked(round);
  setRole(state, {
    name: "rejoining",
    recall,
    round,
    answers: new Map(),
    committed: state.committedConfiguration,
    others: [state.configurations.newest],
    isMixed: false,
    heard: new Set(),
    beganMs: state.nowMs,
    askDueMs: state.nowMs,
    elsewhere: undefined,
    hopelessSinceMs: undefined,
    told: new Map(),
  }, reason);
}

/** Why a server that starts with such a disk has to ask. */
export const REJOIN_REASONS = {
  new: "its disk is empty",
  lost: "its disk does not hold all that it promised",
  copied: "its files were copied or put back, and may be older than what it promised",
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
    state.outbox.send({ to, message: { type: "RejoinRequest", term: state.currentTerm, round: role.round } });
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

/** Whether this server hears from a node that may know of a past with other members. */
function isSpokenTo(state: ServerState, role: Rejoining): boolean {
  const learners = learnersToAsk(state, role);
  return [...role.heard].some((node) => {
    const answer = role.answers.get(node);
    if (answer === undefined) return true;
    // It is no stranger if it is a learner. Nor is it if it has its log, which names no other members: it was removed.
    const hasLog = role.recall === "copied" && answer.recall !== "lost" && answer.lastLogIndex > 0;
    return answer.recall !== "new" && !learners.includes(node) && !hasLog;
  });
}

/** The configurations that may be in force: the newest that is known to be committed, and what may follow it. */
export function configurationsInPlay({ committed, others }: Rejoining): readonly Configuration[] {
  return [committed, ...others.filter((other) => isNewer(other, committed))];
}

/** All voters of the configurations that may be in force, without this server. */
function toBeAsked(state: ServerState, role: Rejoining): NodeId[] {
  const voters = new Set(configurationsInPlay(role).flatMap(votersOf));
  return [...voters].filter((voter) => voter !== state.id).sort((a, b) => a - b);
}

/** The learners that may be voters by now. One that has not begun needs another entry first, which the voters commit. */
function learnersToAsk(state: ServerState, role: Rejoining): NodeId[] {
  if (role.recall !== "copied") return [];
  const voters = toBeAsked(state, role);
  const begun = configurationsInPlay(role).flatMap(({ members }) => members)
    .filter(({ id, admission }) => admission > 0 && id !== state.id && !voters.includes(id));
  return [...new Set(begun.map(({ id }) => id))];
}

// ------------------------------------------------------------------------------------ who is asked

/** Answers a server that has to ask, and lets it begin anew if this one leads. The term goes out when it is durable. */
export function handleRejoinRequest(state: ServerState, from: NodeId, { round }: RejoinRequest): void {
  maybeBeginLife(state, from, round);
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

function maybeRejoin(state: ServerState, role: Rejoining): void {
  const asked = toBeAsked(state, role);
  const inPlay = configurationsInPlay(role);
  if (!inPlay.some((one) => memberOf(one, state.id) !== undefined)) {
    const members = role.committed.members.map(({ id }) => id);
    return tellOnce(state, role, { kind: "notRegistered", members });
  }
  // A server that seems to be alone may have members by now. They speak to it before this time is over.
  const hasWaited = state.nowMs - role.beganMs >= state.options.electionTimeoutMs.max;
  const isVouchedFor = role.recall === "new" && state.options.isNewCluster === true;
  if (asked.length === 0 && (isSpokenTo(state, role) || !(hasWaited || isVouchedFor))) return;
  const answered = asked.filter((node) => role.answers.has(node));
  const haveAllAnswered = answered.length >= state.rules.rejoinAnswers(asked.length + 1);
  if (role.recall === "new" && maybeBeginCluster(state, role, haveAllAnswered, hasWaited)) return;
  // A server that has forgotten its cluster cannot tell which of two is its own. The leader that lets it begin a life
  // settles that.
  if (!haveAllAnswered || role.isMixed) return;

  const recallOf = (node: NodeId) => node === state.id ? role.recall : role.answers.get(node)?.recall;
  // A log may know a later life of a node: then that node does not count for servers with that log.
  const isWhole = (node: NodeId, one: Configuration) =>
    recallOf(node) === "whole" && (role.answers.get(node)?.ownLife ?? 0) >= (memberOf(one, node)?.life ?? 0);
  const remembers = (node: NodeId) => recallOf(node) === "whole" || recallOf(node) === "copied";
  const has = (one: Configuration, counts: (node: NodeId, one: Configuration) => boolean) => {
    const voters = votersOf(one);
    return voters.filter((voter) => counts(voter, one)).length >= state.rules.quorum(voters.length);
  };
  // These servers can elect a leader, and that leader lets this server begin anew.
  if (inPlay.every((one) => has(one, isWhole))) return void (role.hopelessSinceMs = undefined);
  if (!inPlay.every((one) => has(one, remembers))) {
    if (inPlay.some((one) => has(one, isWhole))) return void (role.hopelessSinceMs = undefined);
    // This server does not give up at once: an answer may be older than the return of the server that sent it. So all
    // have to answer again.
    if (role.hopelessSinceMs === undefined) {
      role.hopelessSinceMs = state.nowMs;
      return role.answers.clear();
    }
    if (state.nowMs - role.hopelessSinceMs < state.options.electionTimeoutMs.max) return;
    const without = asked.filter((node) => !remembers(node));
    return tellOnce(state, role, { kind: "rejoinImpossible", recall: role.recall, without });
  }
  role.hopelessSinceMs = undefined;
  // The others go on first. No majority needs a learner, and it must not begin without an entry (`learnersToAsk`).
  if (role.recall !== "copied" || !inPlay.some((one) => votersOf(one).includes(state.id))) return;
  if (!learnersToAsk(state, role).every((node) => role.answers.has(node))) return;
  // Files that are older than a member do not name it. But such a member asks this server, which then hears of it.
  const haveHeardAnswered = [...role.heard].every((node) => role.answers.has(node));
  const isLate = state.nowMs - role.beganMs >= HEARD_TIMEOUTS * state.options.electionTimeoutMs.max;
  if (!hasWaited || !(haveHeardAnswered || isLate)) return;
  const own = { index: state.log.lastIndex, term: state.log.lastTerm };
  const furthest = asked.filter(remembers).flatMap((node) => endOf(role.answers.get(node)))
    .reduce((a, b) => isNewer(b, a) ? b : a, own);
  // A learner or a removed node cannot lead. But it may have the only copy of a committed entry.
  const better = [...role.answers.keys()].filter((node) => knowsBetter(role.answers.get(node), furthest))
    .sort((a, b) => a - b);
  if (better.length > 0) return tellOnce(state, role, { kind: "outdated", by: better });
  const terms = [...role.answers.values()].map(({ term }) => term);
  const newestTerm = Math.max(state.currentTerm, state.log.lastTerm, ...terms);
  if (state.isAtEnd(newestTerm)) return;
  const reason = furthest === own
    ? "the whole cluster was moved, and nobody has more"
    : `the whole cluster was moved, and the log that has most ends with entry ${furthest.index}`;
  // This may be the directory of an earlier life. The server owes what it did in the later life, like all else that it
  // lacks.
  state.life = Math.max(state.life, ...[...role.answers.values()].map(({ life }) => life));
  rejoin(state, state.rules.rejoinTerm(newestTerm), reason, furthest === own ? undefined : furthest);
}

/**
 * The server owes entries that it lacks, and no server that has them comes to lead. Those servers may be gone by now,
 * and what this one was told of them may be out of date. So it asks once more. That also tells people whom it waits
 * for.
 */
export function maybeAskAnew(state: ServerState): void {
  if (!state.isInDebt || ++state.waitsInDebt < DEBT_TIMEOUTS) return;
  becomeRejoining(state, "copied", "its files are older than those of others, and nobody who has more leads");
}

/** Begins with an empty log if nobody has a past: all have said so, or an operator vouches for those who are silent. */
function maybeBeginCluster(
  state: ServerState,
  role: Rejoining,
  haveAllAnswered: boolean,
  hasWaited: boolean,
): boolean {
  const isToldOfPast = [...role.answers.values()].some(({ recall, term }) =>
    recall !== "new" && (recall !== "whole" || term > 0)
  );
  if (!state.rules.mayBeNew(state.options.isNewCluster === true, isToldOfPast)) return false;
  if (haveAllAnswered) {
    state.isVouchedFor = state.options.isNewCluster === true;
    rejoin(state, 0, "all nodes are new");
    return true;
  }
  const haveHeardAnswered = [...role.heard].every((node) => role.answers.has(node));
  if (!state.options.isNewCluster || !hasWaited || !haveHeardAnswered) return false;
  state.isVouchedFor = true;
  rejoin(state, 0, "the cluster is new, as it was told, and nobody knows better");
  return true;
}

function endOf(answer: RejoinAnswer | undefined): LogPosition[] {
  return answer === undefined ? [] : [{ index: answer.lastLogIndex, term: answer.lastLogTerm }];
}

/** Whether an answer tells of a committed entry that no possible leader has. */
function knowsBetter(answer: RejoinAnswer | undefined, furthest: LogPosition): boolean {
  return answer !== undefined && isNewer({ index: answer.commitIndex, term: answer.commitTerm }, furthest);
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

/** Goes on with what the disk holds, in a term in which this server can have promised nothing. */
function rejoin(state: ServerState, term: number, reason: string, owedEnd?: LogPosition): void {
  const { role } = state;
  state.enterTerm(term, owedEnd);
  state.waitsInDebt = 0;
  if (role.name === "rejoining" && isNewer(role.committed, state.configurations.newest)) {
    state.advanceConfiguration(role.committed);
  }
  becomeFollower(state, term, 0, reason);
  state.outbox.tell({ kind: "rejoined", term });
  // A lone voter has nobody to wait for.
  if (state.isVoter && state.voters.length === 1) state.electionDeadlineMs = state.nowMs;
}

/** The server asks many times a second, but a person wants to know only once who is missing. */
function tellOnce(state: ServerState, role: Rejoining, event: RaftEvent): void {
  const text = JSON.stringify(event);
  if (text !== role.told.get(event.kind)) state.outbox.tell(event);
  role.told.set(event.kind, text);
}

/**
 * A server began because an operator said that the cluster is new. Now it hears of a past before it has taken part in
 * anything: the operator's word was wrong. Somebody may have left the option in a unit file, and the disk was lost
 * since.
 */
export function maybeDoubtVouching(state: ServerState, message: PeerMessage): void {
  if (!state.isVouchedFor) return;
  if (state.log.lastIndex > 0) return void (state.isVouchedFor = false);
  if (state.rules.mayBeNew(true, tellsOfPast(message))) return;
  state.isVouchedFor = false;
  becomeRejoining(state, "new", "the cluster has a past, though it was told that it is new");
}

function tellsOfPast(message: PeerMessage): boolean {
  switch (message.type) {
    case "PreVoteRequest":
    case "RequestVoteRequest":
      return message.lastLogIndex > 0;
    case "AppendEntriesRequest":
      return message.prevLogIndex > 0 || message.leaderCommit > 0;
    case "InstallSnapshotRequest":
      return true;
    default:
      return false;
  }
}

/** The newest committed configuration, and the newest of all if that is another: what others are told. */
function knownConfigurations(state: ServerState): Configuration[] {
  const committed = state.committedConfiguration;
  const { newest } = state.configurations;
  return isNewer(newest, committed) ? [committed, newest] : [committed];
}
