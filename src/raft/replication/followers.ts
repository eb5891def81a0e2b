/**
 * Creates and drops the leader's per-follower progress, and tracks which followers are active.
 *
 * @module
 */
import { findMember } from "../membership/configurations.ts";
import { maybeResetDispute } from "../integrity/divergence.ts";
import { newProgress, type Progress } from "./progress.ts";
import type { Leader } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { Configuration, NodeId } from "../types.ts";

/** How long the leader keeps replicating to a removed member, in election timeouts. */
const REMOVED_MEMBER_TIMEOUTS = 10;

/** Creates progress for new members, and drops that of removed members after a grace period. */
export function syncProgress(state: ServerState, leader: Leader): void {
  const { members } = state.configuration;
  for (const { id } of members) {
    if (id === state.id) continue;
    const progress = leader.progress.get(id);
    if (progress === undefined || progress.dropAtMs !== undefined) resetProgress(state, leader, id);
  }
  for (const [id, progress] of leader.progress) {
    if (findMember(state.configuration, id) !== undefined) continue;
    progress.dropAtMs ??= state.nowMs + REMOVED_MEMBER_TIMEOUTS * state.electionTimeout.maxMs;
    if (state.nowMs >= progress.dropAtMs) leader.progress.delete(id);
  }
}

/** Discards a follower's progress. Responses to earlier requests are ignored from now on. */
export function resetProgress(state: ServerState, leader: Leader, node: NodeId): void {
  const { reads } = leader;
  // Start a new round, so that responses to earlier requests can be recognized by their lower round.
  reads.round++;
  leader.progress.set(node, newProgress(state.log.lastIndex, state.nowMs, reads.round));
}

/**
 * Starts a heartbeat round to verify that members are reachable after a newly committed address change.
 * `before` is the previous committed configuration.
 */
export function maybeRecordMoves(state: ServerState, leader: Leader, before: Configuration): void {
  if (state.committedConfiguration === before) return;
  for (const member of state.committedConfiguration.members) {
    const was = findMember(before, member.id);
    if (was === undefined || state.options.addresses.isSame(was, member)) continue;
    const round = ++leader.reads.round; // the next heartbeat carries this round
    for (const [node, progress] of leader.progress) {
      // Require a response in the new round from the member that moved. If the leader itself moved, require
      // one from every follower, because all their responses now go to a new address.
      if (node === member.id || state.id === member.id) progress.movedRound = round;
    }
  }
}

/** Whether a member counts as active only because of responses from before an address change. */
export function isActiveOnlyBeforeMove(state: ServerState, leader: Leader, node: NodeId): boolean {
  const progress = leader.progress.get(node);
  return progress !== undefined && progress.readRound < progress.movedRound &&
    isRecentlyActive(state, leader, node);
}

/** Whether a member has responded within the last election timeout, allowing for a slow link. */
export function isRecentlyActive(state: ServerState, leader: Leader, node: NodeId): boolean {
  const { lastContactMs = -Infinity, roundTripMs = 0 } = leader.progress.get(node) ?? {};
  return state.nowMs - lastContactMs <= state.electionTimeout.maxMs + roundTripMs;
}

/**
 * Returns the network delay to the nearest quorum. Only active voters count: if the nearest follower stops
 * responding, commits depend on a more distant one.
 */
export function findQuorumDelayMs(state: ServerState, leader: Leader): number {
  const delaysMs = state.isVoter ? [0] : [];
  for (const [node, { networkDelay }] of leader.progress) {
    if (state.isCounted(node) && isRecentlyActive(state, leader, node)) delaysMs.push(networkDelay.ms);
  }
  return delaysMs.sort((a, b) => a - b)[state.quorum - 1] ?? 0;
}

export function recordContact(state: ServerState, progress: Progress): void {
  maybeResetDispute(state, progress); // needs the old `lastContactMs` to detect a long absence
  progress.lastContactMs = state.nowMs;
}
