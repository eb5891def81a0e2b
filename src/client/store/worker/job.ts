/**
 * A job as its handler sees it, and the options of a worker.
 *
 * @module
 */
import type { CallOptions, HasResult, Key } from "../../../calls/mod.ts";
import type { OutcomeValue } from "../outcomes.ts";
import type { StatusOptions } from "../retry_reporter.ts";

/**
 * One delivery of a job, as passed to the handler, to `onError` and to `onFailed`. The handler can pass
 * it to `atomic().complete()`, and as the `fence` of any write.
 */
export interface Job<T = unknown, Result = unknown> extends HasResult<Result> {
  /**
   * The id that `enqueue()` returned. It is the same in every attempt, so it can serve as an idempotency key.
   */
  readonly id: string;
  /** The message. Undefined in a callback if it could not be deserialized. */
  readonly message: T;
  /** The `tenant` that it was enqueued with. */
  readonly tenant: string | undefined;
  /** The `group` that it was enqueued with. */
  readonly group: string | undefined;
  /** The `priority` that it was enqueued with. */
  readonly priority: number;
  /**
   * The key of its `outcome`, if it has one. A transaction that completes the job can give this key to the
   * job that it enqueues, and those who wait for this job then wait for that one.
   */
  readonly outcomeKey?: Key | undefined;
  /**
   * When it was enqueued, by the cluster's clock. Retries, updates and debouncing keep it. Undefined if that
   * was before the upgrade to 0.6.0.
   */
  readonly enqueuedAt?: Date | undefined;
  /** The number of this delivery attempt, starting at 1. Failures and expired claims raise it. */
  readonly attempt: number;
  /** Whether the job has no retries left. To act on a job that has failed for good, use `onFailed`. */
  readonly isLastAttempt: boolean;
  /**
   * Aborted when the handler's success no longer counts. After a timeout, the reason is a `DOMException`
   * named "TimeoutError". It is a `ClaimLostError` after a lost claim, when the client is closed, and when
   * the cluster rejects the worker's requests for good. A worker that is cut off learns of a lost claim only
   * when it reconnects. Once a transaction has completed the job, it is never aborted.
   */
  readonly signal: AbortSignal;
  /**
   * Returns the outcomes of this job's children, such as the keys in its `after`. It is like
   * `client.getOutcomes()`, but also checks that each outcome can be used. No retry can help if one cannot,
   * so either error below fails the job for good, unless the handler catches it.
   *
   * Use `client.getOutcomes()` if a later job may rightly take a key: an approval's, for example, or a new
   * child of a parent that was debounced or updated, and so has kept its old id.
   *
   * @throws {RejectedError} with the reason "keyTaken" if a job that was enqueued after this one has taken a
   * key without a hand-over, or "resultLost" if a child has a `resultError`
   *
   * @example
   * ```ts ignore
   * await client.queue<string[]>("totals").listen(async (keys, job) => {
   *   const parts = await job.getOutcomes<number>(keys);
   *   return parts.filter(({ state }) => state === "completed").length;
   * }, { signal: AbortSignal.timeout(50) });
   * ```
   */
  getOutcomes<Child = unknown>(keys: readonly Key[], options?: CallOptions): Promise<OutcomeValue<Child>[]>;
}

/** Options for `queue.listen()`. */
export interface ListenOptions<T = unknown> extends StatusOptions {
  /** How many handlers may run concurrently, from 1 to 1,000. Default: 5. */
  readonly concurrency?: number | undefined;
  /** How long a claim outlives a crashed worker. At least 100. Default: 10,000. */
  readonly claimTtlMs?: number | undefined;
  /**
   * Aborts a job's signal and fails the attempt if its handler takes longer. A job with a `group` stays
   * claimed until its handler has ended, for at most 30 s more, outside `concurrency`. Default: no limit.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * Abort this signal to stop claiming jobs. `listen()` then resolves when the running handlers and the
   * callbacks have finished. After the abort, a handler's error returns its job to the queue without using an
   * attempt, unless the error is a `NonRetryableError`.
   */
  readonly signal?: AbortSignal | undefined;
  /**
   * How long after `signal` to abort unfinished jobs and return them to the front of the queue. The worker
   * then waits up to 2 s more for your callbacks, and for the cluster to confirm. An aborted handler keeps
   * its group for the first of those seconds. Default: 7,000.
   */
  readonly shutdownTimeoutMs?: number | undefined;
  /**
   * Receives the handler's errors other than `RetryLaterError`, a `DOMException` named "TimeoutError" if a
   * job exceeds `timeoutMs` or is still running `shutdownTimeoutMs` after `signal`, `ClaimLostError`, and
   * the reason why a completed job's result was left out. By default they are logged. If this callback
   * throws, `listen()` rejects.
   */
  readonly onError?: ((error: unknown, job: Job<T>) => void) | undefined;
  /**
   * Called after `onError`, once the cluster has confirmed that this attempt failed the job for good. If it
   * throws, `listen()` rejects. A crash skips it, so for whatever must not be missed, enqueue a second job
   * that has this one in its `after`. It is not called for a debounced job that has a successor, which is
   * deleted instead.
   */
  readonly onFailed?: ((error: unknown, job: Job<T>) => void) | undefined;
}
