/**
 * Checks, for `QueueChecker`, that each outcome key says what has become of the last job that has taken it,
 * and that only an operator's retry changes an outcome that is final.
 *
 * @module
 */
import { type Atomic, LEVEL, type OutcomeKey } from "../../packraft/mod.ts";
import { formatJobId } from "../../src/encodings/mod.ts";
import type { Store } from "../../src/kv/mod.ts";
import { CHECKED_KEYS, CHECKED_QUEUE, formatId, type Job, type JobsModel } from "./queue_jobs.ts";
import type { SweepsModel } from "./queue_sweeps.ts";

const decoder = new TextDecoder();
/** The `firstId` of an outcome whose hand-overs were not recorded. It is before every job's id. */
const UNKNOWN_FIRST_ID = formatJobId({ version: 0, position: 0 });
/** Formats a Unix time with the digits of ISO 8601. Some of the playground's browsers lack `Temporal`. */
const UTC_TIME = new Intl.DateTimeFormat("sv-SE", {
  timeZone: "UTC",
  year: "numeric",
  month: "2-digit",
  day: "2-digit",
  hour: "2-digit",
  minute: "2-digit",
  second: "2-digit",
  fractionalSecondDigits: 3,
});

type OutcomeState = "pending" | "completed" | "failed" | "cancelled";

interface Outcome extends OutcomeKey {
  readonly job: Job;
  /** The job with which the hand-overs of the key began, if there were any. */
  readonly firstId: string | undefined;
  /** Its state and text after the last step. Undefined in the step that adds it. */
  last?: { readonly state: OutcomeState; readonly text: string };
  /** The elapsed time from which the key may be gone. Infinity while it is pending. */
  expiryMs: number;
}

export class OutcomesModel {
  readonly counts = { handOvers: 0 };
  readonly #jobs: JobsModel;
  readonly #sweeps: SweepsModel;
  /** By key, in hex. */
  readonly #outcomes = new Map<string, Outcome>();
  /** The keys that a client has overwritten, each with the job that had it. */
  readonly #overwritten = new Map<string, Job>();

  constructor(jobs: JobsModel, sweeps: SweepsModel) {
    this.#jobs = jobs;
    this.#sweeps = sweeps;
  }

  /** Follows the jobs that a transaction adds. One that it completes hands its key to the first that takes it. */
  add(added: readonly Job[], completed: readonly Job[]): void {
    const isRecorded = this.#jobs.featureLevel >= LEVEL.outcomeDetails;
    for (const job of added) {
      if (job.outcome === undefined) continue;
      const name = job.outcome.key.toHex();
      const old = this.#outcomes.get(name);
      const isHandOver = old !== undefined && completed.includes(old.job);
      if (isHandOver) this.counts.handOvers++;
      const firstId = isHandOver ? old.firstId ?? formatJobId(old.job.id) : undefined;
      this.#outcomes.set(name, {
        ...job.outcome,
        job,
        firstId: isRecorded ? firstId : UNKNOWN_FIRST_ID,
        expiryMs: Infinity,
      });
      this.#overwritten.delete(name);
    }
  }

  /** Follows a transaction's ordinary writes, which take a key away from its job. */
  onWrites({ database, mutations }: Atomic): void {
    if (this.#outcomes.size === 0 || database !== CHECKED_KEYS.database) return;
    for (const { kind, key } of mutations) {
      const outcome = kind === "set" ? this.#outcomes.get(key.toHex()) : undefined;
      if (outcome === undefined) continue;
      this.#outcomes.delete(key.toHex());
      this.#overwritten.set(key.toHex(), outcome.job);
    }
  }

  /** Whether a key holds an outcome: "maybe" if that may have expired in this step. */
  has(key: Uint8Array, store: Store): "yes" | "maybe" | "no" {
    const outcome = this.#outcomes.get(key.toHex());
    return outcome === undefined ? "no" : outcome.expiryMs > store.time.elapsedMs ? "yes" : "maybe";
  }

  /** Whether a key is pending for its waiters: "maybe" if it is overwritten, and its job has not ended. */
  isPending(key: Uint8Array): "yes" | "maybe" | "no" {
    const outcome = this.#outcomes.get(key.toHex());
    const job = outcome?.job ?? this.#overwritten.get(key.toHex());
    return job === undefined || this.#findState(job) !== "pending" ? "no" : outcome ? "yes" : "maybe";
  }

  /** Ends a step. */
  verify(store: Store): void {
    const { elapsedMs } = store.time;
    for (const [name, outcome] of this.#outcomes) {
      const { job, last } = outcome;
      const entry = store.machine.view(CHECKED_KEYS.database, outcome.key);
      if (entry === undefined && outcome.expiryMs <= elapsedMs) {
        this.#outcomes.delete(name);
        continue;
      }
      const text = entry ? decoder.decode(entry.value) : "{}";
      const isFinal = last && last.state !== "pending" && this.#jobs.featureLevel >= LEVEL.finalFailures;
      if (isFinal && text !== last.text && !job.isRetried) {
        this.#jobs.fail(
          "queue-outcomes",
          `changed the final outcome ${last.text} to ${text} without a retry`,
        );
      }
      const state = this.#findState(job);
      const isSame = last?.state === state && last.text === text;
      if (
        !(isSame || this.#isRight(outcome, state, text, store)) ||
        (entry!.ttlMs === 0) !== (state === "pending")
      ) {
        const found = entry ? `${text}, with a TTL of ${entry.ttlMs} ms` : "missing";
        this.#jobs.fail(
          "queue-outcomes",
          `left job ${formatId(job.id)} ${state}, but its outcome is ${found}`,
        );
      }
      outcome.last = { state, text };
      outcome.expiryMs = state === "pending"
        ? Infinity
        : Math.min(outcome.expiryMs, elapsedMs + outcome.ttlMs);
    }
  }

  /** Whether `text` is the outcome that this step had to write. */
  #isRight({ job, firstId }: Outcome, state: OutcomeState, text: string, store: Store): boolean {
    const actual = JSON.parse(text);
    const hasDetails = this.#jobs.featureLevel >= LEVEL.outcomeDetails;
    const endedAt = hasDetails && state !== "pending" ? UTC_TIME.format(store.time.timeMs) : undefined;
    const error = hasDetails && state === "failed" ? job.reportedError : undefined;
    return actual.state === state && actual.id === formatJobId(job.id) &&
      (JSON.stringify(actual.result) ?? "") === (job.result ?? "") &&
      actual.firstId === (hasDetails ? firstId : undefined) &&
      actual.queue === (hasDetails ? CHECKED_QUEUE : undefined) &&
      toDigits(actual.endedAt) === toDigits(endedAt) &&
      (error === undefined || actual.error === error);
  }

  #findState(job: Job): OutcomeState {
    if (job.result !== undefined) return "completed";
    if (job.now.state === "failed") return "failed";
    // A purge writes the outcome when it frees the job's space.
    return job.isGone && !this.#sweeps.isUnfreed(job) ? "cancelled" : "pending";
  }
}

function toDigits(time: string | undefined): string | undefined {
  return time?.replace(/\D/g, "");
}
