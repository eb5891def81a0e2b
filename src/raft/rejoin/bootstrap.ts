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
import type { Rejoining } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { PeerMessage, Speaker } from "../types.ts";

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
  if (!haveAllAnswered) state.doubt = { kind: "vouchedFor", firstVoteTerm: 0 };
  const reason = haveAllAnswered
    ? "all nodes are new"
    : "the cluster is new, as it was told, and nobody knows better";
  rejoin(state, 0, reason);
  return true;
}

/** A server that is vouched for stops taking part if this message tells of a past. */
export function maybeDoubtVouching(
  state: ServerState,
  message: PeerMessage,
  { clusterUid = "" }: Speaker,
): void {
  const { doubt } = state;
  if (doubt?.kind !== "vouchedFor" || state.role.name === "rejoining") return;
  if (state.log.lastIndex > 0) return void (state.doubt = undefined);
  // A sender that knows its uid has seen a commit. That tells of a past even if a late request has got this server's vote.
  if (state.rules.mayBeNew(true, clusterUid !== "" || tellsOfPast(message, doubt.firstVoteTerm))) return;
  becomeRejoining(state, "lost", "the cluster has a past, though it was told that it is new");
}

/**
 * The past is what was committed without this server, or written before it first voted. Later entries are the beginning
 * that it took part in. If it doubted those, two of three could never go on after one had missed the first append.
 */
function tellsOfPast(message: PeerMessage, firstVoteTerm: number): boolean {
  const isOld = (term: number) => term > 0 && (firstVoteTerm === 0 || term < firstVoteTerm);
  switch (message.type) {
    case "PreVoteRequest":
    case "RequestVoteRequest":
      return isOld(message.lastLogTerm);
    case "AppendEntriesRequest":
      return isOld(message.prevLogTerm) || message.leaderCommit > 0;
    case "InstallSnapshotRequest":
      return true;
    default:
      return false;
  }
}
