/**
 * The reasons for a role change. Events and status reports carry a code for programs and a text for people.
 *
 * @module
 */

/**
 * The text of each reason for a role change, by code. Each `#` stands for a number. The codes also appear in
 * the JSON log and in `drafty_elections_total`.
 */
const ROLE_REASONS = {
  started: "it has just started",
  electionTimeout: "election timeout",
  preVoteWon: "won the pre-vote with # of # votes",
  elected: "# of # votes",
  electedAlone: "1 of 1 votes",
  yielded: "yielded to node #, which is also campaigning",
  leaderLost: "lost contact with the leader",
  operator: "requested by an operator",
  leaderFound: "node # is the leader in term #",
  higherTerm: "node # is in term #",
  quorumLost: "could reach only # of # voters",
  transfer: "node # requested a leadership transfer",
  removed: "was removed by entry #",
  removalReported: "removed by entry #, according to node #",
  diskEmpty: "its disk is empty",
  diskDamaged: "its disk is damaged or has lost data",
  diskRestored: "its data directory was copied or restored and may be out of date",
  supersededByPeer: "node # reports that its data is out of date",
  supersededByLog: "its log shows that incarnation # has superseded it",
  admitted: "admitted by node #",
  allNodesNew: "all nodes are new",
  bootstrapForced: "bootstrap was forced and no peer reports an existing cluster",
  clusterExists: "bootstrap was forced, but the cluster already exists",
  uidNotInLog: "its log lacks the cluster's uid, so it cannot vote until a leader admits it",
  movedWithNewestLog: "the whole cluster was moved or restored, and no peer has a newer log",
  movedWithOlderLog: "the whole cluster was moved or restored, and the newest log ends at index #",
  restoreOutdated: "its restored log is behind, and no up-to-date node was elected",
} as const;

/** Identifies a reason regardless of its wording. */
type RoleReasonCode = keyof typeof ROLE_REASONS;

export interface RoleReason {
  readonly code: RoleReasonCode;
  readonly text: string;
}

/** Creates the reason with this code, replacing each `#` in its text with the next of `values`. */
export function createRoleReason(code: RoleReasonCode, ...values: number[]): RoleReason {
  return { code, text: ROLE_REASONS[code].replaceAll("#", () => String(values.shift())) };
}

/**
 * Whether the reason for a node's last role change is one of `codes`. The report's code is a plain string,
 * because a later version may add codes.
 */
export function hasRoleReason(
  report: { readonly roleReasonCode: string },
  ...codes: RoleReasonCode[]
): boolean {
  return codes.some((code) => code === report.roleReasonCode);
}
