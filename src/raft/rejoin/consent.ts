/**
 * The operator's consent to start a cluster from directories that may be the wrong ones.
 *
 * Empty directories are a first start, or volumes that were not mounted. Copies are a planned move, or old
 * backups at the wrong path. No server can tell which, so one that is about to bootstrap (`bootstrap.ts`) or
 * resume from its copy (`moved_cluster.ts`) raises a *question* and waits. It keeps rejoining meanwhile, so a
 * leader can still admit it. The question only delays that last step, and so changes no safety argument.
 *
 * Consent names a question by its random id, and is never persisted. It therefore covers neither a later
 * process nor other logs than those that the question was about. A peer that acts on its own consent changes
 * its term and disk state but not its log, so the question stays the same.
 *
 * @module
 */
import { createNonce } from "./rejoin_role.ts";
import type { Rejoining } from "../role.ts";
import type { ServerState } from "../state.ts";
import type { GatedAction, LogPosition } from "../types.ts";

/**
 * Whether this server may take `action` now. If not, it asks for consent.
 *
 * @param logs each voter's log, or anything else whose change must void the consent
 * @param logEnd where the cluster's log would end
 */
export function passesGate(
  state: ServerState,
  role: Rejoining,
  action: GatedAction,
  logs: unknown = [],
  logEnd: LogPosition = { index: 0, term: 0 },
): boolean {
  const subject = JSON.stringify([action, logs]);
  const { rules, options: { gatedActions = [] } } = state;
  if (!rules.needsConsent(action, gatedActions) || rules.consentCovers(state.consentedTo, subject)) {
    return true;
  }
  if (role.question?.subject !== subject) {
    role.question = { action, id: createNonce(state), subject, logEnd };
    state.outbox.emit({ kind: "awaitingConsent", action, index: logEnd.index });
  }
  role.isAwaitingConsent = true;
  return false;
}

/** Records consent to this server's latest question, if that has this `id`. */
export function handleConsent(state: ServerState, id: number): void {
  const { role } = state;
  if (role.name !== "rejoining" || role.question?.id !== id) return;
  state.consentedTo = role.question.subject;
  role.isAwaitingConsent = false;
  role.retryDueMs = state.nowMs;
  // The responses may be hours old, and a peer that is cut off may have got its real directory back since.
  // A bootstrap keeps them: it is provisional, and a forced one must not wait for a peer that has stopped.
  if (role.question.action === "resume") role.responses.clear();
}
