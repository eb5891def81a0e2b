/**
 * Handing over the leadership (thesis, 3.10): before a node stops, or because an operator wants it.
 *
 * The leader takes nothing new, waits until its successor has all that it has, and tells the successor to stand at
 * once. The successor stands without asking first. Its request says that the leader wishes it, so that nobody refuses
 * because a leader is alive. If the successor does not lead within an election timeout, the old leader goes on.
 *
 * @module
 */
import type { LeadershipRequest, TimeoutNowRequest } from "../../packraft/mod.ts";
import { formatRoleReason } from "./role_reasons.ts";
import { memberOf } from "./membership/configurations.ts";
import { isHeard } from "./replication/followers.ts";
import { notMember } from "./membership/membership.ts";
import { broadcastHeartbeat } from "./replication/appends.ts";
import type { Progress } from "./replication/progress.ts";
import type { Leader, LeaderTransfer } from "./role.ts";
import type { ServerState } from "./state.ts";
import { becomeCandidate, becomeFollower } from "./transitions.ts";
import type { NodeId, Obstacle, RefusalCode } from "./types.ts";

/** Another node is to lead; 0 for whichever is best. */
export function handleTransfer(state: ServerState, token: number, to: NodeId): void {
  const { role } = state;
  if (role.name !== "leader") return state.outbox.refuse({ token, reason: "notLeader" });
  if (to === state.id) return state.outbox.transferred({ token, leader: to });
  const target = to === 0 ? role.transfer?.to ?? bestSuccessor(state, role) : to;
  const obstacle = obstacleTo(state, role, target);
  if (obstacle !== undefined) return state.outbox.refuse({ token, ...obstacle });
  beginTransfer(state, role, target).tokens.push(token);
}

/** A follower wants to lead. Nobody waits for an answer: it will be told to stand, or not. */
export function handleLeadershipRequest(
  state: ServerState,
  from: NodeId,
  request: LeadershipRequest,
): void {
  const { role } = state;
  const isForThis = role.name === "leader" && request.term === state.currentTerm;
  const reason = isForThis ? obstacleTo(state, role, from)?.detail : "this node does not lead that term";
  if (reason === undefined && role.name === "leader") return void beginTransfer(state, role, from);
  state.outbox.tellIgnored(from, request.type, reason ?? "");
}

/** Why `target` cannot take over the leadership. */
function obstacleTo(
  state: ServerState,
  role: Leader,
  target: NodeId,
): Obstacle & { readonly reason: "badRequest" | "failedPrecondition" } | undefined {
  const failedPrecondition = (
    code: RefusalCode,
    detail: string,
  ) => ({ reason: "failedPrecondition", code, detail } as const);
  if (target === 0) return failedPrecondition("noSuccessor", "no other voter has been heard from");
  const member = memberOf(state.configuration, target);
  if (member === undefined) {
    return { reason: "badRequest", ...notMember(target, state.configuration.members) };
  }
  if (member.role !== "voter") {
    return failedPrecondition("learner", `node ${target} is a learner, which cannot lead`);
  }
  if (!isHeard(state, role, target)) {
    return failedPrecondition("silentNode", `node ${target} has not been heard from lately`);
  }
  if (role.transfer === undefined || role.transfer.to === target) return undefined;
  return failedPrecondition("otherTransfer", `it is being handed over to node ${role.transfer.to} already`);
}

function beginTransfer(state: ServerState, role: Leader, to: NodeId): LeaderTransfer {
  role.transfer ??= {
    to,
    deadlineMs: state.nowMs + state.options.electionTimeoutMs.max,
    tokens: [],
    sentMs: -Infinity,
  };
  state.outbox.tell({ kind: "transferBegun", to });
  return role.transfer;
}

/** Tells the successor to stand as soon as it has everything; again with each heartbeat, since messages get lost. */
export function flushTransfer(state: ServerState): void {
  if (state.role.name !== "leader" || state.role.transfer === undefined) return;
  const { transfer, progress } = state.role;
  if (state.nowMs - transfer.sentMs < state.options.heartbeatMs) return;
  const { lastIndex } = state.log;
  // With less than the leader has, the successor could not win. All entries must be committed, too: then no client that
  // waits for a write has to ask the successor what became of it.
  if (progress.get(transfer.to)?.matchIndex !== lastIndex || state.commitIndex !== lastIndex) return;
  transfer.sentMs = state.nowMs;
  state.outbox.send({ to: transfer.to, message: { type: "TimeoutNowRequest", term: state.currentTerm } });
}

/** Gives up a transfer that takes too long: the leader goes on. */
export function maybeEndTransfer(state: ServerState, leader: Leader): void {
  const { transfer } = leader;
  if (transfer === undefined || state.nowMs < transfer.deadlineMs) return;
  leader.transfer = undefined;
  const mayYetHappen = transfer.sentMs !== -Infinity;
  const reason = mayYetHappen
    ? `node ${transfer.to} was told to stand, and was not elected in time`
    : `node ${transfer.to} did not catch up in time`;
  state.outbox.tell({ kind: "transferFailed", to: transfer.to, reason });
  for (const token of transfer.tokens) {
    state.outbox.refuse({
      token,
      reason: "failedPrecondition",
      code: "notInTime",
      detail: reason,
      mayYetHappen,
    });
  }
}

/** Nobody leads after a transfer, as far as this server hears. */
export function failTransfers(state: ServerState): void {
  for (const token of state.transferTokens) {
    const detail = "it leads no more, and has not heard of another leader since";
    state.outbox.refuse({
      token,
      reason: "failedPrecondition",
      code: "notInTime",
      detail,
      mayYetHappen: true,
    });
  }
  state.transferTokens = [];
}

/**
 * The leader asks this server to stand. Only the leader that it follows may do so. Nobody refuses a candidate that
 * stands on a leader's wish because a leader is alive, so any other node could depose a leader that works.
 */
export function handleTimeoutNow(state: ServerState, from: NodeId, request: TimeoutNowRequest): void {
  const isFromLeader = state.role.name === "follower" && request.term === state.currentTerm &&
    state.role.leader === from;
  const canLead = state.isVoter && !state.isInDebt && state.rules.mayCountBy(state.knowsLives);
  if (!isFromLeader || !canLead || state.isAtEnd()) {
    const reason = isFromLeader ? "may not stand" : "that term is over, or its leader is another";
    return state.outbox.tellIgnored(from, request.type, reason);
  }
  becomeCandidate(state, formatRoleReason("transfer", from), true);
}

/** Steps down at once, for good, and lets the best successor stand without waiting for a timeout. */
export function handOverAndLeave(state: ServerState, leader: Leader, reason: string): void {
  broadcastHeartbeat(state, leader); // the others learn that it is committed
  const to = bestSuccessor(state, leader);
  if (to !== 0) state.outbox.send({ to, message: { type: "TimeoutNowRequest", term: state.currentTerm } });
  becomeFollower(state, state.currentTerm, 0, reason);
}

/** The voter with the most of the log among those that answer, or 0. */
function bestSuccessor(state: ServerState, leader: Leader): NodeId {
  const able = [...leader.progress].filter(([node]) => state.isCounted(node) && isHeard(state, leader, node));
  const [best] = preferKeptUp(able, state.nowMs - state.options.electionTimeoutMs.max)
    .toSorted(([, a], [, b]) => b.matchIndex - a.matchIndex);
  return best?.[0] ?? 0;
}

type Followers = readonly (readonly [NodeId, Readonly<Progress>])[];

/** Leaves out those with a backlog, unless all have one. Such a leader would answer nobody until it has applied all. */
export function preferKeptUp(followers: Followers, sinceMs: number): Followers {
  const keptUp = followers.filter(([, { keptUpMs }]) => keptUpMs >= sinceMs);
  return keptUp.length > 0 ? keptUp : followers;
}
