/**
 * The consumer behind `Queue.listen` and `Kv.listenQueue`. It has one command in flight at a time, which
 * settles finished messages, extends the other claims and claims more. When the queue is empty it waits for
 * the store to wake it.
 *
 * @module
 */
import { type ClaimUpdate, MAX_LAPSES, type QueueMessage } from "../../../packraft/mod.ts";
import { isAbortOf, onAbort } from "../abort_listeners.ts";
import {
  ClaimLostError,
  CompactedError,
  formatCause,
  formatJobError,
  formatMessageId,
  isTransient,
  type MessageRecord,
  NonRetryableError,
  type QueueCalls,
  type QueueCommandResult,
  RetryLaterError,
} from "../../calls/mod.ts";
import { MAX_TIMEOUT_MS } from "../options.ts";
import type { ClientPlatform } from "../transport/platform.ts";
import type { RpcCalls } from "./rpc_calls.ts";
import { pause } from "./pause.ts";
import { TIME_SLICE_MS } from "./time_slice.ts";
import { ResumableWatch } from "./watch.ts";
import { type RetryReporter, type StatusOptions } from "./retry_reporter.ts";

/** One delivery of a message, as passed to the handler, to `onError` and to `onFailed`. */
export interface Job<T = unknown> {
  /**
   * The id that `enqueue()` returned. It is the same in every attempt, so it can serve as an idempotency key.
   */
  readonly id: string;
  /** The message. Undefined in a callback if it could not be deserialized. */
  readonly message: T;
  /** The number of this delivery attempt, starting at 1. Failures and expired claims raise it. */
  readonly attempt: number;
  /** Whether the job has no retries left. To act on a job that has failed for good, use `onFailed`. */
  readonly isLastAttempt: boolean;
  /**
   * Aborted when the handler's outcome no longer counts. After a timeout, the reason is a `DOMException`
   * named "TimeoutError". It is a `ClaimLostError` after a lost claim, when the client is closed, and when
   * the cluster rejects the worker's requests for good. A worker that is cut off learns of a lost claim only
   * when it reconnects.
   */
  readonly signal: AbortSignal;
}

/** Options for `queue.listen()`. */
export interface ListenOptions<T = unknown> extends StatusOptions {
  /** How many handlers may run concurrently, from 1 to 100. Default: 5. */
  readonly concurrency?: number | undefined;
  /** How long a claim outlives a crashed consumer. At least 100. Default: 10,000. */
  readonly claimTtlMs?: number | undefined;
  /** Aborts a job's signal and fails the attempt if its handler takes longer. Default: no limit. */
  readonly timeoutMs?: number | undefined;
  /**
   * Abort this signal to stop claiming messages. `listen()` then resolves when the running handlers and the
   * callbacks have finished. After the abort, a handler's error returns its job to the queue without using an
   * attempt, unless the error is a `NonRetryableError`.
   */
  readonly signal?: AbortSignal | undefined;
  /**
   * How long after `signal` to abort unfinished jobs and return them to the front of the queue. The worker
   * then waits up to 2 s more for your callbacks, and for the cluster to confirm. Default: 7,000.
   */
  readonly shutdownTimeoutMs?: number | undefined;
  /**
   * Receives the handler's errors other than `RetryLaterError`, a `DOMException` named "TimeoutError" if a
   * job exceeds `timeoutMs` or is still running `shutdownTimeoutMs` after `signal`, and `ClaimLostError`. By
   * default they are logged. If this callback throws, `listen()` rejects.
   */
  readonly onError?: ((error: unknown, job: Job<T>) => void) | undefined;
  /**
   * Called after `onError`, once the cluster has confirmed that this attempt failed the job for good. If it
   * throws, `listen()` rejects. A crash skips it, so use `keysIfUndelivered` for whatever must not be missed.
   */
  readonly onFailed?: ((error: unknown, job: Job<T>) => void) | undefined;
}

const DEFAULT_CONCURRENCY = 5;
const DEFAULT_CLAIM_TTL_MS = 10_000;
/**
 * How long unfinished jobs get by default, after a consumer is told to stop. Docker kills a container 10 s
 * after SIGTERM, so together with `WIND_DOWN_MS`, this leaves the process a second to exit.
 */
const DEFAULT_SHUTDOWN_TIMEOUT_MS = 7_000;
/**
 * How long the last commands and callbacks may take after the shutdown timeout. That is enough for a
 * failover.
 */
const WIND_DOWN_MS = 2_000;
/**
 * The longest that a stopping consumer without jobs waits for the cluster to confirm its last command.
 * Otherwise it would spend its whole shutdown timeout, which may be minutes, on an outage.
 */
const MAX_LAST_COMMAND_MS = 5_000;
/**
 * The timeout of a consumer's command to claim, renew and settle messages. It is long because a command that
 * has timed out might still claim messages, and those claims would expire unhandled. Until the timeout, the
 * same command is retried instead, and the cluster deduplicates the retries.
 */
const COMMAND_TIMEOUT_MS = 600_000;
const RENEWALS_PER_TTL = 3;
/**
 * While the consumer holds claims, a timer runs at least this often to detect a blocked event loop. A gap of
 * more than `LAG_MS` between two ticks shows that the handlers saturate the event loop.
 */
const TICK_MS = 100;
const LAG_MS = 300;
/**
 * A download of claimed messages is slow if it takes more than this fraction of the claim TTL. No claim is
 * renewed during a download, and after a fast one the batch doubles. The doubled batch then takes at most
 * half the TTL to download, which is safe even if a renewal was almost due when it started.
 */
const SLOW_DOWNLOAD_TTL_FRACTION = 0.25;
/**
 * A download that takes up to this long is never slow. With a short TTL, the round trips to a distant cluster
 * would otherwise count as slow, although a smaller batch does not shorten them.
 */
const MIN_SLOW_DOWNLOAD_MS = 1_000;
/**
 * After this long without starting a handler, the consumer goes back to claiming few messages at a time,
 * because the next jobs may be slower than the earlier ones.
 */
const BATCH_RESET_MS = 1_000;
/**
 * A suspect, a message that may be crashing its workers, runs apart from the consumer's other jobs. After a
 * job has been held for this long, it no longer delays other jobs for the sake of that isolation, since its
 * handler may be hung.
 */
const ISOLATION_MS = 30_000;
/**
 * Replaces `ISOLATION_MS`, the longest time that a job is kept apart from others, for a message that one more
 * expired claim would fail for good. It is longer because a crash caused by another message would then fail
 * this message.
 */
const LAST_ISOLATION_MS = 600_000;
/**
 * How long the store keeps a consumer on its list of idle consumers to wake, and so how long a crashed one
 * stays listed. A live consumer renews its listing after half this time.
 */
const IDLE_MS = 86_400_000;
const RETRY_PAUSE_MS = 100;
/** Check the queue after this many failed watch attempts, in case the nodes are at their watch limit. */
const MAX_WATCH_ATTEMPTS = 6;
const JOB_RETURNS = "the job returns to the queue without using up an attempt";

/**
 * The one consumer in each process, if any, that is claiming, running or settling a suspect. A suspect is a
 * message whose claims have repeatedly lapsed (expired), so it may be crashing its workers. There is only one
 * such consumer because a crash affects all queues.
 */
const suspectOwners = new WeakMap<ClientPlatform, object>();

interface Claim<T> {
  record: MessageRecord;
  version: number;
  readonly isSuspect: boolean;
  readonly receivedMs: number;
  /** Set when the handler starts. */
  job?: Job<T>;
  /**
   * Aborts the job's `signal`. It is created on demand, because creating it costs more than the rest of a
   * delivery.
   */
  controller?: AbortController;
  cancelTimeout?: () => void;
  /**
   * Set when the claim was lost while the event loop was blocked. The handler may run until the next renewal.
   */
  isOverdue?: boolean;
  /** Why the attempt failed. */
  error?: unknown;
}

class ClaimedJob<T> implements Job<T> {
  readonly id: string;
  message = undefined as T;
  readonly attempt: number;
  readonly isLastAttempt: boolean;
  readonly #claim: Claim<T>;

  constructor(claim: Claim<T>) {
    const { id, deliveries } = claim.record;
    this.id = formatMessageId(id);
    this.attempt = deliveries.attempts + 1;
    this.isLastAttempt = hasNoRetries(claim.record);
    this.#claim = claim;
  }

  get signal(): AbortSignal {
    return (this.#claim.controller ??= new AbortController()).signal;
  }
}

interface Update<T> extends ClaimUpdate {
  claim: number;
  readonly source?: Claim<T>;
}

type UpdateDetails = Partial<Pick<ClaimUpdate, "error" | "delayMs">>;

export class QueueConsumer<T> {
  readonly #queue: QueueCalls<RpcCalls>;
  readonly #calls: RpcCalls;
  readonly #decode: (message: QueueMessage) => T;
  readonly #handler: (message: T, job: Job<T>) => unknown;
  readonly #options: ListenOptions<T>;
  readonly #ttlMs: number;
  readonly #id: number;
  readonly #reporter: RetryReporter;
  /** The version of the last command if it may have listed this consumer as idle, otherwise 0. */
  #idleVersion = 0;
  #relistAtMs = Infinity;
  /** The claims whose handler is running or about to start. */
  readonly #held = new Set<Claim<T>>();
  /**
   * The claim updates for the next command: the job outcomes that the cluster has yet to confirm, and the
   * renewals that the last command deferred.
   */
  readonly #outcomes: Update<T>[] = [];
  /** The result of the last command, if the messages that it claimed have not been added to `#held` yet. */
  #unread: QueueCommandResult | undefined;
  /**
   * The latest store version at which the queue may have had ready messages. The queue is assumed to have
   * some unless `#emptyVersion` is greater.
   */
  #readyVersion = 0;
  #emptyVersion = 0;
  #hasSuspects = false;
  /**
   * The maximum number of messages to claim with one command. It doubles while they arrive and their handlers
   * start promptly.
   */
  #batchSize = DEFAULT_CONCURRENCY;
  /**
   * Whether the last batch was slow to download, in which case the next is a single message. On a slow link,
   * the claims of a large batch would expire before any of its handlers could start. A read that failed
   * counts as slow too, and the next read is then allowed to finish (`#readClaimed`).
   */
  #wasDownloadSlow = false;
  #lastStartMs = 0;
  #renewAtMs = 0;
  /**
   * When the timer that detects a blocked event loop last ticked. Undefined while that timer is not running.
   */
  #tickMs: number | undefined;
  #stalledMs = -Infinity;
  /**
   * Whether the event loop has lagged lately, in which case the consumer claims fewer messages next time.
   * Handlers that block after an `await` seem to start promptly, so only this lag reveals them.
   */
  #hasLagged = false;
  #failure: { readonly error: unknown } | undefined;
  readonly #stopping = new AbortController();
  readonly #finished = new AbortController();
  #shutdownDeadlineMs: number | undefined;
  /** The application's asynchronous callbacks that are still running. These promises never reject. */
  readonly #callbacks = new Set<Promise<unknown>>();
  #wake = () => {};

  constructor(
    queue: QueueCalls<RpcCalls>,
    decode: (message: QueueMessage) => T,
    handler: (message: T, job: Job<T>) => unknown,
    options: ListenOptions<T> = {},
  ) {
    this.#queue = queue;
    this.#calls = queue.calls;
    this.#decode = decode;
    this.#handler = handler;
    this.#options = options;
    const { onStatus } = options;
    this.#reporter = queue.calls.createReporter("listen", queue.keys.name, {
      onStatus: onStatus && ((status) => this.#runCallback(() => onStatus(status))),
    });
    this.#ttlMs = options.claimTtlMs ?? DEFAULT_CLAIM_TTL_MS;
    this.#id = Math.ceil(this.#calls.platform.random() * Number.MAX_SAFE_INTEGER);
  }

  /**
   * Claims and handles messages, retrying through outages, until the consumer is stopped or the client is
   * closed.
   */
  async run(): Promise<void> {
    const { closed, platform } = this.#calls;
    if (this.#options.signal?.aborted) return;
    const { signal } = this.#finished;
    const removers = [
      onAbort(closed, () => this.#finish(closed.reason)),
      onAbort(this.#options.signal, () => this.#stopping.abort()),
      onAbort(this.#stopping.signal, () => void this.#limitShutdown()),
    ];
    const watching = this.#watch(signal).catch(this.#fail);
    while (!signal.aborted) {
      try {
        await this.#step();
      } catch (error) {
        if (signal.aborted || isTransient(error)) await pause(platform, RETRY_PAUSE_MS, signal);
        else {
          this.#failure ??= { error };
          this.#finish(error);
        }
      }
    }
    this.#setSuspectOwnership(false);
    for (const remove of removers) remove();
    await watching;
    this.#reporter.stop();
    await this.#waitForCallbacks();
    if (this.#failure !== undefined && !closed.aborted) throw this.#failure.error;
  }

  /**
   * Runs one of the application's callbacks, such as `onError`, and tracks it until it settles. A callback
   * that throws or rejects stops the consumer.
   */
  #runCallback(callback: () => unknown): void {
    try {
      const running = Promise.resolve(callback()).catch(this.#fail).finally(() =>
        this.#callbacks.delete(running)
      );
      this.#callbacks.add(running);
    } catch (error) {
      this.#fail(error);
    }
  }

  /**
   * Waits for the application's callbacks that are still running, until the wind-down time is up or the
   * client is closed. An application typically exits when `listen()` resolves, which would cut off an error
   * report that a callback is still sending.
   */
  async #waitForCallbacks(): Promise<void> {
    const { closed, platform } = this.#calls;
    if (this.#callbacks.size === 0) return;
    const done = new AbortController();
    const removeListener = onAbort(closed, () => done.abort());
    void Promise.all(this.#callbacks).then(() => done.abort());
    await pause(platform, this.#remainingWindDownMs(), done.signal);
    removeListener();
    if (done.signal.aborted) return;
    platform.warn?.(
      `drafty: ${this.#reporter.label} has stopped before its callbacks finished; if they need longer, raise shutdownTimeoutMs`,
    );
  }

  /**
   * Returns how much longer a stopping consumer may wait for its last commands and callbacks. They share one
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

  /** Ends the consumer and aborts its jobs. `cause` is the error that has ended it, if any. */
  #finish(cause?: unknown): void {
    this.#finished.abort();
    for (const claim of this.#held) {
      this.#settle(claim);
      abortJob(claim, createAbandonedError(claim, cause));
    }
    this.#wake();
  }

  /**
   * Enforces the time limits of a shutdown, so that neither a hung handler nor an outage can block it. After
   * the shutdown timeout, aborts the unfinished jobs and returns them to the queue, and after a further short
   * wait, ends the consumer. Claims that are still unsettled are left to expire.
   */
  async #limitShutdown(): Promise<void> {
    const { platform } = this.#calls;
    const { signal } = this.#finished;
    const { shutdownTimeoutMs = DEFAULT_SHUTDOWN_TIMEOUT_MS } = this.#options;
    this.#shutdownDeadlineMs = platform.now() + shutdownTimeoutMs;
    this.#wake();
    // Give unsettled jobs the shutdown timeout. That includes a job whose handler has finished but whose
    // outcome the cluster has not confirmed, because it would otherwise run again.
    if (this.#unsettled.length > 0) await pause(platform, shutdownTimeoutMs, signal);
    for (const claim of this.#held) {
      this.#settle(claim, "releaseToFront");
      this.#interrupt(
        claim,
        createTimeoutError("shutdownTimeoutMs", shutdownTimeoutMs, JOB_RETURNS),
      );
    }
    await pause(platform, Math.min(this.#remainingWindDownMs(), MAX_LAST_COMMAND_MS), signal);
    this.#finish();
  }

  async #step(): Promise<void> {
    const { platform } = this.#calls;
    await this.#receive();
    // Start no handlers while a renewal is due: the claims may have expired, and another consumer may have
    // the messages by now.
    if (platform.now() < this.#renewAtMs) await this.#startHandlers();
    if (this.#finished.signal.aborted) return;
    const wanted = this.#planClaim();
    this.#setSuspectOwnership(wanted.acceptsSuspect || this.#unsettled.some(({ isSuspect }) => isSuspect));
    const renewInMs = (this.#held.size === 0 ? this.#relistAtMs : this.#renewAtMs) - platform.now();
    const hasWork = wanted.acceptsSuspect || (wanted.limit > 0 && this.#readyVersion >= this.#emptyVersion);
    const isNoLongerIdle = this.#stopping.signal.aborted && this.#idleVersion > 0;
    if (hasWork || isNoLongerIdle || this.#outcomes.length > 0 || renewInMs <= 0) {
      await this.#consume(wanted);
      // If the renewal took so long that the next one is already due, start the handlers anyway. With slow
      // commands, a renewal would always be due at the check above, and no handler would ever start.
      if (renewInMs <= 0 && platform.now() >= this.#renewAtMs) await this.#startHandlers();
    } else if (this.#stopping.signal.aborted && this.#held.size === 0) this.#finish();
    else if (this.#unstarted.length === 0) {
      // Sleep until woken or until the next renewal, but poll while there is a suspect: a message that may
      // have crashed earlier workers, and so runs alone for a limited time. Nothing wakes this loop when that
      // time is up, or when another consumer in this process finishes its own suspect.
      const waitMs = this.#hasSuspects || suspectOwners.get(platform) === this
        ? Math.min(renewInMs, TICK_MS)
        : renewInMs;
      const cancel = waitMs === Infinity ? undefined : platform.after(waitMs, () => this.#wake());
      await new Promise<void>((resolve) => this.#wake = resolve);
      cancel?.();
    }
  }

  get #unstarted(): Claim<T>[] {
    return [...this.#held].filter(({ job }) => job === undefined);
  }

  /** The claims that are held, or whose handler's outcome is unconfirmed. */
  get #unsettled(): Claim<T>[] {
    const claims = [...this.#held];
    for (const { action, source } of this.#outcomes) if (source && !isRelease(action)) claims.push(source);
    return claims;
  }

  #setSuspectOwnership(isOwner: boolean): void {
    const { platform } = this.#calls;
    if (isOwner) suspectOwners.set(platform, this);
    else if (suspectOwners.get(platform) === this) suspectOwners.delete(platform);
  }

  /**
   * Decides how many messages the next command may claim, and whether it may claim a suspect: a message that
   * may be crashing its workers. A suspect runs alone, within the limit of `ISOLATION_MS` or
   * `LAST_ISOLATION_MS`, so that if the process dies, no other message is blamed.
   */
  #planClaim(): { limit: number; acceptsSuspect: boolean } {
    const { concurrency = DEFAULT_CONCURRENCY } = this.#options;
    const nowMs = this.#calls.platform.now();
    if (nowMs - this.#lastStartMs > BATCH_RESET_MS) {
      this.#batchSize = Math.min(this.#batchSize, DEFAULT_CONCURRENCY);
    }
    if (this.#wasDownloadSlow) this.#batchSize = 1;
    const held = [...this.#held];
    const isRecent = ({ receivedMs, record: { deliveries } }: Claim<T>) =>
      nowMs - receivedMs <
        (deliveries.lapsedClaims.length < MAX_LAPSES - 1 ? ISOLATION_MS : LAST_ISOLATION_MS);
    const suspect = held.find(({ isSuspect }) => isSuspect);
    const isSuspectNext = this.#hasSuspects && suspect === undefined &&
      (suspectOwners.get(this.#calls.platform) ?? this) === this;
    const isIsolating = isSuspectNext ? held.some(isRecent) : suspect && isRecent(suspect);
    const canStart = !this.#stopping.signal.aborted && this.#unstarted.length === 0;
    const limit = canStart && !isIsolating ? Math.min(concurrency - held.length, this.#batchSize) : 0;
    return { limit, acceptsSuspect: isSuspectNext && limit > 0 };
  }

  async #consume(wanted: { limit: number; acceptsSuspect: boolean }): Promise<void> {
    const sentMs = this.#calls.platform.now();
    const renews = this.#held.size === 0 || sentMs >= this.#renewAtMs;
    const outcomeCount = this.#outcomes.length;
    const renewals = renews ? Array.from(this.#held, (claim) => createUpdate(claim, "extend")) : [];
    const { updates, deferred } = deferRepeatedMessages([...this.#outcomes, ...renewals]);
    // Urgent, or claims could lapse while the command waits behind this client's bulk writes.
    const options = { urgent: true, timeoutMs: COMMAND_TIMEOUT_MS, signal: this.#finished.signal };
    const idle = { consumer: this.#id, idleMs: IDLE_MS, idleVersion: this.#idleVersion };
    const result = await this.#track(
      this.#queue.consume({ ...wanted, ...idle, updates, ttlMs: this.#ttlMs }, options),
    );
    this.#idleVersion = result.count < wanted.limit ? result.version : 0;
    this.#relistAtMs = sentMs + IDLE_MS / 2;
    this.#outcomes.splice(0, outcomeCount, ...deferred);
    if (renews) this.#renewAtMs = sentMs + this.#ttlMs / RENEWALS_PER_TTL;
    if (result.hasReady) this.#readyVersion = Math.max(this.#readyVersion, result.version);
    else this.#emptyVersion = result.version;
    this.#hasSuspects = result.hasSuspects;
    if (result.count > 0) this.#unread = result;
    for (const [position, update] of updates.entries()) {
      if (result.lost.includes(position)) this.#onLost(update);
      else this.#onConfirmed(update);
    }
  }

  #onConfirmed({ action, source: claim }: Update<T>): void {
    const { onFailed } = this.#options;
    if (onFailed === undefined || claim?.job === undefined) return;
    const { record, error, job } = claim;
    const isFinal = action === "failPermanently" || (action === "fail" && hasNoRetries(record));
    if (isFinal) this.#runCallback(() => onFailed(error, job));
  }

  async #track<Result>(request: Promise<Result>): Promise<Result> {
    this.#reporter.waiting("commands");
    try {
      const result = await request;
      this.#reporter.succeeded("commands");
      return result;
    } catch (error) {
      if (isTransient(error) && !this.#finished.signal.aborted) this.#reporter.failed(error, "commands");
      throw error;
    }
  }

  #onLost({ action, source: claim }: Update<T>): void {
    if (claim === undefined || isRelease(action)) return;
    this.#detectStall();
    const wasBlocked = claim.job !== undefined && this.#stalledMs > claim.receivedMs;
    // If the claim expired because the event loop was blocked, let the handler run until the next renewal.
    // After computing for 15 s, it may need only 50 ms more to save its result. Aborting it now would discard
    // that success, and the same would happen to every worker after it.
    if (action === "extend" && wasBlocked && !claim.isOverdue) {
      claim.isOverdue = true;
      return;
    }
    // If the handler has just finished, do not report the lost claim yet. It is reported if the cluster
    // rejects the handler's outcome too.
    if (action === "extend" && !this.#settle(claim)) return;
    // The cluster counts each expired claim as a sign that the message crashes its workers, unless the claim
    // is released afterwards. So release it if the handler did not block the event loop: then an outage made
    // the claim expire, and the message is not to blame.
    if (!wasBlocked) {
      this.#outcomes.push(createUpdate(claim, "release"));
    }
    this.#interrupt(
      claim,
      new ClaimLostError(
        `lost the claim on message ${
          formatMessageId(claim.record.id)
        }: it was cancelled, completed by another worker, or delivered again after ` +
          `${this.#ttlMs} ms without a renewal; if handlers block the event loop, raise claimTtlMs`,
      ),
    );
  }

  async #receive(): Promise<void> {
    if (this.#unread === undefined) return;
    const { version, suspects: [suspect], records: carried } = this.#unread;
    const startMs = this.#calls.platform.now();
    const slowMs = Math.max(MIN_SLOW_DOWNLOAD_MS, this.#ttlMs * SLOW_DOWNLOAD_TTL_FRACTION);
    // The response to the claim command may carry the claimed messages. Use them only if no renewal is due
    // yet. Otherwise the claim may have expired, so ask the cluster which messages the claim still holds.
    const records = carried !== undefined && startMs < this.#renewAtMs
      ? carried
      : await this.#readClaimed(version, slowMs);
    this.#finished.signal.throwIfAborted();
    this.#unread = undefined;
    if (suspect !== undefined && records.length === 0) {
      // The claim expired in an outage, before the handler started. Send a release, so that the cluster does
      // not count the expiry as another crash caused by this message.
      this.#outcomes.push({ action: "release", id: suspect, claim: version, error: "" });
    }
    const receivedMs = this.#calls.platform.now();
    // Time only the read. A busy cluster delays the claim command too, and smaller batches would add to its
    // load. A slow link still shows if the command's response carried the messages: they arrive late and are
    // read again, and that read is slow, or returns nothing because the claim has expired.
    this.#wasDownloadSlow = receivedMs - startMs > slowMs || records.length === 0;
    for (const record of records) {
      if (this.#resumeDelivery(record, version)) continue;
      const claim = { record, version, isSuspect: suspect !== undefined, receivedMs };
      this.#held.add(claim);
      // During a shutdown, return the message to the queue, since its job would not get the whole shutdown
      // timeout. A claim that was requested before the shutdown can arrive seconds later, after an outage.
      if (this.#stopping.signal.aborted) this.#settle(claim, "releaseToFront");
    }
    if (this.#tickMs === undefined) void this.#watchEventLoop();
  }

  /**
   * Reads the messages of a claim. Nothing is renewed meanwhile, so this gives up after `slowMs` if another
   * node can serve the retry. Otherwise, or while downloads stay slow, it allows as long as for a command,
   * because every retry would start the download again.
   */
  async #readClaimed(version: number, slowMs: number): Promise<MessageRecord[]> {
    const { readFrom, serverCount } = this.#calls.client;
    const mayMove = readFrom === "any" && serverCount > 1 && !this.#wasDownloadSlow;
    const options = { timeoutMs: mayMove ? slowMs : COMMAND_TIMEOUT_MS, signal: this.#finished.signal };
    try {
      return await this.#track(this.#queue.readClaimed(version, options));
    } catch (error) {
      this.#wasDownloadSlow = true;
      if (mayMove && isTransient(error) && this.#held.size > 0) {
        // The next node may be just as slow, so renew the claims of the running jobs first. The unread claim
        // is not among them, so another renewal stays due.
        this.#renewAtMs = 0;
        await this.#consume({ limit: 0, acceptsSuspect: false });
        this.#renewAtMs = 0;
      }
      throw error;
    }
  }

  /**
   * If a newly claimed message is one that this consumer is still handling or settling under an expired
   * claim, moves that delivery to the new claim and returns true. A delayed command can claim such a message,
   * whose handler must not run again.
   */
  #resumeDelivery(record: MessageRecord, version: number): boolean {
    const { id, deliveries: { lapsedClaims } } = record;
    if (lapsedClaims.length === 0) return false;
    const claim = this.#unsettled.find((own) =>
      own.version === lapsedClaims.at(-1) && formatMessageId(own.record.id) === formatMessageId(id)
    );
    if (claim === undefined) return false;
    for (const outcome of this.#outcomes) if (outcome.source === claim) outcome.claim = version;
    // Release the old claim, so that the cluster does not count its expiry as a crash caused by this message.
    this.#outcomes.push({ action: "release", id, claim: claim.version, error: "" });
    claim.version = version;
    // Use the new record: another consumer may have attempted the message between the two claims, which
    // leaves fewer retries.
    claim.record = record;
    return true;
  }

  /**
   * Starts the handlers of claimed messages until all have started or one time slice is used up. Adjusts the
   * size of the next batch to how quickly they started.
   */
  async #startHandlers(): Promise<void> {
    const { platform, timeSlice } = this.#calls;
    const endMs = platform.now() + Math.min(TIME_SLICE_MS, this.#ttlMs / RENEWALS_PER_TTL);
    let count = 0;
    for (const claim of this.#unstarted) {
      if (!this.#held.has(claim)) continue;
      void this.#handle(claim);
      count++;
      await undefined; // lets a handler that is already done record its outcome
      this.#lastStartMs = platform.now();
      if (this.#lastStartMs < endMs) continue;
      this.#batchSize = count;
      return await timeSlice.pause();
    }
    if (count === 0) return;
    this.#detectStall();
    this.#batchSize = this.#hasLagged ? Math.ceil(count / 2) : Math.max(this.#batchSize, 2 * count);
    this.#hasLagged = false;
  }

  async #handle(claim: Claim<T>): Promise<void> {
    const job = claim.job = new ClaimedJob(claim);
    const { timeoutMs } = this.#options;
    if (timeoutMs !== undefined) {
      claim.cancelTimeout = this.#calls.platform.after(timeoutMs, () => {
        const consequence = this.#options.signal?.aborted ? JOB_RETURNS : "the attempt has failed";
        const error = createTimeoutError("timeoutMs", timeoutMs, consequence);
        this.#settleError(claim, error);
        this.#interrupt(claim, error);
      });
    }
    try {
      job.message = this.#decode(claim.record.message);
      await this.#handler(job.message, job);
      this.#settle(claim, "acknowledge");
    } catch (error) {
      if (error instanceof RetryLaterError) {
        this.#settle(claim, "postpone", { delayMs: error.delayMs });
        return;
      }
      if (this.#settleError(claim, error)) this.#report(error, job);
    }
  }

  /**
   * Records `error` as the outcome of a claim's job, for the next command to send. Returns false if the claim
   * is no longer held, for example because it already has an outcome.
   */
  #settleError(claim: Claim<T>, error: unknown): boolean {
    const action = this.#chooseAction(error);
    if (!this.#settle(claim, action, { error: formatJobError(error) })) return false;
    claim.error = error;
    return true;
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
    if (error instanceof NonRetryableError) return "failPermanently";
    if (!signal?.aborted) return "fail";
    return isAbortOf(signal, error) ? "releaseToFront" : "release";
  }

  /**
   * Stops holding a claim, and queues `action`, if given, as its outcome for the next command. Only a claim's
   * first outcome counts, so this returns false if the claim is no longer held.
   */
  #settle(claim: Claim<T>, action?: ClaimUpdate["action"], details?: UpdateDetails): boolean {
    if (!this.#held.delete(claim)) return false;
    claim.cancelTimeout?.();
    if (action !== undefined) this.#outcomes.push(createUpdate(claim, action, details));
    this.#wake();
    return true;
  }

  #interrupt(claim: Claim<T>, error: Error): void {
    abortJob(claim, error);
    if (claim.job !== undefined) this.#report(error, claim.job);
  }

  #report(error: unknown, job: Job<T>): void {
    const { onError } = this.#options;
    this.#runCallback(() => onError === undefined ? this.#logError(error, job) : onError(error, job));
  }

  #logError(error: unknown, job: Job<T>): void {
    const action = this.#chooseAction(error);
    const isLast = action === "failPermanently" || (action === "fail" && job.isLastAttempt);
    const remark = isLast ? ", the last" : action === "release" ? ", not counted during a shutdown" : "";
    const attempt = `attempt ${job.attempt}${remark}`;
    const context = `(queue ${this.#queue.keys.name}, message ${job.id}, ${attempt})`;
    // Print no stack for a job that was interrupted, for example by a shutdown.
    const { platform } = this.#calls;
    if (job.signal.aborted) platform.warn?.(`drafty: ${job.signal.reason.message} ${context}`);
    else if (action === "releaseToFront") {
      platform.warn?.(`drafty: the shutdown has interrupted the handler, so ${JOB_RETURNS} ${context}`);
    } else console.error("Exception in queue handler", context, error);
  }

  async #watchEventLoop(): Promise<void> {
    const { platform } = this.#calls;
    const { signal } = this.#finished;
    while (this.#held.size + this.#outcomes.length > 0 && !signal.aborted) {
      this.#tickMs = platform.now();
      await pause(platform, Math.min(TICK_MS, this.#ttlMs / 4), signal);
      this.#detectStall();
    }
    this.#tickMs = undefined;
  }

  #detectStall(): void {
    const nowMs = this.#calls.platform.now();
    const gapMs = nowMs - (this.#tickMs ?? nowMs);
    this.#hasLagged ||= gapMs > LAG_MS;
    if (gapMs > this.#ttlMs / 2) this.#stalledMs = nowMs;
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
        onReady(afterVersion); // check the queue: messages may have arrived while there was no watch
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

function createUpdate<T>(
  source: Claim<T>,
  action: ClaimUpdate["action"],
  details?: UpdateDetails,
): Update<T> {
  return { action, id: source.record.id, claim: source.version, error: "", source, ...details };
}

/**
 * Splits claim updates into those to send now, which are the first for each message, and those deferred to
 * later commands. A command may name a message only once, but a consumer can have both an expired and a new
 * claim on the same message.
 */
function deferRepeatedMessages<T>(all: Update<T>[]): { updates: Update<T>[]; deferred: Update<T>[] } {
  const firsts = new Map<string, Update<T>>();
  const deferred: Update<T>[] = [];
  for (const update of all) {
    const id = `${update.id.version}/${update.id.position}`;
    if (firsts.has(id)) deferred.push(update);
    else firsts.set(id, update);
  }
  return { updates: [...firsts.values()], deferred };
}

/**
 * Whether the action is a release, which returns a message to the queue without recording an outcome for its
 * job. A release leaves the job as it was, so there is nothing to report if the cluster rejects it.
 */
function isRelease(action: ClaimUpdate["action"]): boolean {
  return action === "release" || action === "releaseToFront";
}

function hasNoRetries({ deliveries, message }: MessageRecord): boolean {
  return deliveries.failureCount >= message.backoffScheduleMs.length;
}

function abortJob<T>(claim: Claim<T>, reason: unknown): void {
  (claim.controller ??= new AbortController()).abort(reason);
}

/**
 * The abort reason for a job whose consumer has ended because of `cause`. `cause` itself would not do. A
 * write that was given `job.signal` rejects with the reason even if it was applied, and an error such as
 * `ClientClosedError` says that the write had no effect.
 */
function createAbandonedError<T>({ record }: Claim<T>, cause: unknown): ClaimLostError {
  const id = formatMessageId(record.id);
  const error = new ClaimLostError(`gave up the claim on message ${id}: ${formatCause(cause)}`);
  error.cause = cause;
  return error;
}

function createTimeoutError(option: string, ms: number, consequence: string): DOMException {
  return new DOMException(
    `the handler did not finish within ${option} (${ms} ms), so ${consequence}`,
    "TimeoutError",
  );
}
