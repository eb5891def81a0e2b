/**
 * State machines that have applied the same entries must be equal. A bug or a flipped bit in memory can make one
 * differ. The cluster must find that before the wrong state answers a client.
 *
 * Each state has a hash. With every request a leader asks for the hash after one entry, and compares the answer with
 * its own hash. If they differ, the leader asks for the hash halfway between that entry and the last one after which
 * both were equal, and so on. After a few heartbeats it knows the first entry after which the states differ. The
 * majority decides who is wrong: if it agrees with the leader, the leader tells the follower; if it agrees on
 * another state, the leader itself has diverged. A server that has diverged stops.
 *
 * A follower that starts again makes its state anew, and may make another one of the same entries: its program may have
 * changed. So the search first asks again for the last entry after which both were equal.
 *
 * If two voters differ, or two and two, or each from all others, there is no majority, and any state may be the only
 * good one. Then the leader stops, because its state is the one that clients see, and tells nobody that they are wrong.
 * Each start makes the state anew from snapshot and log. So a server with a flipped bit in its memory is sound again
 * once it has led, and stopped.
 *
 * The same holds if the voters that could settle it are gone, or do not get the entry. The leader waits for them as
 * long as a restart takes.
 *
 * @module
 */
import type { AppendEntriesRequest, AppendEntriesResponse } from "../../../packraft/mod.ts";
import type { Progress, StateComparison } from "../replication/progress.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { NodeId } from "../types.ts";

/** This many answers in a row without a hash are no coincidence: fewer may answer earlier questions. */
const MAX_UNANSWERED = 16;
/** How long a leader waits for a voter that could say whose state is wrong, in election timeouts. */
const WITNESS_TIMEOUTS = 10;
/** The same for one that has the entry in its log. It may only lag, but it may also have no hash that is asked for. */
const LAGGING_WITNESS_TIMEOUTS = 60;

/** The entry to ask a follower about, or 0 for none. */
export function hashIndexFor(leader: Leader, compared: StateComparison): number {
  const { agreesUpTo, differsAt, isAgreementOld } = compared;
  if (differsAt === 0) {
    // One that lags never has the newest hash, and one that began with a later snapshot never has the disputed one.
    return (compared.unanswered % 2 === 1 && disputedAfter(leader, agreesUpTo)) || leader.hashIndex;
  }
  if (isAgreementOld) return agreesUpTo;
  return differsAt - agreesUpTo > 1 ? Math.floor((agreesUpTo + differsAt) / 2) : differsAt;
}

/** An entry after `index` about which the leader waits for witnesses, or 0. */
function disputedAfter(leader: Leader, index: number): number {
  for (const { comparison: { disputedSinceMs, differsAt } } of leader.progress.values()) {
    if (disputedSinceMs !== undefined && differsAt > index) return differsAt;
  }
  return 0;
}

/**
 * Runs with each heartbeat. When it arrives, a follower will have applied what this leader had applied by the last one.
 */
export function moveHashIndex(state: ServerState, leader: Leader): void {
  leader.hashIndex = leader.nextHashIndex;
  leader.nextHashIndex = state.lastApplied;
}

/** The hash that a leader has asked for, if this server has it. */
export function hashAnswer(state: ServerState, hashIndex: number): { hashIndex: number; stateHash: number } {
  const stateHash = state.stateHashes.at(hashIndex);
  return stateHash === undefined ? { hashIndex: 0, stateHash: 0 } : { hashIndex, stateHash };
}

/**
 * A follower answers. If it was away for long, it may have started again, and nobody has waited for witnesses meanwhile:
 * the search begins anew, and they get their time anew.
 */
export function maybeForgetDispute(state: ServerState, { heardMs, comparison }: Progress): void {
  if (isWithin(state, WITNESS_TIMEOUTS, heardMs)) return;
  comparison.disputedSinceMs = undefined;
  giveUpSearch(comparison);
}

/** Compares a follower's answer. */
export function compareStates(
  state: ServerState,
  leader: Leader,
  from: NodeId,
  { hashIndex, stateHash }: AppendEntriesResponse,
): void {
  const compared = leader.progress.get(from)?.comparison;
  if (compared === undefined) return;
  if (compared.differsAt > 0 && compared.differsAt <= state.stateHashes.after) giveUpSearch(compared);
  if (hashIndex === 0) return noteUnanswered(leader, compared);
  const own = state.stateHashes.at(hashIndex);
  if (own === undefined) return;
  compared.unanswered = 0;
  // One answer may itself be damaged: nobody stops unless the follower says the same twice.
  const isConfirmed = own !== stateHash && hashIndex === compared.differsAt;
  if (own !== stateHash) noteDifference(compared, hashIndex, stateHash);
  else noteAgreement(compared, hashIndex);
  if (compared.differsAt === 0) return;
  // The leader does not ask for hashes that it no longer has itself.
  const forgottenUpTo = Math.min(state.stateHashes.lastingAfter, compared.differsAt - 1);
  if (forgottenUpTo >= compared.agreesUpTo) searchAfter(compared, forgottenUpTo);
  const isFirst = !compared.isAgreementOld && compared.differsAt - compared.agreesUpTo === 1;
  if (isConfirmed && isFirst) judge(state, leader, from, compared);
}

function noteDifference(compared: StateComparison, index: number, hash: number): void {
  if (index <= compared.agreesUpTo) searchAfter(compared, 0);
  else if (compared.differsAt === 0) compared.isAgreementOld = true;
  if (compared.differsAt > 0 && index > compared.differsAt) return;
  compared.differsAt = index;
  compared.otherHash = hash;
}

function noteAgreement(compared: StateComparison, index: number): void {
  // The states are equal where they differed: the follower has ended, and has come back with the right state.
  if (index >= compared.differsAt) {
    compared.differsAt = 0;
    compared.disputedSinceMs = undefined;
  }
  if (index >= compared.toldAt) compared.toldAt = 0;
  if (index >= compared.agreesUpTo) searchAfter(compared, index);
}

function searchAfter(compared: StateComparison, index: number): void {
  compared.agreesUpTo = index;
  compared.isAgreementOld = false;
}

/** A follower that was restored from a snapshot not long ago has no hashes from before it: the search ends there. */
function noteUnanswered(leader: Leader, compared: StateComparison): void {
  if (++compared.unanswered < MAX_UNANSWERED || compared.differsAt === 0) return;
  compared.unanswered = 0;
  const asked = hashIndexFor(leader, compared);
  if (asked < compared.differsAt) searchAfter(compared, asked);
  else giveUpSearch(compared);
}

/**
 * One of the two no longer has the hash that differed. The follower may have started again or got a snapshot, and be
 * sound: it must not count against the leader. If it is not sound, the next entry shows that.
 */
export function giveUpSearch(compared: StateComparison): void {
  if (compared.differsAt === 0) return;
  compared.differsAt = 0;
  searchAfter(compared, 0);
}

/** The leader knows the first difference, and it knows whom it asked. Now it decides who is wrong. */
function judge(state: ServerState, leader: Leader, from: NodeId, compared: StateComparison): void {
  const index = compared.differsAt;
  if (compared.divergesAt > 0) return;
  const disputedMs = compared.disputedSinceMs ??= state.nowMs;
  const voters = state.voters;
  const views = voters.filter((voter) => voter !== state.id).map((voter) =>
    leader.progress.get(voter)?.comparison
  );
  const own = voters.includes(state.id) ? 1 : 0;
  const agree = views.filter((view) => view?.differsAt === 0 && view.agreesUpTo >= index).length + own;
  const differing = voters.filter((voter) => (leader.progress.get(voter)?.comparison.differsAt ?? 0) > 0);
  const alike = views.filter((view) => view?.differsAt === index && view.otherHash === compared.otherHash);
  // Then the leader does not wait for slower searches to show whether the others agree: clients see its state.
  const isOutvoted = differing.length >= state.quorum;
  if (state.rules.isBackedByMajority(agree, state.quorum)) {
    compared.divergesAt = index;
    compared.disputedSinceMs = undefined;
    state.outbox.tell({ kind: "diverged", node: from, index });
  } else if (alike.length >= state.quorum) {
    state.outbox.tell({ kind: "diverged", node: state.id, index });
  } else if (isOutvoted || (differing.length > 0 && !mayLearnMore(state, leader, index, disputedMs))) {
    state.outbox.tell({ kind: "disputed", by: differing, index });
  }
}

/** Whether some voter has not shown its state after this entry yet, and is likely to do so soon. */
function mayLearnMore(state: ServerState, leader: Leader, index: number, disputedMs: number): boolean {
  return [...leader.progress].some(([node, { comparison: { differsAt, agreesUpTo }, heardMs, matchIndex }]) =>
    state.voters.includes(node) && differsAt === 0 && agreesUpTo < index &&
    isWithin(state, WITNESS_TIMEOUTS, heardMs) &&
    // A voter with a full disk answers for ever, and never gets further.
    isWithin(state, matchIndex >= index ? LAGGING_WITNESS_TIMEOUTS : WITNESS_TIMEOUTS, disputedMs)
  );
}

function isWithin(state: ServerState, timeouts: number, sinceMs: number): boolean {
  return state.nowMs - sinceMs <= timeouts * state.options.electionTimeoutMs.max;
}

/** The leader tells a verdict once. If the message is lost, the next answers lead to the verdict again. */
export function noteVerdictSent(compared: StateComparison): void {
  if (compared.divergesAt > 0) {
    Object.assign(compared, { differsAt: 0, divergesAt: 0, toldAt: compared.divergesAt });
  }
}

/**
 * The leader says that this server's state is wrong since an entry. That holds only if the server still has the hash
 * that was judged. It may have started again or got a snapshot while the verdict was on its way, and be sound now.
 */
export function noteDivergence(state: ServerState, { divergesAt, wrongHash }: AppendEntriesRequest): void {
  if (divergesAt > 0 && state.rules.isVerdictForThis(state.stateHashes.at(divergesAt), wrongHash)) {
    state.outbox.tell({ kind: "diverged", node: state.id, index: divergesAt });
  }
}
