/**
 * Whether suspects are making a queue's consumers run one job at a time.
 *
 * The stored keys do not say when a claim began, so each node takes notes as it applies the commands. They
 * are not part of the replicated state: after a snapshot is loaded, they start again with the next command.
 *
 * @module
 */
import { computeIsolationMs, type MessageId } from "../../../packraft/mod.ts";
import type { StoredQueue } from "./stored_queue.ts";
import type { QueueSummary } from "./usage.ts";

/** How many of a queue's latest claims of suspects are remembered, which bounds a status request's work. */
const MAX_NOTED_CLAIMS = 8;

/** Notes that this command has told a consumer of a suspect, or has given it the `claimed` one. */
export function noteSuspect(queue: StoredQueue, claimed: MessageId | undefined): void {
  const { now } = queue.entries;
  const summary: QueueSummary = queue.entries.summary;
  summary.suspectClaims ??= [];
  if (claimed === undefined) return;
  const location = { section: "claimed", order: now.index, id: claimed } as const;
  const untilMs = now.elapsedMs + computeIsolationMs(queue.readDeliveries(location));
  const others = summary.suspectClaims.filter((claim) => queue.has(claim.location));
  summary.suspectClaims = [{ location, untilMs }, ...others].slice(0, MAX_NOTED_CLAIMS);
}

/** Whether a consumer takes no other job, because it is running a suspect or is making way for one. */
export function isIsolatingSuspects(queue: StoredQueue): boolean {
  const summary: QueueSummary = queue.entries.summary;
  if (summary.suspectClaims === undefined) return false;
  const running = summary.suspectClaims.filter(({ location }) => queue.has(location));
  // A consumer whose suspect has outlasted its isolation takes ordinary jobs again, but no other suspect.
  if (running.length > 0) {
    return queue.limits.capacity > 0 && running.some(({ untilMs }) => untilMs > queue.entries.now.elapsedMs);
  }
  if (queue.wakeups.hasSuspects) return queue.wakeups.hasConsumers;
  summary.suspectClaims = undefined;
  return false;
}
