/**
 * How a server leaves its cluster: it learns that it was removed, makes sure of it, and says so.
 *
 * @module
 */
import type { PreVoteResponse, RequestVoteResponse } from "../../../packraft/mod.ts";
import { formatRoleReason } from "../role_reasons.ts";
import { memberOf } from "./configurations.ts";
import type { ServerState } from "../state.ts";
import { handOverAndLeave } from "../transfer.ts";
import { becomeFollower } from "../transitions.ts";
import type { NodeId } from "../types.ts";

/** A leader lets another server lead when the committed configuration no longer has it as a member. */
export function maybeLeave(state: ServerState): void {
  if (state.role.name !== "leader") return;
  const { newest } = state.configurations;
  if (newest.index > state.commitIndex || memberOf(newest, state.id) !== undefined) return;
  handOverAndLeave(state, state.role, formatRoleReason("removed", newest.index));
  noteRemoved(state, newest.index);
  tellRemoved(state); // a leader knows of all entries that there may be
}

/**
 * Notes that this server is no longer a member, if that is so: it has all that its leader has committed, and the newest
 * configuration does not name it. (A server that is catching up may see how an earlier life of it was removed.)
 */
export function maybeNoteRemoved(state: ServerState, leaderCommit: number): void {
  const { newest } = state.configurations;
  if (state.commitIndex < leaderCommit || newest.index > state.commitIndex) return;
  // A new leader may not know yet all that is committed. It does once an entry of its own term is committed.
  if (state.log.termAt(leaderCommit) !== state.currentTerm) return;
  if (memberOf(newest, state.id) !== undefined) return;
  noteRemoved(state, newest.index);
  maybeTellRemoved(state);
}

/**
 * Asks the voters whether this server is still a member. Only the leader that removes a server tells it so, and only
 * for a while. A candidate hears it with the refusals. One that may not stand, such as a learner, would wait for ever.
 * So it asks for a pre-vote too, but in a term that has begun: a voter in that term refuses, and says why.
 */
export function maybeAskIfRemoved(state: ServerState): void {
  const { id, currentTerm: term, role } = state;
  if (role.name !== "follower" || term === 0 || isRemoved(state)) return;
  // A server that owes entries asks more than this (`maybeAskAnew`).
  if (state.isInDebt) return;
  // One that has begun a life was a member, even if its log is too short to say so.
  if (state.life === 0 && memberOf(state.configuration, id) === undefined) return;
  for (const to of state.voters) {
    if (to !== id) state.outbox.send({ to, message: { type: "PreVoteRequest", term, ...state.logEnd } });
  }
}

/** Takes a voter's word that this server was removed, unless the voter has merely not heard yet that it is a member. */
export function maybeBelieveRemoved(
  state: ServerState,
  from: NodeId,
  { refusal, configurationIndex: index }: PreVoteResponse | RequestVoteResponse,
): void {
  const { newest } = state.configurations;
  const isNews = index > newest.index || (index === newest.index && memberOf(newest, state.id) === undefined);
  // The log may be too short to name this server yet. Its life shows that it came after that entry.
  if (refusal !== "removed" || !isNews || index < state.life) return;
  noteRemoved(state, index);
  becomeFollower(state, state.currentTerm, 0, `node ${from} says that it was removed by entry ${index}`);
}

/** Notes that this server was removed by the entry at `index`. From now on it does not stand for election. */
function noteRemoved(state: ServerState, index: number): void {
  if (state.removal?.index === index) return;
  state.removal = { index, sinceMs: state.nowMs, waits: 0, isTold: false };
}

/** Whether this server was removed, and no later entry that it knows of has registered it again. */
export function isRemoved({ removal, configurations: { newest }, id }: ServerState): boolean {
  return removal !== undefined && (newest.index <= removal.index || memberOf(newest, id) === undefined);
}

/**
 * Says that this server was removed; its node then ends. The server waits until half an election timeout has passed
 * twice, because the leader's next message may bring the entry that registers it again. Once is not enough: a process
 * that stood still finds at once that any time has passed, and has not answered its leader since.
 */
export function maybeTellRemoved(state: ServerState): void {
  const { removal, nowMs } = state;
  if (removal === undefined || !isRemoved(state)) return;
  if (nowMs - removal.sinceMs < state.options.electionTimeoutMs.min / 2) return;
  removal.sinceMs = nowMs;
  if (++removal.waits > 1) tellRemoved(state);
}

function tellRemoved(state: ServerState): void {
  const { removal } = state;
  if (removal === undefined || removal.isTold) return;
  removal.isTold = true;
  state.outbox.tell({ kind: "removed", index: removal.index });
}
