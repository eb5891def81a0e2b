/**
 * The claims of a transaction: those that fence it, and those whose messages it completes.
 *
 * @module
 */
import { type Atomic, compareBytes, type JobClaim, QUEUE_DATABASE } from "../../../packraft/mod.ts";
import { isSameId, QueueKeys } from "../../encodings/mod.ts";
import type { Database } from "../engine/databases.ts";
import { findStoredQueue } from "./reads.ts";
import type { State } from "./space.ts";
import { QueueTransitions } from "./transitions.ts";

/**
 * Whether a delivery has lost its claim. One that has lapsed still fences until its message is claimed again,
 * and can complete the message even after that, as it could acknowledge it.
 */
export function isClaimLost(
  state: State,
  database: string,
  { queue, id, claim, completes }: JobClaim,
): boolean {
  const stored = findStoredQueue(state, QueueKeys.of(database, queue));
  const location = stored?.find(id);
  if (!stored || !location || location.section === "failed" || claim === 0) return true;
  if (location.section === "claimed" && location.order === claim) return false;
  const { lapsedClaims, lateClaim } = stored.readDeliveries(location);
  return completes ? !lapsedClaims.includes(claim) : lateClaim !== claim;
}

/** The claims with which a transaction completes messages of this queue, each message once. */
export function findCompletions({ claims = [] }: Atomic, keys: QueueKeys): JobClaim[] {
  return claims.filter(({ queue, completes }) => completes && compareBytes(queue, keys.queue) === 0)
    .filter(({ id }, at, all) => all.findIndex((other) => isSameId(other.id, id)) === at);
}

/** Acknowledges the messages that a transaction completes. None of its claims is lost. */
export function completeMessages(state: State, { database, claims = [] }: Atomic): void {
  for (const claim of claims) {
    if (!claim.completes) continue;
    const queues = state.databases.open(QUEUE_DATABASE) as Database;
    new QueueTransitions(state, queues.entries, QueueKeys.of(database, claim.queue)).complete(
      claim.id,
      claim,
    );
    state.databases.updateTotals(queues);
  }
}
