/**
 * Formatting helpers for explanations.
 *
 * @module
 */
import type { VoteRejection } from "../../../../packraft/mod.ts";
import { hasRoleReason } from "../../../raft/role_reasons.ts";

/** "node 2", "nodes 2 and 3", "no node". */
export function nodeList(nodes: readonly number[]): string {
  if (nodes.length === 0) return "no node";
  return `${nodes.length === 1 ? "node" : "nodes"} ${joinWithAnd(nodes)}`;
}

/** "a", "a and b", "a, b and c". */
export function joinWithAnd(items: readonly (string | number)[]): string {
  const last = items[items.length - 1];
  if (last === undefined) return "nothing";
  return items.length === 1 ? `${last}` : `${items.slice(0, -1).join(", ")} and ${last}`;
}

export function capitalize(text: string): string {
  return text.slice(0, 1).toUpperCase() + text.slice(1);
}

export function pluralize(count: number, one: string, several: string): string {
  return count === 1 ? one : several;
}

/** "1 write", "3 writes", "2 entries". */
export function formatCount(count: number, noun: string, plural = `${noun}s`): string {
  return `${count} ${pluralize(count, noun, plural)}`;
}

/** "310 ms", "4.2 s", "38 s", "12 min", "5 h", "3 days". */
export function formatDuration(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 9_950) return `${(ms / 1_000).toFixed(1)} s`;
  if (ms < 90_000) return `${Math.round(ms / 1_000)} s`;
  if (ms < 90 * 60_000) return `${Math.round(ms / 60_000)} min`;
  const hours = ms / 3_600_000;
  return hours < 48 ? `${Math.round(hours)} h` : `${Math.round(hours / 24)} days`;
}

/** Why a node has its role, as a clause that can end a sentence. */
export function describeRoleReason(report: { roleReasonCode: string; roleReason: string }): string {
  if (hasRoleReason(report, "electedAlone")) return "it is the only voter";
  if (hasRoleReason(report, "elected")) return `it received ${report.roleReason}`;
  if (hasRoleReason(report, "started")) return "nodes start as followers";
  if (hasRoleReason(report, "electionTimeout")) {
    return "its election timeout expired without contact from a leader";
  }
  return hasRoleReason(report, "quorumLost", "removed") ? `it ${report.roleReason}` : report.roleReason;
}

/** Completes "node 3 rejected the request because …". */
export const VOTE_REJECTION_REASONS: Readonly<Record<VoteRejection, string>> = {
  none: "of an unspecified reason",
  staleTerm: "the term is stale",
  alreadyVoted: "it already voted for another node in this term",
  logBehind: "the candidate's log is behind",
  leaderAlive: "it is in contact with a leader",
  removed: "the candidate is no longer a member",
};

/** For a reader, the pre-vote is part of being a candidate. */
export function formatRole(role: string): string {
  return role === "preCandidate" ? "candidate" : role;
}
