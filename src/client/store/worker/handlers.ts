/**
 * Runs the application's code for a worker: the handler of each job, and the callbacks.
 *
 * @module
 */
import { type ClaimUpdate, printable, type QueueMessage } from "../../../../packraft/mod.ts";
import {
  encodeErrorSummary,
  encodeJobResult,
  formatJobError,
  NonRetryableError,
  type QueueCalls,
  RequestError,
  RetryLaterError,
} from "../../../calls/mod.ts";
import { isAbortOf } from "../../abort_listeners.ts";
import type { ClientPlatform } from "../../transport/platform.ts";
import type { RpcCalls } from "../rpc_calls.ts";
import { createChildReader, UnusableOutcomeError } from "./child_outcomes.ts";
import { type ChildReader, ClaimedJob } from "./claimed_job.ts";
import type { Delivery, Settlement } from "./delivery.ts";
import type { Job, ListenOptions } from "./job.ts";

const JOB_RETURNS = "the job returns to the queue without using up an attempt";
/** The longest that an aborted job keeps its claim, since its handler may be hung. */
const MAX_RETAIN_MS = 30_000;

/** The code and the options that an application has passed to `listen()`. */
export interface Application<T> {
  readonly decode: (message: QueueMessage) => T;
  readonly handler: (message: T, job: Job<T>) => unknown;
  readonly options: ListenOptions<T>;
}

export class Handlers<T> {
  readonly #application: Application<T>;
  readonly #options: ListenOptions<T>;
  readonly #platform: ClientPlatform;
  readonly #readChildren: ChildReader;
  /** Escaped for the log. */
  readonly #queueName: string;
  readonly #fail: (error: unknown) => void;
  /** The application's asynchronous callbacks that are still running. These promises never reject. */
  readonly callbacks = new Set<Promise<unknown>>();

  /** @param fail stops the worker with the error of a callback */
  constructor(application: Application<T>, queue: QueueCalls<RpcCalls>, fail: (error: unknown) => void) {
    this.#application = application;
    this.#options = application.options;
    this.#platform = queue.calls.platform;
    this.#readChildren = createChildReader(queue);
    this.#queueName = printable(queue.keys.name);
    this.#fail = fail;
  }

  /**
   * Runs one of the application's callbacks, such as `onError`, and tracks it until it settles. A callback
   * that throws or rejects stops the worker.
   */
  runCallback(callback: () => unknown): void {
    try {
      const running = Promise.resolve(callback()).catch(this.#fail).finally(() =>
        this.callbacks.delete(running)
      );
      this.callbacks.add(running);
    } catch (error) {
      this.#fail(error);
    }
  }

  /** Runs a job, and settles its delivery when its handler and its writes have ended. */
  async run(delivery: Delivery<T>): Promise<void> {
    const job = new ClaimedJob(delivery, this.#readChildren);
    const { timeoutMs } = this.#options;
    delivery.start(job);
    if (timeoutMs !== undefined) delivery.startTimer(timeoutMs, () => this.#timeOut(delivery, timeoutMs));
    try {
      const { decode, handler } = this.#application;
      job.message = decode(delivery.record.message);
      const returned = await handler(job.message, job);
      if (returned instanceof RetryLaterError || returned instanceof NonRetryableError) throw returned;
      const hasResult = delivery.record.controls?.outcome && returned !== undefined && !delivery.isCompleted;
      const result = hasResult ? encodeJobResult(returned) : undefined;
      if (delivery.hasWrites) await delivery.finish();
      delivery.checkCommitted();
      const isSettled = delivery.settle({ action: "acknowledge", result });
      if (isSettled && !delivery.isCompleted) this.#reportLostResult(delivery, result?.error);
    } catch (error) {
      if (delivery.hasWrites) await delivery.finish();
      if (delivery.isCompleted) {
        delivery.settle();
        this.report(delivery, error);
      } else if (error instanceof RetryLaterError) {
        delivery.settle({ action: "postpone", delayMs: error.delayMs });
      } else if (delivery.settle(this.#describeFailure(delivery, error))) {
        delivery.error = error;
        this.report(delivery, error);
      }
    } finally {
      delivery.settleRetained();
      this.#reportLostResult(delivery, delivery.resultError);
    }
  }

  /** Tells the application why the result of its completed job was left out, if it was. */
  #reportLostResult({ job }: Delivery<T>, reason: string | undefined): void {
    if (!reason || job === undefined) return;
    const { onError } = this.#options;
    const error = new RequestError(
      `the handler has succeeded, but its result is lost: ${reason}`,
      "resultLost",
    );
    const context = `(queue ${this.#queueName}, job ${job.id})`;
    this.runCallback(() =>
      onError ? onError(error, job) : this.#platform.warn?.(`drafty: ${error.message} ${context}`)
    );
  }

  #timeOut(delivery: Delivery<T>, timeoutMs: number): void {
    if (delivery.phase === "finishing") return;
    delivery.afterCompletions(() => {
      if (delivery.isCompleted) return;
      const consequence = this.#options.signal?.aborted ? JOB_RETURNS : "the attempt has failed";
      const error = createTimeoutError("timeoutMs", timeoutMs, consequence);
      delivery.error = error;
      this.#abort(delivery, error, this.#describeFailure(delivery, error));
    });
  }

  /**
   * Aborts a held delivery, and settles it. A grouped job retains its claim until its handler has
   * ended. Otherwise its retry and the group's next jobs would start beside that handler, whose late writes
   * could overwrite theirs. Any job retains its claim for the writes that need it.
   */
  #abort(delivery: Delivery<T>, reason: Error, settlement: Settlement): void {
    const { job } = delivery;
    if (!delivery.isHeld) return;
    if (job?.group === undefined && !delivery.hasWrites) delivery.settle(settlement);
    else {
      delivery.retain(settlement);
      if (job?.group === undefined) void delivery.writesSettled().then(() => delivery.settleRetained());
      delivery.startTimer(MAX_RETAIN_MS, () => {
        delivery.settleRetained();
        if (job?.group === undefined) return;
        this.#platform.warn?.(
          `drafty: a handler is still running ${MAX_RETAIN_MS} ms after its abort, so its group goes on ` +
            `beside it; make it stop on job.signal (queue ${this.#queueName}, job ${job.id})`,
        );
      });
    }
    delivery.abort(reason);
    this.report(delivery, reason);
  }

  /**
   * Decides what happens to a job whose handler has thrown `error`. During a shutdown through the `signal`
   * option, only a `NonRetryableError` counts as a failure, because other errors, such as axios's own abort
   * error or a database driver's "pool is closed", cannot be told from real failures. Only a job that the
   * shutdown has clearly interrupted returns to the front of the queue: a job that stops its own worker would
   * otherwise be the first job of every new worker.
   */
  #chooseAction(error: unknown): ClaimUpdate["action"] {
    const { signal } = this.#options;
    if (error instanceof NonRetryableError || error instanceof UnusableOutcomeError) return "failPermanently";
    if (!signal?.aborted) return "fail";
    return isAbortOf(signal, error) ? "releaseToFront" : "release";
  }

  /** The settlement of a failed attempt, with its error for operators and for the job's outcome. */
  #describeFailure({ record }: Delivery<T>, error: unknown): Settlement {
    const result = record.controls?.outcome && encodeErrorSummary(error);
    return { action: this.#chooseAction(error), error: formatJobError(error), result };
  }

  /** Aborts a job that a shutdown has given up on, and returns it to the front of the queue. */
  handBack(delivery: Delivery<T>, shutdownTimeoutMs: number): void {
    if (delivery.phase === "finishing") return;
    const error = createTimeoutError("shutdownTimeoutMs", shutdownTimeoutMs, JOB_RETURNS);
    delivery.afterCompletions(() => {
      if (delivery.isCompleted) delivery.settle();
      else this.#abort(delivery, error, { action: "releaseToFront" });
    });
  }

  reportFailed({ job, error }: Delivery<T>): void {
    const { onFailed } = this.#options;
    if (onFailed !== undefined && job !== undefined) this.runCallback(() => onFailed(error, job));
  }

  /** Passes an error to `onError` or the log, unless the delivery's handler has not started. */
  report(delivery: Delivery<T>, error: unknown): void {
    const { job } = delivery;
    const { onError } = this.#options;
    if (job === undefined) return;
    this.runCallback(() => onError ? onError(error, job) : this.#logError(error, delivery, job));
  }

  #logError(error: unknown, delivery: Delivery<T>, job: Job<T>): void {
    const { isCompleted } = delivery;
    const action = isCompleted ? "acknowledge" : this.#chooseAction(error);
    const isLast = delivery.isFinalFailure(action);
    const remark = isLast ? ", the last" : action === "release" ? ", not counted during a shutdown" : "";
    const attempt = `attempt ${job.attempt}${isCompleted ? ", after it had completed the job" : remark}`;
    const context = `(queue ${this.#queueName}, job ${job.id}, ${attempt})`;
    // Print no stack for a job that was interrupted, for example by a shutdown.
    const platform = this.#platform;
    if (job.signal.aborted) platform.warn?.(`drafty: ${job.signal.reason.message} ${context}`);
    else if (action === "releaseToFront") {
      platform.warn?.(`drafty: the shutdown has interrupted the handler, so ${JOB_RETURNS} ${context}`);
    } else console.error("Exception in queue handler", context, error);
  }
}

function createTimeoutError(option: string, ms: number, consequence: string): DOMException {
  return new DOMException(
    `the handler did not finish within ${option} (${ms} ms), so ${consequence}`,
    "TimeoutError",
  );
}
