/**
 * What a job waits for, as `queue.get()` reports it.
 *
 * @module
 */
import type { WaitReport } from "../../packraft/mod.ts";
import { formatMessageId, type QueueState } from "../encodings/mod.ts";
import { MAX_DATE_MS } from "./entry.ts";
import { decodeKey, type Key } from "./keys.ts";

/** Why a ready or delayed job has not started. If there are several reasons, it is the most lasting one. */
export type JobWait =
  /** The job's `time`, after a `delayMs` or a `RetryLaterError`, or after a failed attempt. */
  | { readonly reason: "delay" | "retry" }
  /** The keys in its `after` that are still pending, or else its `time`, which is the timeout. */
  | { readonly reason: "outcomes"; readonly keys: readonly Key[] }
  /** The end of a pause, which has an `until` if it is timed. */
  | { readonly reason: "pause"; readonly scope: "queue" | "tenant"; readonly until: Date | undefined }
  /** Capacity under a limit. */
  | { readonly reason: "concurrency" | "rateLimit"; readonly scope: "queue" | "tenant" | "group" }
  /** The job that goes first in its group. If that one has failed, it needs an operator. */
  | { readonly reason: "group"; readonly ahead: { readonly id: string; readonly state: QueueState } }
  /** A worker that is free to run it alone, since its claims keep lapsing; any worker; or only its turn. */
  | { readonly reason: "suspect" | "worker" | "turn" };

export function decodeWait(
  database: string,
  { reason, scope, pausedUntilMs, keys, ahead }: WaitReport,
): JobWait {
  switch (reason) {
    case "outcomes":
      return { reason, keys: keys.map((key) => decodeKey(database, key)) };
    case "pause": {
      const until = pausedUntilMs === 0 ? undefined : new Date(Math.min(pausedUntilMs, MAX_DATE_MS));
      return { reason, scope: scope as "queue" | "tenant", until };
    }
    case "concurrency":
    case "rateLimit":
      return { reason, scope };
    case "group":
      return { reason, ahead: { id: formatMessageId(ahead[0]!), state: ahead[0]!.state } };
    default:
      return { reason };
  }
}
