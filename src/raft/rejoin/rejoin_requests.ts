/**
 * What a leader does when a member asks to begin a new life (`rejoin.ts`): it notes that in the log.
 *
 * That shuts the member's present life out at once. So the leader must not act on a question that the network has
 * delayed, and that nobody asks any more: the member may be whole, and the only one left to make a majority. Each answer
 * names the leader's term and its round of heartbeats, and the next question repeats both. So the leader knows after
 * which moment a question was asked.
 *
 * @module
 */
import { memberOf } from "../membership/configurations.ts";
import { knowsLevels } from "../membership/feature_levels.ts";
import { beginAnew, isHeard } from "../replication/followers.ts";
import { appendMembers, whyNotYet } from "../membership/membership.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { NodeId, RejoinRequest } from "../types.ts";

/**
 * A member that may have forgotten something asks to begin a new life. The leader notes that in the log, with the round
 * of the question. From now on it counts nothing of the member's earlier life, so a majority without the member has to
 * commit the entry.
 */
export function maybeBeginLife(state: ServerState, node: NodeId, request: RejoinRequest): void {
  const { round } = request;
  if (state.role.name !== "leader" || isElsewhere(state, node, round) || !knowsLevels(state, node)) return;
  if (!state.rules.isQuestionHeeded(isStillAsked(state, state.role, node, request))) return;
  const member = memberOf(state.configuration, node);
  if (member === undefined || member.admission === round || whyNotYet(state, state.role) !== undefined) {
    return;
  }
  if (state.voters.includes(node) && !confirmQuorumWithout(state, state.role, node, round)) return;
  const { members } = state.configuration;
  const life = state.log.lastIndex + 1;
  appendMembers(
    state,
    state.role,
    members.map((each) => each.id === node ? { ...each, life, admission: round } : each),
  );
  beginAnew(state, state.role, node);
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

/** Whether the question was asked after the present life of `node` began, and after it last answered a heartbeat. */
function isStillAsked(
  state: ServerState,
  leader: Leader,
  node: NodeId,
  { answerTerm, readRound }: RejoinRequest,
): boolean {
  const progress = leader.progress.get(node);
  if (progress === undefined || answerTerm !== state.currentTerm) return false;
  return readRound >= progress.sinceRound && readRound > progress.readRound;
}

/** Whether a committed entry says that `node` begins a life with this round. */
export function isNewLife(state: ServerState, node: NodeId, round: number): boolean {
  if (state.role.name !== "leader") return false;
  const member = memberOf(state.committedConfiguration, node);
  return member !== undefined && member.admission !== 0 && state.rules.mayBegin(member.admission, round);
}

/**
 * Whether a life of `node` other than the one that asks is alive. Somebody may start a second directory under an id
 * that is in use: that must not end the first.
 */
export function isElsewhere(state: ServerState, node: NodeId, round: number): boolean {
  if (state.role.name !== "leader") return false;
  const member = memberOf(state.configuration, node);
  if (member === undefined || member.admission === round) return false;
  const hasBegun = member.admission > 0 || member.life === 0;
  return hasBegun && isHeard(state, state.role, node);
}
