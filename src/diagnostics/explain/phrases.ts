/**
 * Formatting helpers for explanations.
 *
 * @module
 */
import type { VoteRejection } from "../../../packraft/mod.ts";
import { hasRoleReason } from "../../raft/role_reasons.ts";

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

/**
 * Returns a role's name for display. A pre-candidate is shown as "candidate", since to a user the pre-vote is
 * part of the election.
 */
export function formatRole(role: string): string {
  return role === "preCandidate" ? "candidate" : role;
}
