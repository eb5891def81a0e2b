/**
 * The leader's side of the rejoin protocol (`rejoin.ts`).
 *
 * Appending a new incarnation immediately fences off the current one, so the leader must ignore delayed
 * requests: the member may be healthy and needed for the quorum. Each response carries the leader's term and
 * heartbeat round, and the next request echoes both, which bounds its age.
 *
 * @module
 */
import { findMember } from "../membership/configurations.ts";
import { supportsClusterLevel } from "../membership/feature_levels.ts";
import { resetProgress } from "../replication/followers.ts";
import { appendMembers, checkChangeAllowed } from "../membership/membership.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { NodeId, RejoinRequest } from "../types.ts";

/**
 * Appends a configuration that gives `node` a new incarnation with the request's nonce. The old incarnation
 * stops counting immediately, so a quorum without the member must commit the entry.
 */
export function maybeAppendIncarnation(state: ServerState, node: NodeId, request: RejoinRequest): void {
  const { round } = request;
  if (state.role.name !== "leader" || isDuplicate(state, node, round) || !supportsClusterLevel(state, node)) {
    return;
  }
  if (!state.rules.acceptsRejoinRequest(isRequestFresh(state, state.role, node, request))) return;
  const member = findMember(state.configuration, node);
  if (
    member === undefined || member.admission === round || checkChangeAllowed(state, state.role) !== undefined
  ) {
    return;
  }
  if (state.voters.includes(node) && !confirmQuorumWithout(state, state.role, node, round)) return;
  const { members } = state.configuration;
  const incarnation = state.log.lastIndex + 1;
  appendMembers(
    state,
    state.role,
    members.map((each) => each.id === node ? { ...each, incarnation, admission: round } : each),
  );
  resetProgress(state, state.role, node);
}

/**
 * Whether a quorum that excludes `node` has acknowledged a heartbeat sent after its request; the first call starts the
 * check. Without such a quorum (with two voters there never is one) the entry could not commit, yet it would fence off
 * a data directory that may come back intact.
 */
function confirmQuorumWithout(
  state: ServerState,
  leader: Leader,
  node: NodeId,
  requestRound: number,
): boolean {
  const progress = leader.progress.get(node);
  if (progress === undefined) return false;
  if (progress.rejoin?.requestRound !== requestRound) {
    progress.rejoin = { requestRound, heartbeatRound: leader.reads.round + 1 };
  }
  const { heartbeatRound } = progress.rejoin;
  const confirmed = state.voters.filter((voter) =>
    voter === state.id || (voter !== node && (leader.progress.get(voter)?.readRound ?? 0) >= heartbeatRound)
  );
  return confirmed.length >= state.quorum;
}

/**
 * Whether the request was sent after the current incarnation started and after its last heartbeat response.
 */
function isRequestFresh(
  state: ServerState,
  leader: Leader,
  node: NodeId,
  { responseTerm, readRound }: RejoinRequest,
): boolean {
  const progress = leader.progress.get(node);
  if (progress === undefined || responseTerm !== state.currentTerm) return false;
  return readRound >= progress.sinceRound && readRound > progress.readRound;
}

/** Whether this leader has committed an incarnation of `node` with the nonce `round`. */
export function isAdmissionCommitted(state: ServerState, node: NodeId, round: number): boolean {
  if (state.role.name !== "leader") return false;
  const member = findMember(state.committedConfiguration, node);
  return member !== undefined && member.admission !== 0 &&
    state.rules.matchesAdmission(member.admission, round);
}

/**
 * Whether an incarnation of `node` other than the requester is active. A second process started with an id
 * that is in use must not displace the first.
 */
export function isDuplicate(state: ServerState, node: NodeId, round: number): boolean {
  if (state.role.name !== "leader") return false;
  const member = findMember(state.configuration, node);
  if (member === undefined || member.admission === round) return false;
  const hasJoined = member.admission > 0 || member.incarnation === 0;
  // Not the adaptive timeout: the requester exits if its dead predecessor appears active for ten configured ones.
  const { max } = state.options.electionTimeoutMs;
  const { lastContactMs = -Infinity, roundTripMs = 0 } = state.role.progress.get(node) ?? {};
  return hasJoined && state.nowMs - lastContactMs <= max + Math.min(roundTripMs, 2 * max);
}
