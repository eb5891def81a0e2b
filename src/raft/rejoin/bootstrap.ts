/**
 * Cluster bootstrap. A server with an empty disk bootstraps once all other voters report that they have no
 * prior state. `isNewCluster` forces bootstrap by assuming the same of unreachable voters.
 *
 * That assumption can be wrong, for example if the flag was left in a unit file and the disk was later lost.
 * The server is therefore marked `forcedBootstrap` until it has an entry or a new incarnation, and rejoins
 * (`rejoin.ts`) if it sees prior state first. The mark is persisted. Otherwise a restart would make it a
 * normal voter, which could elect a leader that lacks entries it once acknowledged.
 *
 * @module
 */
import { becomeRejoining, hasWaited, haveResponded, rejoin } from "./rejoin_role.ts";
import type { Rejoining } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { PeerMessage, SenderInfo } from "../types.ts";
import { createRoleReason } from "../role_reasons.ts";

/** Starts with an empty log if no peer has any prior state. Returns whether it did. */
export function maybeBootstrap(state: ServerState, role: Rejoining, haveAllResponded: boolean): boolean {
  const isForced = state.options.isNewCluster === true;
  const hasSeenPriorState = [...role.responses.values()].some(({ diskState, term }) =>
    diskState !== "empty" && (diskState !== "intact" || term > 0)
  );
  if (!state.rules.mayBootstrap(isForced, hasSeenPriorState)) return false;
  if (!haveAllResponded && !(isForced && hasWaited(state, role) && haveResponded(role, role.contactedBy))) {
    return false;
  }
  if (!haveAllResponded) state.suspicion = { kind: "forcedBootstrap", firstVoteTerm: 0 };
  rejoin(state, 0, createRoleReason(haveAllResponded ? "allNodesNew" : "bootstrapForced"));
  return true;
}

/** Switches to rejoining if bootstrap was forced and `message` shows that the cluster already existed. */
export function maybeAbortForcedBootstrap(
  state: ServerState,
  message: PeerMessage,
  { clusterUid = "" }: SenderInfo,
): void {
  const { suspicion } = state;
  if (suspicion?.kind !== "forcedBootstrap" || state.role.name === "rejoining") return;
  if (state.log.lastIndex > 0) return void (state.suspicion = undefined);
  // A sender has a cluster uid only after it has seen a commit, so a uid proves that the cluster already
  // existed. `showsPriorState` alone could miss that: it looks for entries from before this server's first
  // vote, and that vote may have been for a delayed request from a very old term.
  if (
    state.rules.mayBootstrap(true, clusterUid !== "" || showsPriorState(message, suspicion.firstVoteTerm))
  ) {
    return;
  }
  becomeRejoining(state, "damaged", createRoleReason("clusterExists"));
}

/**
 * Whether `message` shows that the cluster existed before this server's forced bootstrap. That is so if
 * anything was committed without this server, or written in a term before its first vote. Later entries
 * belong to the bootstrap that the server took part in. If they counted, two of three nodes would deadlock
 * after one missed the first append.
 */
function showsPriorState(message: PeerMessage, firstVoteTerm: number): boolean {
  const isOld = (term: number) => term > 0 && (firstVoteTerm === 0 || term < firstVoteTerm);
  switch (message.type) {
    case "PreVoteRequest":
    case "RequestVoteRequest":
      return isOld(message.lastLogTerm);
    case "AppendEntriesRequest":
      return isOld(message.prevLogTerm) || message.leaderCommit > 0;
    case "InstallSnapshotRequest":
      return true;
    case "PreVoteResponse":
    case "RequestVoteResponse":
    case "AppendEntriesResponse":
    case "InstallSnapshotResponse":
    case "ReadIndexRequest":
    case "ReadIndexResponse":
    case "TimeoutNowRequest":
    case "LeadershipRequest":
    case "RejoinRequest":
    case "RejoinResponse":
    case "IncarnationNotice":
      return false;
  }
}
