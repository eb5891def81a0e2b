/**
 * The worker behind `Queue.listen` and `Kv.listenQueue`. It claims jobs, starts their handlers and reports
 * the settlements. When nothing can be claimed, it waits for the store to wake it. `claims.ts` renews the
 * claims meanwhile.
 *
 * @module
 */
import {
  ClaimLostError,
  CompactedError,
  formatCause,
  formatJobId,
  isTransient,
  type QueueCalls,
} from "../../../calls/mod.ts";
import { onAbort } from "../../abort_listeners.ts";
import { MAX_TIMEOUT_MS } from "../../options.ts";
import { pause } from "../pause.ts";
import type { RetryReporter } from "../retry_reporter.ts";
import type { RpcCalls } from "../rpc_calls.ts";
import { TIME_SLICE_MS } from "../time_slice.ts";
import { ResumableWatch } from "../watch.ts";
import { BatchSize, TICK_MS } from "./batch_size.ts";
import { Claims, RENEWALS_PER_TTL } from "./claims.ts";
import type { Delivery } from "./delivery.ts";
import { type Application, Handlers } from "./handlers.ts";
import { Isolation } from "./isolation.ts";
import type { ListenOptions } from "./job.ts";

const DEFAULT_CONCURRENCY = 5;
const DEFAULT_CLAIM_TTL_MS = 10_000;
/**
 * How long unfinished jobs get by default, after a worker is told to stop. Docker kills a container 10 s
 * after SIGTERM, so together with `WIND_DOWN_MS`, this leaves the process a second to exit.
 */
const DEFAULT_SHUTDOWN_TIMEOUT_MS = 7_000;
/**
 * How long the last commands and callbacks may take after the shutdown timeout. That is enough for a
 * failover.
 */
const WIND_DOWN_MS = 2_000;
/** The part of `WIND_DOWN_MS` for which aborted handlers keep their groups. The rest is for the release. */
const WIND_DOWN_RETAIN_MS = 1_000;
/**
 * The longest that a stopping worker without jobs waits for the cluster to confirm its last command.
 * Otherwise it would spend its whole shutdown timeout, which may be minutes, on an outage.
 */
const MAX_LAST_COMMAND_MS = 5_000;
/**
 * How long the store keeps a worker on its list of idle workers to wake, and so how long a crashed one stays
 * listed. A live worker renews its listing after half this time.
 */
const IDLE_MS = 86_400_000;
const RETRY_PAUSE_MS = 100;
/** Check the queue after this many failed watch attempts, in case the nodes are at their watch limit. */
const MAX_WATCH_ATTEMPTS = 6;

export class QueueWorker<T> {
  readonly #queue: QueueCalls<RpcCalls>;
  readonly #calls: RpcCalls;
  readonly #options: ListenOptions<T>;
  readonly #ttlMs: number;
  readonly #id: number;
  readonly #reporter: RetryReporter;
  readonly #claims: Claims<T>;
  readonly #handlers: Handlers<T>;
  readonly #batchSize: BatchSize;
  readonly #isolation: Isolation;
  /** The version of the last command if it may have listed this worker as idle, otherwise 0. */
  #idleVersion = 0;
  #relistAtMs = Infinity;
  /**
   * The latest store version at which the queue may have had ready jobs. The queue is assumed to have
   * some unless `#emptyVersion` is greater.
   */
  #readyVersion = 0;
  #emptyVersion = 0;
  #failure: { readonly error: unknown } | undefined;
  readonly #stopping = new AbortController();
  readonly #finished = new AbortController();
  #shutdownDeadlineMs: number | undefined;
  #wake = () => {};

  constructor(
    queue: QueueCalls<RpcCalls>,
    decode: Application<T>["decode"],
    handler: Application<T>["handler"],
    options: ListenOptions<T> = {},
  ) {
    const { platform } = queue.calls;
    this.#queue = queue;
    this.#calls = queue.calls;
    this.#options = options;
    const { onStatus } = options;
    this.#reporter = queue.calls.createReporter("listen", queue.keys.name, {
      onStatus: onStatus && ((status) => this.#handlers.runCallback(() => onStatus(status))),
    });
    this.#ttlMs = options.claimTtlMs ?? DEFAULT_CLAIM_TTL_MS;
    this.#id = Math.ceil(platform.random() * Number.MAX_SAFE_INTEGER);
    this.#batchSize = new BatchSize(platform, this.#ttlMs);
    this.#isolation = new Isolation(platform);
    this.#claims = new Claims({
      queue,
      ttlMs: this.#ttlMs,
      reporter: this.#reporter,
      batchSize: this.#batchSize,
      finished: this.#finished.signal,
      onSettled: () => this.#wake(),
      onResult: ({ hasReady, hasSuspects, version }) => {
        if (hasReady) this.#readyVersion = Math.max(this.#readyVersion, version);
        this.#isolation.hasSuspects = hasSuspects;
        this.#wake();
      },
      onRenewalError: this.#recover,
      onLost: (delivery, error) => this.#handlers.report(delivery, error),
      onFailed: (delivery) => this.#handlers.reportFailed(delivery),
    });
    this.#handlers = new Handlers(
      { decode, handler, options },
      queue,
      this.#fail,
    );
  }

  /**
   * Claims and handles jobs, retrying through outages, until the worker is stopped or the client is closed.
   */
  async run(): Promise<void> {
    const { closed } = this.#calls;
    if (this.#options.signal?.aborted) return;
    const { signal } = this.#finished;
    const removers = [
      onAbort(closed, () => this.#finish(closed.reason)),
      onAbort(this.#options.signal, () => this.#stopping.abort()),
      onAbort(this.#stopping.signal, () => void this.#limitShutdown()),
    ];
    const watching = this.#watch(signal).catch(this.#fail);
    while (!signal.aborted) await this.#step().catch(this.#recover);
    this.#isolation.setOwnership(false);
    for (const remove of removers) remove();
    await watching;
    this.#reporter.stop();
    await this.#waitForCallbacks();
    if (this.#failure !== undefined && !closed.aborted) throw this.#failure.error;
  }

  /** Waits a moment after a transient error of a request, and ends the worker after any other. */
  readonly #recover = async (error: unknown): Promise<void> => {
    const { signal } = this.#finished;
    if (signal.aborted || isTransient(error)) {
      return await pause(this.#calls.platform, RETRY_PAUSE_MS, signal);
    }
    this.#failure ??= { error };
    this.#finish(error);
  };

  /**
   * Waits for the application's callbacks that are still running, until the wind-down time is up or the
   * client is closed. An application typically exits when `listen()` resolves, which would cut off an error
   * report that a callback is still sending.
   */
  async #waitForCallbacks(): Promise<void> {
    const { closed, platform } = this.#calls;
    if (this.#handlers.callbacks.size === 0) return;
    const done = new AbortController();
    const removeListener = onAbort(closed, () => done.abort());
    void Promise.all(this.#handlers.callbacks).then(() => done.abort());
    await pause(platform, this.#remainingWindDownMs(), done.signal);
    removeListener();
    if (done.signal.aborted) return;
    platform.warn?.(
      `drafty: ${this.#reporter.label} has stopped before its callbacks finished; if they need longer, raise shutdownTimeoutMs`,
    );
  }

  /**
   * Returns how much longer a stopping worker may wait for its last commands and callbacks. They share one
   * deadline, `WIND_DOWN_MS` after the shutdown timeout, because in an outage separate waits would add up.
   */
  #remainingWindDownMs(): number {
    const nowMs = this.#calls.platform.now();
    const deadlineMs = (this.#shutdownDeadlineMs ?? nowMs) + WIND_DOWN_MS;
    return Math.min(Math.max(0, deadlineMs - nowMs), MAX_TIMEOUT_MS);
  }

  readonly #fail = (error: unknown): void => {
    this.#failure ??= { error };
    this.#stopping.abort();
  };

  /** Ends the worker and aborts its jobs. `cause` is the error that has ended it, if any. */
  #finish(cause?: unknown): void {
    this.#finished.abort();
    for (const delivery of this.#claims.held) {
      delivery.settle();
      delivery.abort(createAbandonedError(delivery, cause));
    }
    this.#settleAllRetained(); // cancels their timers
    this.#wake();
  }

  #settleAllRetained(): void {
    for (const delivery of this.#claims.list("retained")) delivery.settleRetained();
  }

  /**
   * Enforces the time limits of a shutdown, so that neither a hung handler nor an outage can block it. After
   * the shutdown timeout, aborts the unfinished jobs and returns them to the queue, and after a further short
   * wait, ends the worker. Claims that are still unsettled are left to expire.
   */
  async #limitShutdown(): Promise<void> {
    const { platform } = this.#calls;
    const { signal } = this.#finished;
    const { shutdownTimeoutMs = DEFAULT_SHUTDOWN_TIMEOUT_MS } = this.#options;
    this.#shutdownDeadlineMs = platform.now() + shutdownTimeoutMs;
    this.#wake();
    // Give unsettled jobs the shutdown timeout. That includes a job whose handler has finished but whose
    // settlement the cluster has not confirmed, because it would otherwise run again.
    if (this.#claims.unsettled.length > 0) await pause(platform, shutdownTimeoutMs, signal);
    for (const delivery of this.#claims.held) this.#handlers.handBack(delivery, shutdownTimeoutMs);
    if (this.#claims.list("retained").length > 0) await pause(platform, WIND_DOWN_RETAIN_MS, signal);
    this.#settleAllRetained();
    await pause(platform, Math.min(this.#remainingWindDownMs(), MAX_LAST_COMMAND_MS), signal);
    this.#finish();
  }

  async #step(): Promise<void> {
    const { platform } = this.#calls;
    const claims = this.#claims;
    const stopping = this.#stopping.signal;
    for (const delivery of await claims.receive()) {
      // During a shutdown, return the job to the queue, since it would not get the whole shutdown
      // timeout. A claim that was requested before the shutdown can arrive seconds later, after an outage.
      if (stopping.aborted || (delivery.isSuspect && !this.#isolation.admit(delivery, claims.held))) {
        delivery.settle({ action: "releaseToFront" });
      }
    }
    // Start no handlers while a renewal is due: the claims may have expired, and another worker may have the
    // jobs by now.
    if (!claims.isRenewalDue) await this.#startHandlers();
    while (claims.inFlight !== undefined) await claims.inFlight;
    if (this.#finished.signal.aborted) return;
    const wanted = this.#planClaim();
    this.#isolation.setOwnership(
      wanted.acceptsSuspect || claims.unsettled.some(({ isSuspect }) => isSuspect),
    );
    const relistInMs = this.#relistAtMs - platform.now();
    const hasWork = wanted.acceptsSuspect || (wanted.limit > 0 && this.#readyVersion >= this.#emptyVersion);
    const isNoLongerIdle = stopping.aborted && this.#idleVersion > 0;
    const hasUnstarted = claims.list("unstarted").length > 0;
    const needsRenewal = hasUnstarted && claims.isRenewalDue;
    if (hasWork || isNoLongerIdle || claims.hasUpdates || needsRenewal || relistInMs <= 0) {
      await this.#consume(wanted);
      // If the renewal took so long that the next one is already due, start the handlers anyway. With slow
      // commands, a renewal would always be due at the check above, and no handler would ever start.
      if (needsRenewal && claims.isRenewalDue) await this.#startHandlers();
    } else if (stopping.aborted && claims.isEmpty) this.#finish();
    else if (!hasUnstarted) {
      const waitMs = Math.min(relistInMs, this.#isolation.needsPolling ? TICK_MS : Infinity);
      const cancel = waitMs === Infinity ? undefined : platform.after(waitMs, () => this.#wake());
      await new Promise<void>((resolve) => this.#wake = resolve);
      cancel?.();
    }
  }

  /** Decides how many jobs the next command may claim, and whether it may claim a suspect. */
  #planClaim(): { limit: number; acceptsSuspect: boolean } {
    const { concurrency = DEFAULT_CONCURRENCY } = this.#options;
    const { held, isBacklogged } = this.#claims;
    const batchSize = this.#batchSize.next();
    const next = this.#isolation.plan(held, this.#claims.list("retained"));
    // Claiming nothing during a backlog keeps the retained claims to as many as can be renewed in time.
    const isBusy = held.some(({ phase }) => phase === "unstarted") || isBacklogged;
    const canStart = !this.#stopping.signal.aborted && !isBusy && next !== "nothing";
    const limit = canStart ? Math.min(concurrency - held.length, batchSize) : 0;
    return { limit, acceptsSuspect: next === "suspect" && limit > 0 };
  }

  async #consume(wanted: { limit: number; acceptsSuspect: boolean }): Promise<void> {
    const sentMs = this.#calls.platform.now();
    const idle = { consumer: this.#id, idleMs: IDLE_MS, idleVersion: this.#idleVersion };
    const { count, hasReady, version } = await this.#claims.send({ ...wanted, ...idle });
    this.#idleVersion = count < wanted.limit ? version : 0;
    this.#relistAtMs = sentMs + IDLE_MS / 2;
    if (!hasReady) this.#emptyVersion = version;
  }

  /**
   * Starts the handlers of claimed jobs until all have started or one time slice is used up. Adjusts the
   * size of the next batch to how quickly they started.
   */
  async #startHandlers(): Promise<void> {
    const { platform, timeSlice } = this.#calls;
    const endMs = platform.now() + Math.min(TIME_SLICE_MS, this.#ttlMs / RENEWALS_PER_TTL);
    let count = 0;
    for (const delivery of this.#claims.list("unstarted")) {
      if (delivery.phase !== "unstarted") continue;
      void this.#handlers.run(delivery);
      count++;
      await undefined; // lets a handler that is already done record its settlement
      if (platform.now() < endMs) continue;
      this.#batchSize.onStarted(count, true);
      return await timeSlice.pause();
    }
    if (count > 0) this.#batchSize.onStarted(count, false);
  }

  async #watch(signal: AbortSignal): Promise<void> {
    const onReady = (version: number) => {
      this.#readyVersion = Math.max(this.#readyVersion, version);
      this.#wake();
    };
    while (!signal.aborted) {
      try {
        this.#reporter.waiting();
        const afterVersion = await this.#calls.version({ signal });
        onReady(afterVersion); // check the queue: jobs may have arrived while there was no watch
        const watch = this.#queue.createWatch(this.#id, afterVersion);
        const events = new ResumableWatch(this.#calls, watch, signal, this.#reporter).iterate(
          MAX_WATCH_ATTEMPTS,
        );
        for await (const { version, changes } of events) {
          if (changes.some(({ kind }) => kind === "set")) onReady(version);
        }
      } catch (error) {
        if (signal.aborted) return;
        if (isTransient(error)) this.#reporter.failed(error);
        else if (!(error instanceof CompactedError)) throw error;
        await pause(this.#calls.platform, RETRY_PAUSE_MS, signal);
      }
    }
  }
}

/**
 * The abort reason for a job whose worker has ended because of `cause`. `cause` itself would not do. A write
 * that was given `job.signal` rejects with the reason even if it was applied, and an error such as
 * `ClientClosedError` says that the write had no effect.
 */
function createAbandonedError<T>({ record }: Delivery<T>, cause: unknown): ClaimLostError {
  const id = formatJobId(record.id);
  const error = new ClaimLostError(`gave up the claim on job ${id}: ${formatCause(cause)}`);
  error.cause = cause;
  return error;
}
