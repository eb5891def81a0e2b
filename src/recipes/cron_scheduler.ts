/**
 * The loop behind `runCron()`. A key holds the time of the last run. When the next run is due, every process
 * tries one transaction: a compare-and-swap of that key, together with the enqueue of the job. Only the first
 * process succeeds.
 *
 * @module
 */
import { Cron } from "croner";
import type { Client } from "../client/public.ts";
import type { Clock } from "./clock.ts";
import { checkOptionNames } from "./options.ts";

/** The options of `runCron()`. */
export interface Schedule {
  /**
   * Identifies the schedule, and names the queue that gets a `{ dueAt }` job for each run. Patterns that run
   * side by side need a name each, or a restart can silently skip the missed runs of one.
   */
  name: string;
  /** The cron expression, such as "30 3 * * *". If it has six fields, the first gives the seconds. */
  pattern: string;
  /** Such as "Europe/Berlin" or "UTC". */
  timeZone: string;
  /** How late a run may be enqueued, as after a restart or an outage: up to a week. Default: a minute. */
  graceMs?: number;
  /** Abort it to stop scheduling in this process. */
  signal?: AbortSignal;
  /** Receives failed attempts and missed runs. Default: `console.error`. */
  onError?: (error: Error) => void;
}

/** For each signal, the controllers of the running schedules that it stops. */
const controllersBySignal = new WeakMap<AbortSignal, Set<AbortController>>();

/** Implements `runCron()` on the given clock. */
export async function runSchedule(client: Client, schedule: Schedule, clock: Clock): Promise<void> {
  checkOptionNames("runCron", schedule, ["name", "pattern", "timeZone", "graceMs", "signal", "onError"]);
  const controller = new AbortController();
  const removers = [schedule.signal, client.signal].map((signal) =>
    signal && forwardAbort(signal, controller)
  );
  try {
    await enqueueRuns(client, schedule, clock, controller.signal);
  } finally {
    for (const remove of removers) remove?.();
  }
}

/**
 * Aborts `controller` when `signal` is aborted, or now if it already is. Returns a function that cancels
 * this. All schedules share one listener per signal, because Node 20 warns if a signal has more than ten.
 */
function forwardAbort(signal: AbortSignal, controller: AbortController): () => void {
  if (signal.aborted) controller.abort();
  const controllers = controllersBySignal.get(signal) ?? new Set();
  controllers.add(controller);
  controllersBySignal.set(signal, controllers);
  signal.addEventListener("abort", abortSchedules); // adding the same listener again has no effect
  return () => {
    controllers.delete(controller);
    if (controllers.size === 0) signal.removeEventListener("abort", abortSchedules);
  };
}

function abortSchedules(this: AbortSignal): void {
  controllersBySignal.get(this)?.forEach((controller) => controller.abort());
}

async function enqueueRuns(
  client: Client,
  schedule: Schedule,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  const { name, pattern, timeZone, graceMs = 60_000, onError = console.error } = schedule;
  if (!name || !timeZone) throw new Error('a schedule needs a name and a timeZone, such as "UTC"');
  if (!(Number.isInteger(graceMs) && graceMs > 0 && graceMs <= 604_800_000)) {
    throw new Error(`cron ${name}: graceMs must be an integer from 1 to 604800000 (a week), got ${graceMs}`);
  }
  // With this rule, each time in a list such as "0 2,14 * * *" runs once when the clocks change.
  const cron = new Cron(pattern, { timezone: timeZone, fixedTimeRule: "no-wildcard" });
  if (cron.nextRun() === null) throw new Error(`cron ${name}: "${pattern}" matches no future time`);
  const sinceKey = `cron/${name}/since/${timeZone} ${pattern}`; // when this pattern was first deployed
  const lastKey = `cron/${name}/last`; // runs up to this time have been enqueued or reported
  const startedAt = new Date(clock.now()).toISOString();

  /** Waits for the next run, and enqueues or reports it. Returns false if there is none. */
  async function handleNextRun() {
    const [since, last] = await client.getMany([sinceKey, lastKey], { signal });
    if (since === undefined) {
      await client.atomic().check(sinceKey, null).set(sinceKey, startedAt).commit({ signal });
      return true;
    }
    const after = new Date(last !== undefined && last.text > since.text ? last.text : since.text);
    if (after.getTime() > clock.now() + graceMs) {
      throw new Error(`its keys have the future time ${after.toISOString()}; check the hosts' clocks`);
    }
    const due = findNextRun(cron, after);
    if (due === null) return false;
    // Sleep at most 10 s at a time: a timer cannot wait for a month, and does not notice when the clock is
    // set.
    while (clock.now() < due.getTime() && !signal.aborted) {
      await clock.sleep(Math.min(due.getTime() - clock.now(), 10_000), signal);
    }
    signal.throwIfAborted();
    const dueAt = due.toISOString();
    const cutoff = new Date(clock.now() - graceMs);
    // This check makes the commit fail if another process has already handled this run.
    const transaction = client.atomic().check(lastKey, last?.version ?? null);
    if (due > cutoff) {
      // Stop trying when the run is `graceMs` late. Limit one attempt to 10 s, so that an outage is reported
      // while it lasts.
      const timeoutMs = Math.min(due.getTime() - cutoff.getTime(), 10_000);
      await transaction.set(lastKey, dueAt).enqueue(name, { dueAt }).commit({ timeoutMs, signal });
    } else if ((await transaction.set(lastKey, cutoff.toISOString()).commit({ signal })).ok) {
      onError(new Error(`cron ${name}: missed the runs from ${dueAt} to ${cutoff.toISOString()}`));
    }
    return true;
  }

  while (!signal.aborted) {
    try {
      if (!await handleNextRun()) return;
    } catch (cause) {
      if (signal.aborted) return;
      onError(new Error(`cron ${name}: could not schedule the next run`, { cause }));
      await clock.sleep(Math.min(graceMs / 10, 10_000), signal);
    }
  }
}

/**
 * Returns the first run that is later than `after`, or null if there is none.
 *
 * When the clocks go back, an hour repeats. Asked during the second pass, croner 10 returns a time of the
 * first, which has already been handled. So ask again from the last second of each following minute.
 */
function findNextRun(cron: Cron, after: Date): Date | null {
  let due = cron.nextRun(after);
  const from = new Date(after);
  from.setUTCSeconds(59, 0);
  while (due !== null && due <= after) {
    due = cron.nextRun(from);
    from.setUTCMinutes(from.getUTCMinutes() + 1);
  }
  return due;
}
