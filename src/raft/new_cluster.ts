/**
 * How a server with an empty disk finds that its cluster is new: nobody remembers anything, and all have said so.
 * `isNewCluster` stands for those who do not answer, until somebody tells of a past.
 *
 * That word may be wrong: the option has stayed in a unit file, and the disk was lost since. So a server that began on
 * it is *vouched for* until it has an entry or a new life. If it hears of a past before that, it asks to begin anew
 * (`rejoin.ts`). Its disk says that it is vouched for. Else a restart would make it a voter like any other, and it would
 * elect a leader that lacks what it once acknowledged.
 *
 * @module
 */
import { becomeRejoining, hasWaited, haveAnswered, rejoin } from "./rejoin_role.ts";
import type { Rejoining } from "./role.ts";
import type { ServerState } from "./state.ts";
import type { NodeId, PeerMessage } from "./types.ts";

/** Begins with an empty log if nobody has a past. Returns whether it did. */
export function maybeBeginCluster(state: ServerState, role: Rejoining, haveAllAnswered: boolean): boolean {
  const isVouchedFor = state.options.isNewCluster === true;
  const isToldOfPast = [...role.answers.values()].some(({ recall, term }) =>
    recall !== "new" && (recall !== "whole" || term > 0)
  );
  if (!state.rules.mayBeNew(isVouchedFor, isToldOfPast)) return false;
  if (!haveAllAnswered && !(isVouchedFor && hasWaited(state, role) && haveAnswered(role, role.heard))) {
    return false;
  }
  state.isVouchedFor = !haveAllAnswered;
  const reason = haveAllAnswered
    ? "all nodes are new"
    : "the cluster is new, as it was told, and nobody knows better";
  rejoin(state, 0, reason);
  return true;
}

/** A server that is vouched for stops taking part if this message tells of a past. */
export function maybeDoubtVouching(state: ServerState, from: NodeId, message: PeerMessage): void {
  if (!state.isVouchedFor || state.role.name === "rejoining") return;
  if (state.log.lastIndex > 0) return void (state.isVouchedFor = false);
  if (state.rules.mayBeNew(true, tellsOfPast(message, from === state.votedFor))) return;
  becomeRejoining(state, "new", "the cluster has a past, though it was told that it is new");
}

/**
 * A sender that has this server's vote got it with an empty log. Its entries are the beginning, until it has committed
 * some without this server. Else two of three could never go on after one of them had missed the first append.
 */
function tellsOfPast(message: PeerMessage, hasOwnVote: boolean): boolean {
  switch (message.type) {
    case "PreVoteRequest":
    case "RequestVoteRequest":
      return message.lastLogIndex > 0 && !hasOwnVote;
    case "AppendEntriesRequest":
      return (message.prevLogIndex > 0 && !hasOwnVote) || message.leaderCommit > 0;
    case "InstallSnapshotRequest":
      return true;
    default:
      return false;
  }
}
