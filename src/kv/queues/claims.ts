/**
 * The claims of a transaction: those that fence it, and those whose jobs it completes.
 *
 * @module
 */
import { type Atomic, compareBytes, type JobClaim } from "../../../packraft/mod.ts";
import { isSameId, QueueKeys } from "../../encodings/mod.ts";
import { acceptsLapsedClaim } from "./lapses.ts";
import { findStoredQueue } from "./reads.ts";
import { openQueues, type State } from "./space.ts";
import { QueueTransitions } from "./transitions.ts";

/** Whether a delivery has lost the claim that a transaction needs. */
export function isClaimLost(
  state: State,
  database: string,
  { queue, id, claim, completes }: JobClaim,
): boolean {
  const stored = findStoredQueue(state, QueueKeys.of(database, queue));
  const location = stored?.find(id);
  if (!stored || !location) return true;
  if (location.section === "claimed" && location.order === claim) return false;
  return !acceptsLapsedClaim(stored, location, claim, completes ? "complete" : "fence");
}

/** The claims with which a transaction completes jobs of this queue, each job once. */
export function findCompletions({ claims = [] }: Atomic, keys: QueueKeys): JobClaim[] {
  return claims.filter(({ queue, completes }) => completes && compareBytes(queue, keys.queue) === 0)
    .filter(({ id }, at, all) => all.findIndex((other) => isSameId(other.id, id)) === at);
}

/** Acknowledges the jobs that a transaction completes. None of its claims is lost. */
export function completeJobs(state: State, { database, claims = [] }: Atomic): void {
  for (const claim of claims) {
    if (!claim.completes) continue;
    const queues = openQueues(state);
    new QueueTransitions(state, queues.entries, QueueKeys.of(database, claim.queue)).complete(
      claim.id,
      claim,
    );
    state.databases.updateTotals(queues);
  }
}
