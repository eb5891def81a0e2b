/**
 * The courteous wording that the CLI also prints. It has no imports, so that a client command does not load
 * Raft.
 *
 * @module
 */

/** The response to a successful write. */
export const AYE = "Aye aye, cap'n!";

/** The response to a read of a missing key. */
export const POLITE_NOT_FOUND = "I'm sorry, there is nothing under that name.";

/** A follower's redirect. `leader` is 0 if unknown. */
export function notTheLeader(leader: number): string {
  return leader === 0
    ? "I am not the leader, and I do not know of one."
    : `I am not the leader. The last leader I heard from is node ${leader}.`;
}
