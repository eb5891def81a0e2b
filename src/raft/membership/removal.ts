/**
 * Detects, confirms and reports this server's removal from the cluster.
 *
 * @module
 */
import type { PreVoteResponse, RequestVoteResponse } from "../../../packraft/mod.ts";
import { createRoleReason } from "../role_reasons.ts";
import { findMember } from "./configurations.ts";
import type { ServerState } from "../state.ts";
import { transferAndStepDown } from "../transfer.ts";
import { becomeFollower } from "../transitions.ts";
import type { NodeId } from "../types.ts";

/** Steps down once the leader's own removal is committed. */
export function maybeLeave(state: ServerState): void {
  if (state.role.name !== "leader") return;
  const { newest } = state.configurations;
  if (newest.index > state.commitIndex || findMember(newest, state.id) !== undefined) return;
  transferAndStepDown(state, state.role, createRoleReason("removed", newest.index));
  markRemoved(state, newest.index);
  // Report the removal without the usual grace period. The leader's log is complete, so there is no later
  // entry that could add it back.
  emitRemoved(state);
}

/**
 * Marks this server as removed if the latest configuration is committed and excludes it. The server must
 * first have caught up with `leaderCommit`, or it could be replaying the removal of an earlier incarnation of
 * itself.
 */
export function maybeMarkRemoved(state: ServerState, leaderCommit: number): void {
  const { newest } = state.configurations;
  if (state.commitIndex < leaderCommit || newest.index > state.commitIndex) return;
  // Wait until the leader has committed an entry in its own term. Before that its commit index may lag, and a
  // later committed entry may have added this server back.
  if (state.log.termAt(leaderCommit) !== state.currentTerm) return;
  if (findMember(newest, state.id) !== undefined) return;
  markRemoved(state, newest.index);
  maybeEmitRemoved(state);
}

/**
 * Checks with the voters whether this server is still a member. Only the leader that removes a server
 * notifies it, and only briefly. A candidate finds out from vote rejections, but a server that cannot
 * campaign, such as a learner, would wait forever. It therefore requests a pre-vote for the current term,
 * which voters in that term reject with a reason.
 */
export function maybeProbeRemoval(state: ServerState): void {
  const { id, currentTerm: term, role } = state;
  if (role.name !== "follower" || term === 0 || isRemoved(state)) return;
  // Don't probe if this server was restored from a backup and still lacks entries that a peer reported. It
  // contacts its peers by rejoining again instead (`maybeRestartRejoin`).
  if (state.lacksRequiredEntries) return;
  // Don't probe if this server has never been a member. A non-zero incarnation proves that it has been one,
  // even if its log lacks the entry that added it.
  if (state.incarnation === 0 && findMember(state.configuration, id) === undefined) return;
  state.requestPreVotes(term);
}

/**
 * Marks this server as removed if a voter rejects its vote or pre-vote request with `removed`, unless that
 * voter's configuration is older than this server's or predates its membership.
 */
export function maybeAcceptRemoval(
  state: ServerState,
  from: NodeId,
  { rejection, configurationIndex: index }: PreVoteResponse | RequestVoteResponse,
): void {
  const { newest } = state.configurations;
  const isNew = index > newest.index ||
    (index === newest.index && findMember(newest, state.id) === undefined);
  // Also ignore a rejection based on a configuration from before this server joined. Its log may lack the
  // entry that added it, but `state.incarnation` is at least that entry's index.
  if (rejection !== "removed" || !isNew || index < state.incarnation) return;
  markRemoved(state, index);
  becomeFollower(state, state.currentTerm, 0, createRoleReason("removalReported", index, from));
}

/** Records the removal at `index`, which stops this server from campaigning. */
function markRemoved(state: ServerState, index: number): void {
  if (state.removal?.index === index) return;
  state.removal = { index, sinceMs: state.nowMs, waits: 0, isEmitted: false };
}

/** Whether this server was removed and no known later entry has added it back. */
export function isRemoved({ removal, configurations: { newest }, id }: ServerState): boolean {
  return removal !== undefined && (newest.index <= removal.index || findMember(newest, id) === undefined);
}

/**
 * Emits `removed`, which stops the node, after a grace period in which the leader may still send an entry
 * that adds it back. The period is two separate waits of half an election timeout, because a single wait
 * could elapse during a process stall, without any contact with the leader.
 */
export function maybeEmitRemoved(state: ServerState): void {
  const { removal, nowMs } = state;
  if (removal === undefined || !isRemoved(state)) return;
  if (nowMs - removal.sinceMs < state.options.electionTimeoutMs.min / 2) return;
  removal.sinceMs = nowMs;
  if (++removal.waits > 1) emitRemoved(state);
}

function emitRemoved(state: ServerState): void {
  const { removal } = state;
  if (removal === undefined || removal.isEmitted) return;
  removal.isEmitted = true;
  state.outbox.emit({ kind: "removed", index: removal.index });
}
