/**
 * The reasons for a role change that other code has to recognize. Status reports carry a reason as text, so it is
 * formatted and parsed from one table, where it can be reworded without breaking the diagnostics.
 *
 * @module
 */

/** Each `#` stands for a number. Templates must be distinct and contain no digits. */
const ROLE_REASONS = {
  started: "it has just started",
  electionTimeout: "election timeout",
  preVoteWon: "# of # votes likely",
  elected: "# of # votes",
  leaderFound: "node # leads term #",
  higherTerm: "node # is in term #",
  quorumLost: "heard from # of # voters",
  transfer: "node # hands over",
  removed: "was removed by entry #",
  diskEmpty: "its disk is empty",
  diskDamaged: "its disk does not hold all that it promised",
  diskRestored: "its files were copied or put back, and may be older than what it promised",
  supersededByPeer: "node # knows that it has forgotten something",
  supersededByLog: "its own log says that it has begun anew with entry #",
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
