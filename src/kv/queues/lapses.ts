/**
 * What a worker can still do with a claim that has lapsed (timed out).
 *
 * These rules determine the replicated state, so changing one requires a feature level.
 *
 * @module
 */
import { type ClaimUpdate, LEVEL } from "../../../packraft/mod.ts";
import type { JobLocation } from "../../encodings/mod.ts";
import type { StoredQueue } from "./stored_queue.ts";

/** A worker's update, or a transaction that completes the job or is fenced by its claim. */
type ClaimUse = ClaimUpdate["action"] | "complete" | "fence";

/**
 * Whether a claim that does not hold its job may be used in this way.
 *
 * A lapsed claim works as before until the job is claimed again. After that it can only report success. If it
 * could not even do that, a job that always outlasts its claim would succeed again and again.
 */
export function acceptsLapsedClaim(
  queue: StoredQueue,
  location: JobLocation,
  claim: number,
  use: ClaimUse,
): boolean {
  if (claim === 0 || hasFailedForGood(queue, location)) return false;
  if (location.section === "failed") {
    const canComplete = queue.entries.featureLevel >= LEVEL.finalFailures;
    if (use === "fence" || (use === "complete" && !canComplete)) return false;
  }
  const { lapsedClaims, lateClaim } = queue.readDeliveries(location);
  if (use === "acknowledge" || use === "complete") return lapsedClaims.includes(claim);
  return lateClaim === claim && location.section !== "claimed";
}

/**
 * Whether only an operator can bring a job back. That is so once anyone may have acted on its failure: the
 * worker that reported it, or a reader of its outcome or dead letters. It leaves a job that has failed by its
 * lapses, and has neither of those.
 */
export function hasFailedForGood(queue: StoredQueue, location: JobLocation): boolean {
  if (location.section !== "failed" || queue.entries.featureLevel < LEVEL.finalFailures) return false;
  const hasFailedByLapses = queue.readDeliveries(location).lateClaim !== 0;
  return !hasFailedByLapses || queue.readControls(location)?.outcome !== undefined ||
    queue.peekMessage(location).keysIfUndelivered.length > 0;
}
