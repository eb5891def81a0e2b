/**
 * Cluster bootstrap. A server with an empty disk bootstraps once all other voters report that they have no
 * prior state. `isNewCluster` forces bootstrap by assuming the same of unreachable voters.
 *
 * Either conclusion can be wrong, so the server may first wait for an operator's consent (`consent.ts`).
 * Without that gate, suppose that nodes 1 and 3 have committed entry 90, which node 2 lacks, and all three
 * then start without their volumes. Node 3 bootstraps. Node 2 returns with its real directory. If node 3
 * voted for it, entry 90 would be lost.
 *
 * The cluster uid exposes the mistake. The first leader logs it, and a server sends it with every message
 * once it knows that entry to be committed. There are three safeguards:
 *
 * - A server that knows of a uid, from `expectedUid` or from a peer, does not bootstrap (`maybeBootstrap`).
 * - A bootstrap is provisional. If a peer shows a uid that the server's log lacks, the server stops voting
 *   and rejoins (`handleClusterUid`, `rejoin.ts`). That stops node 3 in the example. If such a server already
 *   leads, a server that knows its uid does not follow it (`checkLeaderUid`).
 * - A peer may have committed entries without knowing it, and then shows no uid. After a forced bootstrap,
 *   which did not hear from every voter, a server therefore also rejoins if it sees entries from before its
 *   first vote. It is marked `forcedBootstrap` until it has an entry or a new incarnation. The mark is
 *   persisted, or a restart would make it a normal voter.
 *
 * @module
 */
import { passesGate } from "./consent.ts";
import { FOREIGN_NODE_NOTICE } from "./incarnations.ts";
import { becomeRejoining, emitOnce, hasWaited, haveResponded, rejoin } from "./rejoin_role.ts";
import type { Rejoining } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { Entry, NodeId, PeerMessage } from "../types.ts";
import { createRoleReason } from "../role_reasons.ts";

/**
 * Starts with an empty log if every peer that has responded is empty too, or has only just bootstrapped. A
 * server that knows of a cluster uid emits `bootstrapRefused` instead. Returns whether it did either, or
 * only waits for consent.
 */
export function maybeBootstrap(state: ServerState, role: Rejoining, haveAllResponded: boolean): boolean {
  const { isNewCluster: isForced = false, expectedUid = "" } = state.options;
  const hasSeenPriorState = [...role.responses.values()].some(({ diskState, term }) =>
    diskState !== "empty" && (diskState !== "intact" || term > 0)
  );
  if (!state.rules.mayBootstrap(isForced, hasSeenPriorState)) return false;
  if (state.rules.refusesBootstrap(expectedUid !== "", role.heardUid !== "")) {
    // The event stops the node, so wait even if bootstrap is forced. An unreachable voter may have the data.
    if (!haveAllResponded) return false;
    emitOnce(state, role, { kind: "bootstrapRefused", clusterUid: expectedUid || role.heardUid });
    return true;
  }
  if (!haveAllResponded && !(isForced && hasWaited(state, role) && haveResponded(role, role.contactedBy))) {
    return false;
  }
  if (!passesGate(state, role, "bootstrap")) return true;
  if (!haveAllResponded) state.suspicion = { kind: "forcedBootstrap", firstVoteTerm: 0 };
  rejoin(state, 0, createRoleReason(haveAllResponded ? "allNodesNew" : "bootstrapForced"));
  return true;
}

/** Reacts to a peer that shows a committed cluster uid, `senderUid`. Call it before handling the message. */
export function handleClusterUid(state: ServerState, from: NodeId, senderUid: string): void {
  const { role } = state;
  if (role.name === "rejoining") return recordHeardUid(role, from, senderUid);
  const ownUid = findLoggedUid(state);
  if (ownUid === senderUid) return maybeAdoptUid(state);
  // A server that a leader has admitted, or that resumed from restored files, may simply lack the log so far.
  // It already votes only for a log that has everything it may have lost (`minCandidateLogEnd`). With another
  // uid it must rejoin all the same, because only an admission drops those entries (`dropForeignEntries`).
  const hasRejoined = state.incarnation > 0 || state.requiredLogEnd !== undefined;
  if (!state.rules.needsAdmission(hasRejoined && ownUid === "")) return;
  becomeRejoining(state, "damaged", createRoleReason("uidNotInLog"));
}

/**
 * Makes a leader or candidate show the uid in its log, which a peer has just shown to be committed. That peer
 * would otherwise not accept its entries (`checkLeaderUid`). A follower learns of the commit from its leader.
 */
function maybeAdoptUid(state: ServerState): void {
  if (state.committedConfiguration.clusterUid !== "" || state.role.name === "follower") return;
  const entry = findUidEntry(state);
  if (entry !== undefined) state.advanceConfiguration(state.configurations.committed(entry.index));
}

/**
 * Returns why entries from a leader that shows no uid must be ignored, or undefined if they need not be.
 *
 * Servers that bootstrapped by mistake may elect a leader before they hear from this one. Its entries could
 * pass the consistency check and replace acknowledged ones. The notice sent here only serves to show it this
 * server's uid. It then either rejoins, or finds that uid in its log and shows it too.
 */
export function checkLeaderUid(state: ServerState, leader: NodeId): string | undefined {
  if (state.committedConfiguration.clusterUid === "") return undefined;
  state.outbox.send({ to: leader, message: FOREIGN_NODE_NOTICE });
  return "sender has not shown this cluster's uid yet";
}

function recordHeardUid(role: Rejoining, from: NodeId, senderUid: string): void {
  if (role.heardUid !== "") return;
  role.heardUid = senderUid;
  // In a cluster's first start, the sender may have reported an empty disk a moment ago. That response is
  // outdated, and must not make this server refuse to bootstrap and stop.
  role.responses.delete(from);
}

/**
 * Drops the uncommitted entries of a log that lacks `clusterUid`, the uid of the cluster that has just
 * admitted this server.
 *
 * They may come from a cluster that was bootstrapped by mistake. Both clusters start at index 1 in term 1, so
 * the leader's consistency check could take them for its own. They are kept until the admission, because
 * until then the peer that showed a uid may be the one from another cluster, and this server's own cluster
 * may have committed them. Nothing is written until the leader's entries replace them, so a restart before
 * that finds them again.
 */
export function dropForeignEntries(state: ServerState, clusterUid: string): void {
  const { commitIndex, log, rules } = state;
  if (log.lastIndex > commitIndex && rules.dropsEntries(findLoggedUid(state) === clusterUid)) {
    state.truncateAfter(commitIndex);
  }
}

/** Returns the cluster uid in this server's log or snapshot, committed or not, or "" if there is none. */
function findLoggedUid(state: ServerState): string {
  const { clusterUid } = state.committedConfiguration;
  // Without a commit, the configuration says nothing about the log: a joining server gets it from a peer.
  if (state.commitIndex > 0 && clusterUid !== "") return clusterUid;
  const entry = findUidEntry(state);
  return entry === undefined ? "" : state.options.codec.decode(entry.data).clusterUid;
}

/**
 * Finds the first uncommitted configuration entry. The first leader logs one at once, so the search is short.
 */
function findUidEntry({ commitIndex, log }: ServerState): Entry | undefined {
  for (let index = commitIndex + 1; index <= log.lastIndex; index++) {
    const entry = log.entryAt(index);
    if (entry?.kind === "configuration") return entry;
  }
  return undefined;
}

/** Switches to rejoining if bootstrap was forced and `message` shows that the cluster already existed. */
export function maybeAbortForcedBootstrap(state: ServerState, message: PeerMessage): void {
  const { suspicion } = state;
  if (suspicion?.kind !== "forcedBootstrap" || state.role.name === "rejoining") return;
  if (state.log.lastIndex > 0) return void (state.suspicion = undefined);
  if (state.rules.mayBootstrap(true, showsPriorState(message, suspicion.firstVoteTerm))) return;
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
