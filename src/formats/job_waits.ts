/**
 * What a job waits for, as a sentence for the CLI and the dashboard.
 *
 * @module
 */
import { type JobWait, type Key, keyBytes, quoteKey } from "../calls/mod.ts";
import { formatCount, joinWithAnd } from "../text/mod.ts";

const MAX_NAMED_KEYS = 3;
const AHEAD_STATES = {
  ready: "which has yet to start",
  delayed: "which waits for a retry",
  claimed: "which is running",
  failed: "which has failed and blocks the group until it is retried or cancelled",
};

/**
 * Its times are left out, because the job's `time` and the wait's `until` are shown in the reader's format.
 */
export function formatWait(
  database: string,
  wait: JobWait,
  job: { readonly tenant: string | undefined; readonly group: string | undefined },
): string {
  const name = (scope: "queue" | "tenant" | "group") =>
    scope === "queue" ? "its queue" : `its ${scope} ${JSON.stringify(job[scope])}`;
  switch (wait.reason) {
    case "delay":
      return "It waits for its delay to end.";
    case "retry":
      return "It waits for its next attempt, since an earlier one has failed.";
    case "outcomes":
      return formatPendingKeys(database, wait.keys);
    case "pause":
      return `It waits because ${name(wait.scope)} is paused${
        wait.until ? " for a time" : " until it is resumed"
      }.`;
    case "concurrency":
      return `It waits because ${name(wait.scope)} is at its concurrency limit.`;
    case "rateLimit":
      return `It waits because ${name(wait.scope)} is at its rate limit.`;
    case "group":
      return `It waits behind job ${wait.ahead.id} in ${name("group")}, ${AHEAD_STATES[wait.ahead.state]}.`;
    case "suspect":
      return "It is a suspect: its claims have lapsed repeatedly, so it waits for a worker that runs no other suspect.";
    case "isolation":
      return "It waits because another job must run alone: the claims of that job keep lapsing, and one more lapse would fail it.";
    case "worker":
      return "It waits for a worker: none is running or waiting for a job of this queue.";
    case "turn":
      return "It waits only for its turn.";
  }
}

function formatPendingKeys(database: string, keys: readonly Key[]): string {
  if (keys.length === 0) {
    return "None of its outcomes is pending, so it starts when the jobs that had their keys have ended, or at its timeout.";
  }
  const names = keys.slice(0, MAX_NAMED_KEYS).map((key) => quoteKey(database, keyBytes(database, key)));
  if (keys.length > names.length) names.push(`${keys.length - names.length} more`);
  return `It waits for ${formatCount(keys.length, "pending outcome")}, or else its timeout: ${
    joinWithAnd(names)
  }.`;
}
