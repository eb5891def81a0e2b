import { setTimeout as sleep } from "node:timers/promises";
import { Cron } from "croner";
import { type Client, ClientClosedError, connect } from "@drafty/drafty/client";

export interface Schedule {
  /** Identifies the schedule, and names the queue that gets a `{ dueAt }` job for each run. */
  name: string;
  /** Such as "30 3 * * *". With six fields, the first is the second. */
  pattern: string;
  /** Such as "Europe/Berlin" or "UTC". */
  timeZone: string;
  /** How late a run may be enqueued, as after an outage: up to a week. Default: a minute. */
  graceMs?: number;
  signal?: AbortSignal;
  onError?: (error: Error) => void;
}

/** Enqueues each run at most once, however many processes call this, until `signal` is aborted. */
export async function runCron(client: Client, schedule: Schedule) {
  const { name, pattern, timeZone, graceMs, signal, onError = console.error } = schedule;
  if (!name || !timeZone) throw new Error('a schedule needs a name and a timeZone, such as "UTC"');
  if (graceMs !== undefined && !(Number.isInteger(graceMs) && graceMs > 0 && graceMs <= 604_800_000)) {
    throw new Error(`cron ${name}: graceMs must be an integer from 1 to 604800000 (a week), got ${graceMs}`);
  }
  const cron = new Cron(pattern, { timezone: timeZone });
  if (cron.nextRun() === null) throw new Error(`cron ${name}: "${pattern}" matches no future time`);
  for (let due = cron.nextRun(); due !== null; due = cron.nextRun(due)) {
    // In steps, because a timer cannot wait for a month, and does not notice when the clock is set.
    for (let leftMs; (leftMs = due.getTime() - Date.now()) > 0 && !signal?.aborted;) {
      await sleep(Math.min(leftMs, 10_000), undefined, { signal }).catch(() => {}); // rejects when aborted
    }
    if (signal?.aborted) return;
    try {
      await enqueueRun(client, schedule, due);
    } catch (cause) {
      onError(new Error(`cron ${name}: could not enqueue the run of ${due.toISOString()}`, { cause }));
      if (cause instanceof ClientClosedError) return;
    }
  }
}

async function enqueueRun(client: Client, { name, graceMs = 60_000, signal }: Schedule, due: Date) {
  // A process that was frozen for a day must not repeat the runs whose markers have expired since.
  const timeoutMs = due.getTime() + graceMs - Date.now();
  if (timeoutMs <= 0) throw new Error(`it is more than ${graceMs} ms late`);
  const dueAt = due.toISOString();
  const marker = `cron/${name}/${dueAt}`;
  await client.atomic()
    .check(marker, null) // fails if another process was first
    .set(marker, "", { ttlMs: graceMs + 3_600_000 })
    .enqueue(name, { dueAt })
    .commit({ timeoutMs, signal });
}

if (import.meta.main) {
  const client = await connect(Deno.args);
  await Promise.all([
    runCron(client, { name: "tick", pattern: "*/2 * * * * *", timeZone: "UTC" }),
    client.queue<{ dueAt: string }>("tick").listen(({ dueAt }) => console.log("run of", dueAt)),
  ]);
}
