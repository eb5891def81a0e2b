/**
 * Reports the failures of calls that retry indefinitely. Without it, a worker with a wrong address would look
 * exactly like one whose queue is empty.
 *
 * The first error is rarely the one that matters. When a node restarts with a certificate that the worker
 * does not trust, the worker sees a closed connection, then refused ones, and only then the certificate. So a
 * failing call looks up its current cause every five seconds, and reports it if it has changed.
 *
 * @module
 */
import { type ClientError, TimeoutError } from "../../calls/mod.ts";
import type { RpcClient } from "../rpc_client.ts";
import { type ClientPlatform, startTimeout } from "../transport/platform.ts";

/** Whether the cluster is serving a call that retries in the background. */
export interface ConnectionStatus {
  /** While false, the call keeps retrying. */
  readonly connected: boolean;
  /** Why the call is not connected. */
  readonly error?: ClientError;
}

/** The option that `watch()`, `listen()`, `observe()`, `elect()` and `lock()` share. */
export interface StatusOptions {
  /**
   * Called when the call connects, is disconnected or recovers, and when the cause of a failure changes. If
   * this callback throws, the call fails. Without a callback, a failure that lasts for 5 s is printed to
   * standard error, and so are a new cause, a reminder every minute, and the end of the failure.
   *
   * `lock()` and `elect()` report only while they wait for the lock, so this is silent while `elect()` leads,
   * unless its function fails in an outage. If the lock is free, an error that this throws is ignored.
   */
  readonly onStatus?: ((status: ConnectionStatus) => void) | undefined;
}

/**
 * The interval between checks on a call that is waiting for the cluster. A wait is measured in checks rather
 * than by the clock, so that a pause of this process adds only one check.
 */
const CHECK_INTERVAL_MS = 1_000;
/**
 * After this many checks, one per second, a wait for the cluster is reported as a lasting failure. That is
 * longer than an ordinary failover.
 */
const LASTING_CHECKS = 5;
const LASTING_MS = LASTING_CHECKS * CHECK_INTERVAL_MS;
const REMINDER_INTERVAL_MS = 60_000;
/** How many of its latest reports a `CauseFilter` remembers. */
const REMEMBERED_REPORTS = 32;

/**
 * One of a call's concurrent activities, whose failures are tracked separately. A queue worker watches
 * ("main") and sends requests ("commands") concurrently, and either can fail while the other works.
 */
type Channel = "main" | "commands";

interface Wait {
  readonly sinceMs: number;
  checkCount: number;
  /** The call's latest error. */
  failure?: { readonly error: ClientError; readonly atMs: number };
  cancelCheck?: () => void;
}

interface Cause {
  /**
   * Identifies the cause, so that a change can be detected. It is equal for failures that differ only in
   * numbers, such as addresses and durations, or in which server had which error.
   */
  readonly key: string;
  readonly error: ClientError;
}

/** What a reporter needs from its client. */
interface ReporterContext {
  readonly platform: ClientPlatform;
  readonly log: FailureLog;
  readonly client: Pick<RpcClient, "describeWait" | "recentFailures">;
}

/**
 * Tracks the attempts of one call that retries indefinitely, and reports its failures and recoveries to
 * `onStatus` or to the log.
 */
export class RetryReporter {
  /** Names the call in the log, as in `listen("mail")`. */
  readonly label: string;
  readonly #context: ReporterContext;
  readonly #onStatus: StatusOptions["onStatus"];
  readonly #waits = new Map<Channel, Wait>();
  readonly #causes = new CauseFilter();
  #connected: boolean | undefined;
  readonly #callbackFailed = new AbortController();

  constructor(context: ReporterContext, label: string, onStatus: StatusOptions["onStatus"]) {
    this.#context = context;
    this.label = label;
    this.#onStatus = onStatus;
  }

  /**
   * A signal that is aborted with whatever `onStatus` throws, so that the call can fail with that error. If
   * the error were thrown into the call's retry loop instead, it might be retried as a transient error.
   */
  get callbackFailed(): AbortSignal {
    return this.#callbackFailed.signal;
  }

  get isFailing(): boolean {
    return this.#connected === false;
  }

  /**
   * Records that an attempt has started. If no attempt succeeds within about 5 s, the wait is reported as a
   * failure, however long the attempt's own timeout is.
   */
  waiting(channel: Channel = "main"): void {
    this.#startWait(channel);
  }

  failed(error: ClientError, channel: Channel = "main"): void {
    const wait = this.#startWait(channel);
    wait.failure = { error, atMs: this.#context.platform.now() };
    if (!this.isFailing) this.#reportFailure({ key: this.#findCause(wait).key, error });
  }

  succeeded(channel: Channel = "main"): void {
    this.#waits.get(channel)?.cancelCheck?.();
    this.#waits.delete(channel);
    for (const other of this.#waits.values()) {
      if (other.failure !== undefined || other.checkCount >= LASTING_CHECKS) return;
    }
    this.#context.log.remove(this, "works again");
    if (this.#connected !== true) this.#setStatus({ connected: true });
  }

  /** Reports a failure that has interrupted the call, without waiting to see whether it lasts. */
  interrupted(error: ClientError, line: string): void {
    if (this.#onStatus === undefined) this.#context.platform.warn?.(line);
    else this.#setStatus({ connected: false, error });
  }

  /** Records that the call no longer retries, and cancels the reporter's timers. */
  stop(): void {
    for (const wait of this.#waits.values()) wait.cancelCheck?.();
    this.#waits.clear();
    this.#connected = undefined;
    this.#context.log.remove(this, "has stopped retrying");
  }

  #startWait(channel: Channel): Wait {
    return this.#waits.getOrInsertComputed(channel, () => {
      const wait = { sinceMs: this.#context.platform.now(), checkCount: 0 };
      this.#scheduleCheck(wait);
      return wait;
    });
  }

  #scheduleCheck(wait: Wait): void {
    wait.cancelCheck = startTimeout(this.#context.platform, CHECK_INTERVAL_MS, () => {
      this.#scheduleCheck(wait);
      if (++wait.checkCount % LASTING_CHECKS === 0) this.#reportLasting(wait);
    });
  }

  #reportLasting(wait: Wait): void {
    const { log, platform } = this.#context;
    const cause = this.#findCause(wait);
    if (this.#onStatus === undefined) log.add(this, wait.sinceMs, cause);
    if (!this.isFailing || this.#causes.shouldReport(cause.key, platform.now())) this.#reportFailure(cause);
  }

  /**
   * Determines why a call is currently waiting. Prefers the client's latest failed attempts to the call's own
   * last error, since one request may be retried for minutes before the call gets an error.
   */
  #findCause({ sinceMs, failure }: Wait): Cause {
    const { client, platform } = this.#context;
    const recentMs = platform.now() - LASTING_MS;
    const attempts = client.recentFailures(Math.max(sinceMs, recentMs));
    if (attempts !== undefined) return createCause(attempts.causes, waitingError(attempts.description));
    if (failure === undefined || failure.atMs < recentMs) {
      return createCause(["waiting"], waitingError(client.describeWait(sinceMs)));
    }
    const { error } = failure;
    return createCause([`${error.code} ${error.reason}`], error);
  }

  #reportFailure({ key, error }: Cause): void {
    this.#causes.record(key, this.#context.platform.now());
    this.#setStatus({ connected: false, error });
  }

  #setStatus(status: ConnectionStatus): void {
    this.#connected = status.connected;
    const fail = (error: unknown) => this.#callbackFailed.abort(error);
    try {
      Promise.resolve(this.#onStatus?.(status)).catch(fail);
    } catch (error) {
      fail(error);
    }
  }
}

function waitingError(description: string): ClientError {
  return new TimeoutError(`waiting for the cluster (${description})`);
}

function createCause(causes: readonly string[], error: ClientError): Cause {
  return { key: [...new Set(causes)].sort().join("\n"), error };
}

/**
 * Decides when a changed cause is worth reporting. A node in a crash loop refuses and drops connections in
 * turn, for hours. So a new cause is reported promptly, but one that returns waits 10 s after its last
 * report, then 20 s, and so on up to a minute.
 */
class CauseFilter {
  /** Oldest first. */
  readonly #reports: { readonly key: string; readonly atMs: number }[] = [];

  get lastReportMs(): number {
    return this.#reports.at(-1)?.atMs ?? -Infinity;
  }

  shouldReport(key: string, nowMs: number): boolean {
    if (key === this.#reports.at(-1)?.key) return false;
    // Enforce a minimum time between reports. Several failing calls can share this filter. They look up their
    // causes at about the same time, and each could otherwise print a different one.
    if (nowMs - this.lastReportMs < LASTING_MS - CHECK_INTERVAL_MS) return false;
    const earlier = this.#reports.filter((report) => report.key === key);
    const delayMs = Math.min(LASTING_MS * 2 ** earlier.length, REMINDER_INTERVAL_MS);
    return earlier.every(({ atMs }) => nowMs - atMs >= delayMs);
  }

  record(key: string, nowMs: number): void {
    this.#reports.push({ key, atMs: nowMs });
    if (this.#reports.length > REMEMBERED_REPORTS) this.#reports.shift();
  }
}

/**
 * Formats the suffix for a log line that names one call but stands for `count` others too, such as " (along
 * with 2 other calls)". Empty if there are no others.
 */
export function formatOtherCalls(count: number): string {
  if (count === 0) return "";
  return ` (along with ${count} other ${count === 1 ? "call" : "calls"})`;
}

/**
 * Prints the lasting failures of one kind of call. A client's thousand watches fail together, so they share a
 * line.
 */
export class FailureLog {
  readonly #platform: ClientPlatform;
  readonly #failing = new Set<RetryReporter>();
  readonly #causes = new CauseFilter();
  /** The labels of the calls whose failure has been printed, but whose recovery or stop has not. */
  readonly #printedLabels = new Set<string>();

  constructor(platform: ClientPlatform) {
    this.#platform = platform;
  }

  add(call: RetryReporter, sinceMs: number, { key, error }: Cause): void {
    this.#failing.add(call);
    const nowMs = this.#platform.now();
    const isReminderDue = nowMs - this.#causes.lastReportMs >= REMINDER_INTERVAL_MS;
    if (!isReminderDue && !this.#causes.shouldReport(key, nowMs)) return;
    this.#causes.record(key, nowMs);
    this.#printedLabels.add(call.label);
    const seconds = Math.round((nowMs - sinceMs) / 1_000);
    const others = formatOtherCalls(this.#failing.size - 1);
    this.#platform.warn?.(
      `drafty: ${call.label} has been retrying for ${seconds} s${others}: ${error.detail}`,
    );
  }

  /**
   * Records that a call is no longer failing. Prints `ending`, such as "works again", if a failure was
   * printed under the call's label and no other call with that label is still failing.
   */
  remove(call: RetryReporter, ending: string): void {
    if (!this.#failing.delete(call) || !this.#printedLabels.has(call.label)) return;
    for (const other of this.#failing) {
      if (other.label === call.label) return;
    }
    this.#printedLabels.delete(call.label);
    // Record the ending as the latest report, so that the next failure is printed even if its cause is the
    // same as before. Otherwise the log could end with "works again" while a call is failing.
    this.#causes.record(ending, this.#platform.now());
    this.#platform.warn?.(`drafty: ${call.label} ${ending}`);
  }
}
