/**
 * When a suspect starts, and whether one is making a worker run a single job.
 *
 * A worker that accepts a suspect gets one before any ordinary job. The "precedence" key makes two
 * exceptions:
 *
 * - Once a suspect has started, the key is empty, and an ordinary job goes next. So with a concurrency of 1,
 *   the two kinds alternate.
 * - A busy worker returns a job that must run alone, and lets its other jobs end. The key then has that job's
 *   id, so that the worker gets the same job again, and has not waited in vain.
 *
 * These rules determine the replicated state, so changing one requires a feature level.
 *
 * @module
 */
import {
  ISOLATION_MS,
  isOnLastLapse,
  LEVEL,
  MESSAGE_ID,
  type MessageId,
  RECLAIM_MS,
} from "../../../packraft/mod.ts";
import { type JobLocation, toQueueState } from "../../encodings/mod.ts";
import type { StoredQueue } from "./stored_queue.ts";
import type { QueueSummary } from "./usage/totals.ts";

/** How long the "precedence" key lasts if no claim removes it: a day, which outlasts most jobs. */
const PRECEDENCE_MS = 86_400_000;
/** How many of a queue's isolated jobs are remembered, which bounds a status request's work. */
const MAX_NOTED_JOBS = 8;

/** What starts before the suspect whose turn it is: an ordinary job, or the suspect with this id. */
export type Precedence = "ordinary" | MessageId;

export function readPrecedence({ entries, keys }: StoredQueue): Precedence | undefined {
  const value = entries.summary.precedenceCount > 0
    ? entries.peek(keys.single("precedence"))?.value
    : undefined;
  return value && (value.remaining > 0 ? MESSAGE_ID.read(value) : "ordinary");
}

export function writePrecedence({ entries, keys }: StoredQueue, precedence: Precedence): void {
  if (entries.featureLevel < LEVEL.suspectPrecedence) return;
  const [key, expiry] = [keys.single("precedence"), entries.expireAfter(PRECEDENCE_MS)];
  if (precedence === "ordinary") entries.put(key, new Uint8Array(), expiry);
  else entries.write(key, MESSAGE_ID, precedence, expiry);
}

/** Finds a job that was returned to run alone, if it still must, and its group and tenant let it start. */
export function findReturned(queue: StoredQueue, id: MessageId): JobLocation | undefined {
  const location = queue.find(id);
  if (location === undefined || toQueueState(location.section) !== "ready") return undefined;
  return isOnLastLapse(queue.readDeliveries(location)) && queue.isNext(location) ? location : undefined;
}

/**
 * Notes a job that has just been claimed or returned, if it must run alone. The notes are not part of the
 * replicated state, so a node that loads a snapshot learns only of later claims.
 */
export function noteIsolation(queue: StoredQueue, id: MessageId): void {
  const location = queue.find(id);
  if (location === undefined || !isOnLastLapse(queue.readDeliveries(location))) return;
  const summary: QueueSummary = queue.entries.summary;
  const durationMs = location.section === "claimed" ? ISOLATION_MS : RECLAIM_MS;
  const note = { location, untilMs: queue.entries.now.elapsedMs + durationMs };
  const others = summary.isolated.filter((each) => queue.has(each.location));
  summary.isolated = [note, ...others].slice(0, MAX_NOTED_JOBS);
}

/** Whether a worker takes no other job, because it runs a job alone, or has returned one and is draining. */
export function isIsolatingSuspects(queue: StoredQueue): boolean {
  const { summary, now } = queue.entries;
  return summary.isolated.some(({ location, untilMs }) => {
    if (untilMs <= now.elapsedMs || !queue.has(location) || queue.limits.capacity === 0) return false;
    // A worker drains only while it has other jobs, and while the returned one can start.
    return location.section === "claimed" || (queue.count("claimed") > 0 && queue.isNext(location));
  });
}
