/**
 * A cron schedule per customer, which any process can set, get, list and delete. Any number of workers enqueue
 * the runs, each exactly once. Start `drafty dev`, and try it:
 *
 *     deno run --allow-net examples/schedules/schedules.ts 127.0.0.1:9001
 *
 * Each schedule is stored under two keys:
 *
 *     schedules/QUEUE/names/NAME         to find it by name
 *     schedules/QUEUE/timers/TIME/NAME   its timer; these sort by time, so a worker reads only the due ones
 *
 * One transaction enqueues a run and moves the timer to the next, provided that the schedule has not changed
 * since it was read. So a crash loses no run, and of two workers that race, only one succeeds. After an outage,
 * every missed run is enqueued, in order. A handler that has no use for a late run can tell by its `dueAt`.
 */
import {
  type AtomicOperation,
  type Client,
  ClientError,
  connect,
  type EnqueueOptions,
  type Entry,
  RequestError,
} from "@drafty/drafty/client";
import { createClusterClock, type HostClock, SYSTEM_CLOCK } from "./cluster_clock.ts";
import { findNextRunMs, type Timing } from "./next_run.ts";

/** When to run, and the options of each run's job. */
export interface Schedule extends Timing, Pick<EnqueueOptions, "tenant" | "group" | "priority"> {
  /** A JSON value for the handler. Keep it small, since each run rewrites it. */
  readonly data?: unknown;
}

/** The message of a run's job. `dueAt` is an ISO 8601 time. */
export type Run = { readonly name: string; readonly dueAt: string; readonly data?: unknown };

/** A schedule and its progress. Times are in milliseconds since the Unix epoch. */
export interface StoredSchedule {
  readonly name: string;
  readonly schedule: Schedule;
  /** When the last run that was enqueued was due. */
  readonly lastRunMs?: number;
  /** When the next run is due, unless the pattern has ended. */
  readonly nextRunMs?: number;
  /** When to try that run again, if the queue has refused it. */
  readonly retryMs?: number;
}

/** How many timers a worker handles at a time, and how many in one transaction, which can check 100 keys. */
const PAGE_SIZE = 500;
const BATCH_SIZE = 50;
const MIN_RETRY_DELAY_MS = 5_000;
const MAX_RETRY_DELAY_MS = 300_000;

const formatTime = (timeMs: number) => new Date(timeMs).toISOString();

/** The schedules whose runs go to one queue. */
export class Schedules {
  readonly #client: Client;
  readonly #queue: string;
  readonly #prefix: string;
  readonly #host: HostClock;
  readonly #readClusterMs: () => Promise<number>;

  constructor(client: Client, queue: string, host: HostClock = SYSTEM_CLOCK) {
    this.#client = client;
    this.#queue = queue;
    this.#prefix = `schedules/${encodeURIComponent(queue)}/`;
    this.#host = host;
    this.#readClusterMs = createClusterClock(client.queue(`${this.#prefix}clock`), host);
  }

  /**
   * Creates or replaces a schedule. It first enqueues the old schedule's overdue runs, so it rejects if their
   * tenant is full. It also rejects a schedule that could never run.
   */
  async set(name: string, schedule: Schedule): Promise<void> {
    if (!name || !schedule.timeZone) throw new Error('a schedule needs a name and a timeZone, such as "UTC"');
    const nowMs = await this.#readClusterMs();
    this.#enqueue(this.#client.atomic(), { name, schedule }, nowMs); // only validates: it is not committed
    for (;;) {
      const entry = await this.#client.get<StoredSchedule>(this.#toNameKey(name));
      const { lastRunMs, nextRunMs: oldRunMs = Infinity } = entry?.json() ?? {};
      if (entry && oldRunMs <= nowMs) {
        await this.#enqueueRuns([entry]);
        continue;
      }
      // A worker may have enqueued a run since we read the time.
      const nextRunMs = findNextRunMs(schedule, Math.max(nowMs, lastRunMs ?? 0));
      if (nextRunMs === undefined) {
        throw new Error(`the pattern "${schedule.pattern}" matches no future time`);
      }
      const transaction = entry
        ? this.#remove(entry)
        : this.#client.atomic().check(this.#toNameKey(name), null);
      if ((await this.#store(transaction, { name, schedule, lastRunMs, nextRunMs }).commit()).ok) return;
    }
  }

  async get(name: string): Promise<StoredSchedule | undefined> {
    return (await this.#client.get<StoredSchedule>(this.#toNameKey(name)))?.json();
  }

  async *list(): AsyncGenerator<StoredSchedule> {
    const entries = this.#client.list<StoredSchedule>({ prefix: this.#toNameKey("") }, { consistent: false });
    for await (const entry of entries) yield entry.json();
  }

  /** Resolves to whether the schedule existed. No run is enqueued afterwards, but jobs in the queue stay. */
  async delete(name: string): Promise<boolean> {
    for (;;) {
      const entry = await this.#client.get<StoredSchedule>(this.#toNameKey(name));
      if (entry === undefined) return false;
      if ((await this.#remove(entry).commit()).ok) return true;
    }
  }

  /** Enqueues the runs as they fall due, until `signal` aborts or the client is closed. Failures are retried. */
  async work(options: { signal?: AbortSignal; onError?: (error: unknown) => void } = {}): Promise<void> {
    const { signal: stop = this.#client.signal, onError = console.error } = options;
    const signal = AbortSignal.any([stop, this.#client.signal]);
    while (!signal.aborted) {
      const sleepMs = await this.#handleDueTimers(onError).catch((error) => {
        if (!signal.aborted) onError(error);
        return MIN_RETRY_DELAY_MS;
      });
      if (sleepMs > 0) await this.#host.sleep(sleepMs, signal);
    }
  }

  /** Handles a page of the timers that are due, and resolves to how long the worker should sleep. */
  async #handleDueTimers(onError: (error: unknown) => void): Promise<number> {
    const nowMs = await this.#readClusterMs();
    const due = { prefix: `${this.#prefix}timers/`, end: `${this.#prefix}timers/${formatTime(nowMs + 1)}` };
    const timers = await this.#client.list<StoredSchedule>(due, { limit: PAGE_SIZE }).toArray();
    const batches: Promise<boolean>[] = [];
    while (timers.length > 0) batches.push(this.#handleBatch(timers.splice(0, BATCH_SIZE), nowMs, onError));
    const wins = (await Promise.all(batches)).filter(Boolean).length;
    // A worker that is idle, or loses most races, waits for the next full second. Patterns match no other time.
    return wins > batches.length / 2 ? 0 : 1_000 - nowMs % 1_000;
  }

  /** Enqueues the timers' runs, or postpones those that are refused. Resolves to false if it lost a race. */
  async #handleBatch(timers: Entry<StoredSchedule>[], nowMs: number, onError: (error: unknown) => void) {
    try {
      return await this.#enqueueRuns(timers);
    } catch (cause) {
      if (affectsAllSchedules(cause)) throw cause;
      // One refused run fails the whole transaction, so try each on its own.
      if (timers.length > 1) {
        const singles: Promise<boolean>[] = timers.map((timer) => this.#handleBatch([timer], nowMs, onError));
        return (await Promise.all(singles)).includes(true);
      }
      // Move the timer out of the others' way. The delay is as long as the run is late, so it doubles.
      const stored = timers[0]!.json();
      const delayMs = Math.min(Math.max(nowMs - stored.nextRunMs!, MIN_RETRY_DELAY_MS), MAX_RETRY_DELAY_MS);
      onError(new Error(`schedule ${JSON.stringify(stored.name)}: its run is postponed`, { cause }));
      return (await this.#store(this.#remove(timers[0]!), { ...stored, retryMs: nowMs + delayMs }).commit())
        .ok;
    }
  }

  /** Enqueues each schedule's next run, all or none. Resolves to false if a schedule has changed. */
  async #enqueueRuns(entries: Entry<StoredSchedule>[]): Promise<boolean> {
    const transaction = this.#client.atomic();
    for (const entry of entries) {
      const { name, schedule, nextRunMs } = entry.json();
      const dueMs = nextRunMs!;
      this.#remove(entry, transaction);
      this.#store(transaction, {
        name,
        schedule,
        lastRunMs: dueMs,
        nextRunMs: findNextRunMs(schedule, dueMs),
      });
      this.#enqueue(transaction, { name, schedule }, dueMs);
    }
    return (await transaction.commit()).ok;
  }

  #enqueue(transaction: AtomicOperation, { name, schedule }: StoredSchedule, dueMs: number): void {
    const { pattern: _pattern, timeZone: _timeZone, data, ...options } = schedule;
    transaction.enqueue(this.#queue, { name, dueAt: formatTime(dueMs), data } satisfies Run, options);
  }

  /** Deletes a schedule's keys, unless `entry` has changed. Either key will do: every write changes both. */
  #remove(entry: Entry<StoredSchedule>, transaction = this.#client.atomic()): AtomicOperation {
    for (const key of this.#toKeys(entry.json())) transaction.delete(key);
    return transaction.check(entry.key, entry.version);
  }

  #store(transaction: AtomicOperation, stored: StoredSchedule): AtomicOperation {
    for (const key of this.#toKeys(stored)) transaction.set(key, stored);
    return transaction;
  }

  #toKeys({ name, nextRunMs, retryMs }: StoredSchedule): string[] {
    if (nextRunMs === undefined) return [this.#toNameKey(name)];
    const timer = `${this.#prefix}timers/${formatTime(retryMs ?? nextRunMs)}/${encodeURIComponent(name)}`;
    return [this.#toNameKey(name), timer];
  }

  #toNameKey(name: string): string {
    return `${this.#prefix}names/${encodeURIComponent(name)}`;
  }
}

/** True for an outage or a full queue. False for a full tenant, or a transaction that is too large. */
function affectsAllSchedules(error: unknown): boolean {
  return error instanceof ClientError && !(error instanceof RequestError) && error.reason !== "tenantFull";
}

if (import.meta.main) {
  await using client = await connect(process.argv.slice(2));
  const schedules = new Schedules(client, "reports");
  const firstRun = Promise.withResolvers<Run>();
  await schedules.set("acme", { pattern: "* * * * * *", timeZone: "UTC", tenant: "acme" });
  void schedules.work();
  void client.queue<Run>("reports").listen((run) => firstRun.resolve(run));
  console.log("report for", await firstRun.promise);
  await schedules.delete("acme");
}
