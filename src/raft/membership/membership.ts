/**
 * Changes of the members (section 6; Ongaro's thesis, chapter 4): one server at a time.
 *
 * If two configurations differ by one voter, any majority of the one and any majority of the other share a server. So a
 * change is an entry like any other, and each server uses it as soon as it is in its log. Two rules keep this safe. The
 * next change begins only when this one is committed. And a leader begins no change before it has committed an entry of
 * its own term (the correction of 2015): without that, two leaders that do not know of each other's uncommitted changes
 * could end with majorities that do not meet.
 *
 * A new server begins as a learner (`src/raft/replication/replication.ts`).
 *
 * An entry removes a server, too. A leader may remove itself: it goes on leading, without counting itself, until that
 * entry is committed. The leader keeps sending to removed servers for a while, so that they learn of it
 * (`removal.ts`).
 *
 * @module
 */
import { movedTo, votersOf } from "./configurations.ts";
import { followMembers, isHeard, isHeardOnlyBeforeMove } from "../replication/followers.ts";
import { LAST_NUMBER } from "../integrity/range_checks.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { AddressBook, Member, MemberChange, NodeId, Obstacle } from "../types.ts";

/** Seven, and one that takes the place of another. Each further member makes every write wait for more of them. */
export const MAX_CLUSTER_MEMBERS = 8;

/** An operator wants other members. */
export function handleChangeMembers(state: ServerState, token: number, change: MemberChange): void {
  const { role } = state;
  if (role.name !== "leader") return state.outbox.refuse({ token, reason: "notLeader" });
  if (role.transfer !== undefined) return state.outbox.refuse({ token, reason: "handingOver" });
  // This comes first: an entry that is not committed may be lost again, and must not refuse an operator for good.
  const notYet = whyNotYet(state, role) ?? whyUnsure(state, role);
  if (notYet !== undefined) return state.outbox.refuse({ token, reason: "busy", ...notYet });
  const { members, hasAddresses } = state.configuration;
  const problem = problemOf(members, change, state.options.addresses);
  if (problem !== undefined) return state.outbox.refuse({ token, reason: "badRequest", ...problem });
  const tooFew = whyTooFew(state, role, change);
  if (tooFew !== undefined) {
    return state.outbox.refuse({ token, reason: "failedPrecondition", code: "noMajority", detail: tooFew });
  }
  appendMembers(state, role, changed(members, change, state.log.lastIndex + 1), {
    hasAddresses: hasAddresses || change.kind !== "deregister",
  });
  state.outbox.accept({ token, index: state.log.lastIndex, term: state.currentTerm });
}

/** What is wrong with a change, whatever the state of the cluster. */
function problemOf(
  members: readonly Member[],
  change: MemberChange,
  addresses: AddressBook,
): Obstacle | undefined {
  const member = members.find(({ id }) => id === change.id);
  switch (change.kind) {
    case "register":
      if (member !== undefined) {
        const detail = `node ${change.id} is a member already, at ${
          addresses.show(member)
        }; give another id, or move it`;
        return { code: "alreadyMember", detail };
      }
      if (members.length >= MAX_CLUSTER_MEMBERS) {
        const detail =
          `the cluster has ${members.length} members, and at most ${MAX_CLUSTER_MEMBERS} are possible; deregister one first`;
        return { code: "tooManyMembers", detail };
      }
      if (change.id < 1) {
        return { code: "badId", detail: `${change.id} is not an id; give a whole number from 1` };
      }
      return addresses.problemOf(change.address, change.id, members);
    case "deregister": {
      if (member === undefined) return notMember(change.id, members);
      const isLast = member.role === "voter" && votersOf({ members }).length === 1;
      if (!isLast) return undefined;
      return {
        code: "lastVoter",
        detail: `node ${change.id} is the last voter; a cluster cannot do without one`,
      };
    }
    case "move":
      if (member === undefined) return notMember(change.id, members);
      if (addresses.isSame(member, change.address)) {
        return { code: "sameAddress", detail: `node ${change.id} is at ${addresses.show(member)} already` };
      }
      return addresses.problemOf(change.address, change.id, members);
  }
}

/** Says that the operator named a node that the cluster does not have. */
export function notMember(node: NodeId, members: readonly Member[]): Obstacle {
  const ids = members.map(({ id }) => id).join(", ");
  return { code: "notMember", detail: `node ${node} is not a member; the members are ${ids}` };
}

/** Why the members, or what they are to know, cannot be changed at the moment. */
export function whyNotYet(state: ServerState, leader: Leader): Obstacle | undefined {
  const { commitIndex, rules, configurations } = state;
  if (rules.mayChangeMembers(commitIndex, leader.termStartIndex, configurations.newest.index)) {
    if (state.log.lastIndex < LAST_NUMBER) return undefined;
    return { code: "logAtEnd", detail: "the log has come to the last entry that there is" };
  }
  const detail = commitIndex < leader.termStartIndex
    ? "this leader is new and has committed nothing yet"
    : `the change of entry ${configurations.newest.index} is not committed yet`;
  return { code: "changeUnderWay", detail };
}

/** Who answers is unclear for a moment after a move. Two wrong addresses in a row could take away the majority. */
function whyUnsure(state: ServerState, leader: Leader): Obstacle | undefined {
  const moved = state.voters.find((voter) => isHeardOnlyBeforeMove(state, leader, voter));
  if (moved === undefined) return undefined;
  return { code: "changeUnderWay", detail: `node ${moved} has not answered since the last move` };
}

/**
 * A change that cannot be committed, because too few voters answer, would leave the cluster without a way back. So
 * would a move to a wrong address, if the majority needs that member.
 */
function whyTooFew(state: ServerState, leader: Leader, change: MemberChange): string | undefined {
  if (change.kind === "register") return undefined;
  const voters = votersOf({ members: changed(state.configuration.members, change, 0) });
  const others = voters.filter((voter) => voter !== change.id);
  if (others.length === 0) return undefined; // the only voter needs no address to lead
  const silent = others.filter((voter) => voter !== state.id && !isOfUse(state, leader, voter));
  if (others.length - silent.length >= state.rules.quorum(voters.length)) return undefined;
  return `without node ${change.id} there would be no majority that answers: ` +
    (silent.length === 0
      ? "one of two voters is none; register a third first"
      : `of nodes ${voters.join(", ")} nothing is heard from ${silent.join(", ")}`);
}

/** Whether a voter answers, and has what it takes to vote: an entry of this term. */
function isOfUse(state: ServerState, leader: Leader, voter: NodeId): boolean {
  const matchIndex = leader.progress.get(voter)?.matchIndex ?? 0;
  return isHeard(state, leader, voter) && matchIndex >= leader.termStartIndex;
}

/** The members after a change by the entry at `index`. */
function changed(members: readonly Member[], change: MemberChange, index: number): Member[] {
  const others = members.filter(({ id }) => id !== change.id);
  switch (change.kind) {
    case "register":
      // A life that has yet to begin: whatever directory the node starts with, its past does not count.
      return sorted([
        ...members,
        movedTo(change.address, { id: change.id, role: "learner", life: index, admission: 0 }),
      ]);
    case "deregister":
      return others;
    case "move":
      return members.map((member) => member.id === change.id ? movedTo(change.address, member) : member);
  }
}

function sorted(members: readonly Member[]): Member[] {
  return [...members].sort((a, b) => a.id - b.id);
}

/** Puts a configuration into the leader's log, and feeds its members from now on. */
export function appendMembers(
  state: ServerState,
  leader: Leader,
  members: readonly Member[],
  { hasAddresses }: { readonly hasAddresses: boolean } = state.configuration,
): void {
  state.appendMembership({ hasAddresses, members });
  followMembers(state, leader);
}
