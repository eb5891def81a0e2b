/**
 * Cron jobs: every instance of an application runs the same schedule, and each run is enqueued only once.
 * It needs the npm package `croner`, 11.1 or later.
 *
 * **Unstable**; see `docs/reference/stability.md`.
 *
 * @example
 * ```ts ignore
 * import { runCron } from "@drafty/drafty/recipes/cron";
 *
 * const stop = new AbortController();
 * const { signal } = stop;
 * await Promise.all([
 *   runCron(client, { name: "tick", pattern: "* * * * * *", timeZone: "UTC", signal }),
 *   client.queue("tick").listen(() => stop.abort(), { signal }),
 * ]);
 * ```
 *
 * @module
 */
import type { Client } from "../client/public.ts";
import { SYSTEM_CLOCK } from "./clock.ts";
import { runSchedule, type Schedule } from "./cron_scheduler.ts";

export type { Schedule };

/**
 * Enqueues a `{ dueAt }` job whenever the pattern is due: at most once for each `name`, however many
 * processes call this. `dueAt` is an ISO 8601 time. Failures go to `onError`, and are retried.
 *
 * Resolves when `signal` is aborted, the client is closed or the pattern's last run has been handled.
 *
 * Rare cases:
 *
 * - **Several patterns can share a name.** A time that matches more than one is enqueued once. Run them all
 *   on one client. On separate clients, each looks like the other's replacement, so they would not catch up
 *   after a restart.
 * - **A pattern counts as replaced** once a client that does not have it enqueues a run of the same name.
 *   The exception is a run that was missed before that client started: it does not replace the patterns
 *   that were last deployed together with its own, since those may be just about to start too.
 * - **After a rollback,** a replaced pattern starts with its next run. It does not catch up, because the
 *   other pattern has covered that period. The runs that it skips are reported to `onError`.
 * - **If two queues, tenants or groups share a name,** each run goes to only one of them. On one client, the
 *   second call throws. On separate clients, each reports the runs that went to the other.
 * - **If a host's clock is ahead** by more than `graceMs`, or by more than a minute without that option, the
 *   other processes report it.
 *
 * @throws {Error} if the schedule is invalid, its pattern has no future run at the start, this client
 * already runs its name for another queue, tenant or group, or `croner` is too old
 */
export function runCron(client: Client, schedule: Schedule): Promise<void> {
  return runSchedule(client, schedule, SYSTEM_CLOCK);
}
