/**
 * Checks, for `QueueChecker`, the jobs that wait for outcomes (the option `after`): that each becomes ready
 * early only if none of its keys is pending, and that it then does. Only an operator's retry after a failure makes
 * it wait again, and no key of its wait outlasts the job.
 *
 * @module
 */
import { ByteReader, QUEUE_DATABASE, READ_RESULT, STORE_QUERIES } from "../../packraft/mod.ts";
import { QueueKeys } from "../../src/encodings/mod.ts";
import type { Store } from "../../src/kv/mod.ts";
import { CHECKED_KEYS, formatId, type Job, type JobsModel, runQuery, type Wait } from "./queue_jobs.ts";
import type { OutcomesModel } from "./queue_outcomes.ts";
import type { SweepsModel } from "./queue_sweeps.ts";

/** A job is ready within this many advances of the clock after its keys have ended, even behind a flood. */
const MAX_TICKS = 5;
const INDEX = QueueKeys.ofWaiterIndex(CHECKED_KEYS.database);
const decoder = new TextDecoder();

export class WaitsModel {
  readonly counts = {
    releases: 0,
    slicedReleases: 0,
    timedOutWaits: 0,
    retriedWaits: 0,
    repeatedWaits: 0,
    unknownKeys: 0,
  };
  readonly #jobs: JobsModel;
  readonly #sweeps: SweepsModel;
  readonly #outcomes: OutcomesModel;
  /** For each waiting job whose keys have all ended, the `#tickCount` since which they have. */
  readonly #endedTicks = new WeakMap<Job, number>();
  /** Whether any job has waited. Until then, there is nothing to check. */
  #isUsed = false;
  #elapsedMs = 0;
  /** How often the clock has advanced, until now and until the last step at which any job waited. */
  #tickCount = 0;
  #lastWaitTick = 0;

  constructor(jobs: JobsModel, sweeps: SweepsModel, outcomes: OutcomesModel) {
    this.#jobs = jobs;
    this.#sweeps = sweeps;
    this.#outcomes = outcomes;
  }

  /** Checks that a transaction is refused exactly if a job that it adds would wait for a key without an outcome. */
  checkKeys(added: readonly Job[], isRefused: boolean, store: Store): void {
    const given = new Set<string>();
    const found = added.flatMap(({ after, outcome }) => {
      const keys = after?.keys.filter((key) => !given.has(key.toHex())) ?? [];
      if (outcome) given.add(outcome.key.toHex());
      this.#isUsed ||= after !== undefined;
      return keys.map((key) => this.#outcomes.has(key, store));
    });
    if (isRefused) this.counts.unknownKeys++;
    if (isRefused ? found.some((each) => each !== "yes") : !found.includes("no")) return;
    this.#jobs.fail(
      "queue-waits",
      isRefused ? "refused a job that waits for outcomes" : "let a job wait for a key without an outcome",
    );
  }

  /** Ends a step. */
  verify(store: Store): void {
    if (!this.#isUsed) return;
    if (store.time.elapsedMs > this.#elapsedMs) this.#tickCount++;
    this.#elapsedMs = store.time.elapsedMs;
    for (const job of this.#jobs.all) {
      const { before, now } = job;
      if (job.isRetried && before.state === "failed") this.#checkRetry(job, store);
      else if (job.after === undefined) continue;
      // One that is released behind the due jobs of its group is delayed until now.
      else if (now.state !== "delayed" || now.dueMs !== before.dueMs) {
        this.#checkRelease(job, job.after, store);
      } else this.#checkWait(job, job.after, store);
    }
    this.#checkIndex(store);
  }

  /** Checks that a failed job that is retried waits again exactly if one of its keys is pending, and for how long. */
  #checkRetry(job: Job, { time }: Store): void {
    const { keys = [], timeoutMs = 0 } = job.again ?? {};
    const fail = (problem: string) =>
      this.#jobs.fail("queue-waits", `retried job ${formatId(job.id)} ${problem}`);
    const pending = keys.find((key) => this.#outcomes.isPending(key) === "yes");
    if (job.now.state !== "delayed" || job.now.dueMs <= time.timeMs) {
      if (pending !== undefined) fail(`at once, although "${decoder.decode(pending)}" is pending`);
      return;
    }
    if (keys.every((key) => this.#outcomes.isPending(key) === "no")) {
      fail("with a wait, although no key is pending");
    }
    if (job.now.dueMs < time.timeMs + timeoutMs) fail("without a fresh timeout");
    job.after = { keys, deadlineMs: this.#elapsedMs + timeoutMs };
    this.counts.repeatedWaits++;
  }

  #checkRelease(job: Job, { keys, deadlineMs }: Wait, store: Store): void {
    job.after = undefined;
    if (job.isRetried) return void this.counts.retriedWaits++;
    const isDue = job.before.dueMs <= store.time.timeMs;
    if (isDue || deadlineMs <= this.#elapsedMs) return void this.counts.timedOutWaits++;
    this.counts.releases++;
    const pending = keys.find((key) => this.#outcomes.isPending(key) === "yes");
    if (pending === undefined) return;
    this.#jobs.fail(
      "queue-waits",
      `released job ${formatId(job.id)} before its timeout, although "${decoder.decode(pending)}" is pending`,
    );
  }

  #checkWait(job: Job, { keys }: Wait, store: Store): void {
    // A job that is due is in line already.
    if (job.now.dueMs <= store.time.timeMs || keys.some((key) => this.#outcomes.isPending(key) !== "no")) {
      return void this.#endedTicks.delete(job);
    }
    if (!this.#endedTicks.has(job)) {
      this.counts.slicedReleases++;
      this.#endedTicks.set(job, this.#tickCount);
    }
    if (this.#tickCount - this.#endedTicks.get(job)! < MAX_TICKS) return;
    this.#jobs.fail("queue-waits", `left job ${formatId(job.id)} waiting, although its keys have ended`);
  }

  /**
   * Checks that only the waiting jobs have keys for a wait, one in their queue and one in the index, and that only
   * the other jobs that can wait again have a key for that.
   */
  #checkIndex(store: Store): void {
    const stored = [...this.#jobs.all, ...this.#sweeps.unfreed];
    const waiting = stored.filter(({ after }) => after);
    for (
      const [range, owners] of [
        [CHECKED_KEYS.range("after"), waiting],
        [INDEX.range("waiter"), waiting],
        [CHECKED_KEYS.range("again"), stored.filter(({ after, again }) => again && !after)],
      ] as const
    ) {
      const ids = new Set(owners.map(({ id }) => formatId(id)));
      const left = readKeys(store, range).map((key) => formatId(QueueKeys.parseId(key))).find((id) =>
        !ids.delete(id)
      );
      if (left !== undefined) this.#jobs.fail("queue-waits", `left a key behind for a wait of job ${left}`);
    }
    if (waiting.length > 0) this.#lastWaitTick = this.#tickCount;
    if (
      this.#tickCount - this.#lastWaitTick >= MAX_TICKS && readKeys(store, INDEX.range("ended")).length > 0
    ) {
      this.#jobs.fail("queue-waits", "left the end of an outcome in the index of waiting jobs");
    }
  }
}

/** The keys in a range of the queue database. */
function readKeys(store: Store, range: ReturnType<QueueKeys["range"]>): Uint8Array[] {
  const ranges = [{ ...range, limit: 0, reverse: false, select: "keys" }] as const;
  return [...runQuery(store, STORE_QUERIES.read, { database: QUEUE_DATABASE, ranges })]
    .filter(({ length }) => length > 0)
    .flatMap((result) => READ_RESULT.read(new ByteReader(result)).entries.map(({ key }) => key));
}
