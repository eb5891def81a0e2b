/**
 * Single-server membership changes (section 6; Ongaro's thesis, chapter 4).
 *
 * If two configurations differ by one voter, all their quorums overlap. A change is therefore an ordinary
 * entry that takes effect when appended. Two rules keep this safe: only one change may be uncommitted, and a
 * leader must first commit an entry in its own term (Ongaro's 2015 correction). Without the latter, two
 * leaders unaware of each other's uncommitted changes could end up with disjoint quorums.
 *
 * A new server starts as a learner ({@linkcode maybePromote}).
 *
 * A leader that removes itself keeps leading, without counting itself, until the entry commits. The leader
 * keeps replicating to removed servers for a while, so that they learn of their removal (`removal.ts`).
 *
 * @module
 */
import { findMember, voterIds, withAddress } from "./configurations.ts";
import { isActiveOnlyBeforeMove, isRecentlyActive, syncProgress } from "../replication/followers.ts";
import type { Progress } from "../replication/progress.ts";
import { MAX_COUNTER } from "../integrity/range_checks.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { AddressBook, Member, MemberChange, NodeId, RejectionDetail } from "../types.ts";

/**
 * The maximum number of members, including learners: seven plus one replacement. Larger quorums slow down
 * every write.
 */
export const MAX_CLUSTER_MEMBERS = 8;

export function handleChangeMembers(
  state: ServerState,
  token: number,
  change: MemberChange,
  ifIndexBelow = Infinity,
): void {
  const { role } = state;
  if (role.name !== "leader") return state.outbox.reject({ token, reason: "notLeader" });
  if (role.transfer !== undefined) return state.outbox.reject({ token, reason: "transferring" });
  // Check for a change in progress before validating this one. An uncommitted change may be rolled back, so a
  // conflict with it must be reported as a retryable error.
  const blocked = checkChangeAllowed(state, role) ?? checkMovesConfirmed(state, role);
  if (blocked !== undefined) return state.outbox.reject({ token, reason: "busy", ...blocked });
  const { members, hasAddresses, index } = state.configuration;
  if (index >= ifIndexBelow) {
    const detail =
      `the membership changed at index ${index}, after this request was made; list the members and retry`;
    return state.outbox.reject({ token, reason: "failedPrecondition", code: "membersChanged", detail });
  }
  const problem = validateChange(members, change, state.options.addresses);
  if (problem !== undefined) return state.outbox.reject({ token, reason: "badRequest", ...problem });
  const tooFew = checkRemainingQuorum(state, role, change);
  if (tooFew !== undefined) {
    return state.outbox.reject({ token, reason: "failedPrecondition", code: "noMajority", detail: tooFew });
  }
  appendMembers(state, role, applyChange(members, change, state.log.lastIndex + 1), {
    hasAddresses: hasAddresses || change.kind !== "deregister",
  });
  state.outbox.accept({ token, index: state.log.lastIndex, term: state.currentTerm });
}

/** Validates a change against the member list, regardless of cluster health. */
function validateChange(
  members: readonly Member[],
  change: MemberChange,
  addresses: AddressBook,
): RejectionDetail | undefined {
  const member = members.find(({ id }) => id === change.id);
  switch (change.kind) {
    case "register":
      if (member !== undefined) {
        const detail = `node ${change.id} is already a member at ${addresses.format(member)}; ` +
          "use another id or update its address";
        return { code: "alreadyMember", detail };
      }
      if (members.length >= MAX_CLUSTER_MEMBERS) {
        const detail =
          `the cluster has ${members.length} members and the limit is ${MAX_CLUSTER_MEMBERS}; remove one first`;
        return { code: "tooManyMembers", detail };
      }
      if (change.id < 1) {
        return { code: "badId", detail: `invalid node id ${change.id}: must be a positive integer` };
      }
      return addresses.validate(change.address, change.id, members);
    case "deregister": {
      if (member === undefined) return notMember(change.id, members);
      const isLast = member.role === "voter" && voterIds({ members }).length === 1;
      if (!isLast) return undefined;
      return {
        code: "lastVoter",
        detail: `cannot remove node ${change.id}: it is the last voter`,
      };
    }
    case "move":
      if (member === undefined) return notMember(change.id, members);
      if (addresses.isSame(member, change.address)) {
        return { code: "sameAddress", detail: `node ${change.id} is already at ${addresses.format(member)}` };
      }
      return addresses.validate(change.address, change.id, members);
    default:
      change satisfies never;
  }
}

export function notMember(node: NodeId, members: readonly Member[]): RejectionDetail {
  const ids = members.map(({ id }) => id).join(", ");
  return { code: "notMember", detail: `node ${node} is not a member; the members are ${ids}` };
}

/** Returns why no configuration entry can be appended right now, if anything prevents it. */
export function checkChangeAllowed(state: ServerState, leader: Leader): RejectionDetail | undefined {
  const { commitIndex, rules, configurations } = state;
  if (rules.mayChangeMembers(commitIndex, leader.termStartIndex, configurations.newest.index)) {
    if (state.log.lastIndex < MAX_COUNTER) return undefined;
    return { code: "indexExhausted", detail: "the log has reached the maximum index" };
  }
  const detail = commitIndex < leader.termStartIndex
    ? "the new leader has not committed an entry yet"
    : `the membership change at index ${configurations.newest.index} is not committed yet`;
  return { code: "changeInProgress", detail };
}

/**
 * Returns a reason to reject membership changes while a voter that still counts as active has yet to respond
 * since an address change. Until then the leader does not know whether the new address works, and two wrong
 * addresses in a row could lose the quorum.
 */
function checkMovesConfirmed(state: ServerState, leader: Leader): RejectionDetail | undefined {
  const moved = state.voters.find((voter) => isActiveOnlyBeforeMove(state, leader, voter));
  if (moved === undefined) return undefined;
  return {
    code: "changeInProgress",
    detail: `node ${moved} has not responded since the last address change`,
  };
}

/**
 * Returns a reason to reject a change if too few voters are active to commit it, since it could then not be
 * undone either. An address change counts as a removal, because the new address may be wrong.
 */
function checkRemainingQuorum(state: ServerState, leader: Leader, change: MemberChange): string | undefined {
  if (change.kind === "register") return undefined;
  const voters = voterIds({ members: applyChange(state.configuration.members, change, 0) });
  const others = voters.filter((voter) => voter !== change.id);
  if (others.length === 0) return undefined; // a sole voter is its own quorum, whatever its address
  const unreachable = others.filter((voter) => voter !== state.id && !isActiveVoter(state, leader, voter));
  if (others.length - unreachable.length >= state.rules.quorum(voters.length)) return undefined;
  return `the cluster would have no quorum without node ${change.id}: ` +
    (unreachable.length === 0
      ? "a quorum of two voters needs both; add a third voter first"
      : `no response from ${unreachable.join(", ")} (voters: ${voters.join(", ")})`);
}

/** Whether a voter is responding and has an entry from this term. */
function isActiveVoter(state: ServerState, leader: Leader, voter: NodeId): boolean {
  const matchIndex = leader.progress.get(voter)?.matchIndex ?? 0;
  return isRecentlyActive(state, leader, voter) && matchIndex >= leader.termStartIndex;
}

/** The members after a change by the entry at `index`. */
function applyChange(members: readonly Member[], change: MemberChange, index: number): Member[] {
  const others = members.filter(({ id }) => id !== change.id);
  switch (change.kind) {
    case "register":
      // Give the member a new incarnation number (this entry's index), which no process has yet (`admission:
      // 0`). If the node starts with a data directory from an earlier membership, it has an older
      // incarnation, so its votes and acknowledgements do not count.
      return sorted([
        ...members,
        withAddress(change.address, { id: change.id, role: "learner", incarnation: index, admission: 0 }),
      ]);
    case "deregister":
      return others;
    case "move":
      return members.map((member) => member.id === change.id ? withAddress(change.address, member) : member);
  }
}

function sorted(members: readonly Member[]): Member[] {
  return [...members].sort((a, b) => a.id - b.id);
}

/** Appends a configuration entry and starts replicating to any new members. */
export function appendMembers(
  state: ServerState,
  leader: Leader,
  members: readonly Member[],
  { hasAddresses }: { readonly hasAddresses: boolean } = state.configuration,
): void {
  state.appendMembership({ hasAddresses, members });
  syncProgress(state, leader);
}

/**
 * Promotes a learner to voter once it has caught up, so that a quorum never waits for a server that is still
 * loading the log.
 *
 * Its digest must also match the leader's. A diverged learner just stops, whereas a diverged second voter
 * would stop the leader (`divergence.ts`).
 */
export function maybePromote(state: ServerState, leader: Leader, node: NodeId, progress: Progress): void {
  const member = findMember(state.configuration, node);
  // Promote only a learner that has acknowledged an entry from this term. Until then it may still be
  // rejoining, and a rejoining node cannot vote, so promoting it would only enlarge the quorum.
  if (member?.role !== "learner" || progress.matchIndex < leader.termStartIndex) return;
  const { matchIndex, catchUp: { upTo, startedMs } } = progress;
  const passMs = state.nowMs - startedMs;
  if (matchIndex >= upTo) progress.catchUp = { upTo: state.log.lastIndex, startedMs: state.nowMs };
  // Allow for latency when judging whether the learner has caught up. Even an up-to-date learner needs a
  // round trip and an fsync to acknowledge an entry, or two fsyncs if one was already in progress.
  const limitMs = state.electionTimeout.minMs + progress.roundTripMs + 2 * state.diskLatencyMs;
  if (!state.rules.isCaughtUp(matchIndex, upTo, passMs, limitMs)) return;
  const { agreesUpTo, differsAt, notifiedIndex } = progress.comparison;
  if (differsAt > 0 || notifiedIndex > 0 || !state.rules.trustsState(agreesUpTo, member.incarnation)) return;
  // Don't promote a learner that has not responded since its address or the leader's changed. If the new
  // address is wrong, an unreachable voter could leave no quorum to correct it.
  if (progress.readRound < progress.movedRound) return;
  if (leader.transfer !== undefined || checkChangeAllowed(state, leader) !== undefined) return;
  const { members } = state.configuration;
  appendMembers(
    state,
    leader,
    members.map((each) => each.id === node ? { ...each, role: "voter" } : each),
  );
}
