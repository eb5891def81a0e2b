/**
 * Leadership transfer (thesis, 3.10), on shutdown or at an operator's request.
 *
 * The leader stops accepting proposals, waits for the target to catch up and sends it a TimeoutNowRequest.
 * The target skips PreVote and sets `isTransfer`, so that voters don't reject it with `leaderAlive`. If it is
 * not elected within an election timeout, plus an allowance for its latency, the old leader resumes.
 *
 * @module
 */
import type { LeadershipRequest, TimeoutNowRequest } from "../../packraft/mod.ts";
import { createRoleReason, type RoleReason } from "./role_reasons.ts";
import { findMember } from "./membership/configurations.ts";
import { isRecentlyActive } from "./replication/followers.ts";
import { notMember } from "./membership/membership.ts";
import { broadcastHeartbeat } from "./replication/appends.ts";
import type { Progress } from "./replication/progress.ts";
import type { Leader, LeaderTransfer } from "./role.ts";
import type { ServerState } from "./state.ts";
import { becomeCandidate, becomeFollower } from "./transitions.ts";
import type { NodeId, RejectionCode, RejectionDetail } from "./types.ts";

/**
 * The cap on a transfer target's acknowledgement latency, a multiple of which extends the transfer's
 * deadline. It bounds how long a slow target can hold up writes.
 */
const MAX_STEP_MS = 1_000;

/** Starts a transfer to node `to`, or to the best successor if `to` is 0. */
export function handleTransfer(state: ServerState, token: number, to: NodeId): void {
  const { role } = state;
  if (role.name !== "leader") return state.outbox.reject({ token, reason: "notLeader" });
  if (to === state.id) return state.outbox.transferred({ token, leader: to });
  const target = to === 0 ? role.transfer?.to ?? bestSuccessor(state, role) : to;
  const rejection = checkTransferTarget(state, role, target);
  if (rejection !== undefined) return state.outbox.reject({ token, ...rejection });
  startTransfer(state, role, target).tokens.push(token);
}

/** Starts a transfer to the requesting follower. A rejection is only logged. */
export function handleLeadershipRequest(
  state: ServerState,
  from: NodeId,
  request: LeadershipRequest,
): void {
  const { role } = state;
  const isLeaderOfTerm = role.name === "leader" && request.term === state.currentTerm;
  const reason = isLeaderOfTerm
    ? checkTransferTarget(state, role, from)?.detail
    : "this node is not the leader of that term";
  if (reason === undefined && role.name === "leader") return void startTransfer(state, role, from);
  state.outbox.emitIgnored(from, request.type, "cannotTransfer", reason ?? "");
}

/** Returns why `target` cannot take over, or undefined if it can. */
function checkTransferTarget(
  state: ServerState,
  role: Leader,
  target: NodeId,
): RejectionDetail & { readonly reason: "badRequest" | "failedPrecondition" } | undefined {
  const failedPrecondition = (
    code: RejectionCode,
    detail: string,
  ) => ({ reason: "failedPrecondition", code, detail } as const);
  if (target === 0) return failedPrecondition("noSuccessor", "no other voter is reachable");
  const member = findMember(state.configuration, target);
  if (member === undefined) {
    return { reason: "badRequest", ...notMember(target, state.configuration.members) };
  }
  if (member.role !== "voter") {
    return failedPrecondition("learner", `node ${target} is a learner and cannot become leader`);
  }
  if (!isRecentlyActive(state, role, target)) {
    return failedPrecondition("unreachableNode", `node ${target} has not responded recently`);
  }
  if (role.transfer === undefined || role.transfer.to === target) return undefined;
  return failedPrecondition(
    "transferInProgress",
    `a transfer to node ${role.transfer.to} is already in progress`,
  );
}

function startTransfer(state: ServerState, role: Leader, to: NodeId): LeaderTransfer {
  const progress = role.progress.get(to);
  // Extend the deadline by four times the target's latency. It must catch up and then persist its own vote,
  // and each step takes a round trip and up to two fsyncs.
  const latencyMs = Math.min(progress?.ackMs ?? 0, MAX_STEP_MS);
  role.transfer ??= {
    to,
    deadlineMs: state.nowMs + state.electionTimeout.maxMs + 4 * latencyMs,
    tokens: [],
    sentMs: -Infinity,
  };
  state.outbox.emit({ kind: "transferStarted", to });
  return role.transfer;
}

/**
 * Sends TimeoutNow once the target has caught up, and repeats it every heartbeat interval in case it is lost.
 */
export function flushTransfer(state: ServerState): void {
  if (state.role.name !== "leader" || state.role.transfer === undefined) return;
  const { transfer, progress } = state.role;
  if (state.nowMs - transfer.sentMs < state.options.heartbeatMs) return;
  const { lastIndex } = state.log;
  // Wait until the target has the whole log, which it needs to win. Also wait until the whole log is
  // committed, so that the leader change leaves no write with an unknown outcome.
  if (progress.get(transfer.to)?.matchIndex !== lastIndex || state.commitIndex !== lastIndex) return;
  transfer.sentMs = state.nowMs;
  state.outbox.send({ to: transfer.to, message: { type: "TimeoutNowRequest", term: state.currentTerm } });
}

/** Aborts a transfer that has timed out. */
export function maybeAbortTransfer(state: ServerState, leader: Leader): void {
  const { transfer } = leader;
  if (transfer === undefined || state.nowMs < transfer.deadlineMs) return;
  leader.transfer = undefined;
  const mayStillSucceed = transfer.sentMs !== -Infinity;
  const reason = mayStillSucceed
    ? `node ${transfer.to} caught up but was not elected in time`
    : `node ${transfer.to} did not catch up in time`;
  state.outbox.emit({ kind: "transferFailed", to: transfer.to, reason });
  for (const token of transfer.tokens) {
    state.outbox.reject({
      token,
      reason: "failedPrecondition",
      code: "transferTimeout",
      detail: reason,
      mayStillSucceed,
    });
  }
}

/** Fails pending transfers when no new leader has appeared. */
export function failTransfers(state: ServerState): void {
  for (const token of state.transferTokens) {
    const detail = "the leader stepped down, but no new leader is known yet";
    state.outbox.reject({
      token,
      reason: "failedPrecondition",
      code: "transferTimeout",
      detail,
      mayStillSucceed: true,
    });
  }
  state.transferTokens = [];
}

/**
 * Starts an election immediately. Only the current leader may request this: a transfer bypasses the
 * `leaderAlive` check, so any other sender could depose a healthy leader.
 */
export function handleTimeoutNow(state: ServerState, from: NodeId, request: TimeoutNowRequest): void {
  const isFromLeader = state.role.name === "follower" && request.term === state.currentTerm &&
    state.role.leader === from;
  const canLead = state.isVoter && !state.lacksRequiredEntries &&
    state.rules.mayCountVotes(state.hasCurrentIncarnations);
  if (!isFromLeader || !canLead || state.isCounterExhausted()) {
    const reason = isFromLeader
      ? "this node is not eligible for election"
      : "sender is not the current leader";
    return state.outbox.emitIgnored(from, request.type, "cannotTransfer", reason);
  }
  becomeCandidate(state, createRoleReason("transfer", from), true);
}

/** Steps down after removal, and has the best successor campaign without waiting for a timeout. */
export function transferAndStepDown(state: ServerState, leader: Leader, reason: RoleReason): void {
  // Tell the followers that the configuration that removes this leader is committed.
  broadcastHeartbeat(state, leader);
  const to = bestSuccessor(state, leader);
  if (to !== 0) state.outbox.send({ to, message: { type: "TimeoutNowRequest", term: state.currentTerm } });
  becomeFollower(state, state.currentTerm, 0, reason);
}

/** Returns the most up-to-date active voter, or 0. */
function bestSuccessor(state: ServerState, leader: Leader): NodeId {
  const eligible = [...leader.progress].filter(([node]) =>
    state.isCounted(node) && isRecentlyActive(state, leader, node)
  );
  const [best] = preferKeptUp(eligible, state.nowMs - state.electionTimeout.maxMs)
    .toSorted(([, a], [, b]) => b.matchIndex - a.matchIndex || a.ackMs - b.ackMs);
  return best?.[0] ?? 0;
}

type Followers = readonly (readonly [NodeId, Readonly<Progress>])[];

/**
 * Filters out the followers that have not kept up with applying entries since `sinceMs`, unless that leaves
 * none. As leader, a node with such a backlog could not serve clients until it has applied the backlog.
 */
export function preferKeptUp(followers: Followers, sinceMs: number): Followers {
  const keptUp = followers.filter(([, { keptUpMs }]) => keptUpMs >= sinceMs);
  return keptUp.length > 0 ? keptUp : followers;
}
