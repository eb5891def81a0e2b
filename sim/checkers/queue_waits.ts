/**
 * Checks, for `QueueChecker`, the jobs that wait for outcomes (the option `after`): that each becomes ready
 * early only if none of its keys is pending, that it then does, and that no key of its wait outlasts it.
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
  readonly counts = { releases: 0, slicedReleases: 0, timedOutWaits: 0, retriedWaits: 0, unknownKeys: 0 };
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
      if (job.after === undefined) continue;
      const { before, now } = job;
      // One that is released behind the due jobs of its group is delayed until now.
      if (now.state !== "delayed" || now.dueMs !== before.dueMs) this.#checkRelease(job, job.after, store);
      else this.#checkWait(job, job.after, store);
    }
    this.#checkIndex(store);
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

  /** Checks that only the waiting jobs have keys for a wait: one in their queue, and one in the index. */
  #checkIndex(store: Store): void {
    const waiting = [...this.#jobs.all, ...this.#sweeps.unfreed].filter(({ after }) => after);
    for (const range of [CHECKED_KEYS.range("after"), INDEX.range("waiter")]) {
      const ids = new Set(waiting.map(({ id }) => formatId(id)));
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
