/**
 * The reasons for a role change that other code has to recognize. Status reports carry a reason as text, so it is
 * formatted and parsed from one table, where it can be reworded without breaking the diagnostics.
 *
 * @module
 */

/**
 * Each `#` stands for a number. Templates must be distinct and contain no digits. The reasons that start an
 * election also become the `reason` label of `drafty_elections_total`.
 */
const ROLE_REASONS = {
  started: "it has just started",
  electionTimeout: "election timeout",
  preVoteWon: "won the pre-vote with # of # votes",
  elected: "# of # votes",
  leaderFound: "node # is the leader in term #",
  higherTerm: "node # is in term #",
  quorumLost: "could reach only # of # voters",
  transfer: "node # requested a leadership transfer",
  removed: "was removed by entry #",
  diskEmpty: "its disk is empty",
  diskDamaged: "its disk is damaged or has lost data",
  diskRestored: "its data directory was copied or restored and may be out of date",
  supersededByPeer: "node # reports that its data is out of date",
  supersededByLog: "its log shows that incarnation # has superseded it",
} as const;

/** Identifies a reason regardless of its wording. */
type RoleReasonCode = keyof typeof ROLE_REASONS;

/** Returns the text for `code`, with `values` filled in from left to right. */
export function formatRoleReason(code: RoleReasonCode, ...values: number[]): string {
  return ROLE_REASONS[code].replaceAll("#", () => String(values.shift()));
}

/** Returns the code that `reason` was formatted from, or `undefined` if it is free text. */
export function parseRoleReason(reason: string): RoleReasonCode | undefined {
  const template = reason.replace(/\d+/g, "#");
  return (Object.keys(ROLE_REASONS) as RoleReasonCode[]).find((code) => ROLE_REASONS[code] === template);
}
