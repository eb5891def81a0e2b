/**
 * The servers that a leader keeps a progress for: when it begins one, when it drops one, and whom it still hears.
 *
 * @module
 */
import { memberOf } from "../membership/configurations.ts";
import { maybeForgetDispute } from "../integrity/divergence.ts";
import { newProgress, type Progress } from "./progress.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { Configuration, NodeId } from "../types.ts";

/** How long one that has left is told so, in election timeouts. */
const FAREWELL_TIMEOUTS = 10;

/** Gives each member a progress, and drops those of removed members after a while. */
export function followMembers(state: ServerState, leader: Leader): void {
  const { members } = state.configuration;
  for (const { id } of members) {
    if (id === state.id) continue;
    const progress = leader.progress.get(id);
    if (progress === undefined || progress.leavesMs !== undefined) beginAnew(state, leader, id);
  }
  for (const [id, progress] of leader.progress) {
    if (memberOf(state.configuration, id) !== undefined) continue;
    progress.leavesMs ??= state.nowMs + FAREWELL_TIMEOUTS * state.options.electionTimeoutMs.max;
    if (state.nowMs >= progress.leavesMs) leader.progress.delete(id);
  }
}

/** Forgets what the leader knew of a follower, and believes no answer to an earlier request. */
export function beginAnew(state: ServerState, leader: Leader, node: NodeId): void {
  const { reads } = leader;
  // The next heartbeat begins the round and carries its number: earlier answers have a lower one.
  reads.round++;
  leader.progress.set(node, newProgress(state.log.lastIndex, state.nowMs, reads.round));
}

/** A leader seeks a member at its new address once the move is committed. `before` was committed until now. */
export function maybeNoteMoves(state: ServerState, leader: Leader, before: Configuration): void {
  if (state.committedConfiguration === before) return;
  for (const member of state.committedConfiguration.members) {
    const was = memberOf(before, member.id);
    if (was === undefined || state.options.addresses.isSame(was, member)) continue;
    const round = ++leader.reads.round; // the next heartbeat begins the round
    for (const [node, progress] of leader.progress) {
      // If the leader itself has moved, the answers of all go elsewhere.
      if (node === member.id || state.id === member.id) progress.movedRound = round;
    }
  }
}

/** Whether a member counts as heard only because of what it answered before a move. */
export function isHeardOnlyBeforeMove(state: ServerState, leader: Leader, node: NodeId): boolean {
  const progress = leader.progress.get(node);
  return progress !== undefined && progress.readRound < progress.movedRound && isHeard(state, leader, node);
}

/** Whether a member was heard from within the last election timeout. */
export function isHeard(state: ServerState, leader: Leader, node: NodeId): boolean {
  const heardMs = leader.progress.get(node)?.heardMs ?? -Infinity;
  return state.nowMs - heardMs <= state.options.electionTimeoutMs.max;
}

/** A follower has answered. */
export function noteHeard(state: ServerState, progress: Progress): void {
  maybeForgetDispute(state, progress); // first: it asks how long the follower was silent
  progress.heardMs = state.nowMs;
}
