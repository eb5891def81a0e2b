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
 * @throws {Error} if the schedule is invalid, its pattern has no future run at the start, this client
 * already runs its name for another queue, tenant or group, or `croner` is too old
 */
export function runCron(client: Client, schedule: Schedule): Promise<void> {
  return runSchedule(client, schedule, SYSTEM_CLOCK);
}
