/**
 * Checks, for `QueueChecker`, that each outcome key says what has become of the last job that has taken it.
 *
 * @module
 */
import type { OutcomeKey } from "../../packraft/mod.ts";
import { formatMessageId } from "../../src/encodings/mod.ts";
import type { Store } from "../../src/kv/mod.ts";
import { CHECKED_KEYS, formatId, type Job, type JobsModel } from "./queue_jobs.ts";
import type { SweepsModel } from "./queue_sweeps.ts";

const decoder = new TextDecoder();

interface Outcome extends OutcomeKey {
  readonly job: Job;
  /** The elapsed time from which the key may be gone. Infinity while it is pending. */
  expiryMs: number;
}

export class OutcomesModel {
  readonly #jobs: JobsModel;
  readonly #sweeps: SweepsModel;
  /** By key, in hex. */
  readonly #outcomes = new Map<string, Outcome>();

  constructor(jobs: JobsModel, sweeps: SweepsModel) {
    this.#jobs = jobs;
    this.#sweeps = sweeps;
  }

  add(job: Job): void {
    if (job.outcome) this.#outcomes.set(job.outcome.key.toHex(), { ...job.outcome, job, expiryMs: Infinity });
  }

  /** Ends a step. */
  verify(store: Store): void {
    const { elapsedMs } = store.time;
    for (const [name, outcome] of this.#outcomes) {
      const { job } = outcome;
      const entry = store.machine.view(CHECKED_KEYS.database, outcome.key);
      if (entry === undefined && outcome.expiryMs <= elapsedMs) {
        this.#outcomes.delete(name);
        continue;
      }
      const text = entry ? decoder.decode(entry.value) : "{}";
      const actual = JSON.parse(text);
      const state = this.#findState(job);
      const isRight = actual.state === state && actual.id === formatMessageId(job.id) &&
        (JSON.stringify(actual.result) ?? "") === (job.result ?? "") &&
        (entry!.ttlMs === 0) === (state === "pending");
      if (!isRight) {
        const found = entry ? `${text}, with a TTL of ${entry.ttlMs} ms` : "missing";
        this.#jobs.fail(
          "queue-outcomes",
          `left job ${formatId(job.id)} ${state}, but its outcome is ${found}`,
        );
      }
      outcome.expiryMs = state === "pending"
        ? Infinity
        : Math.min(outcome.expiryMs, elapsedMs + outcome.ttlMs);
    }
  }

  #findState(job: Job): string {
    if (job.result !== undefined) return "completed";
    if (job.now.state === "failed") return "failed";
    // A purge writes the outcome when it frees the job's space.
    return job.isGone && !this.#sweeps.isUnfreed(job) ? "cancelled" : "pending";
  }
}
