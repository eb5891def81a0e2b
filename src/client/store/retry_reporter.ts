/**
 * Reports the failures of calls that retry indefinitely. Without it, a worker with a wrong address would look exactly
 * like one whose queue is empty.
 *
 * @module
 */
import { type ClientError, TimeoutError } from "../../calls/mod.ts";
import { type ClientPlatform, startTimeout } from "../transport/platform.ts";

/** Whether the cluster is serving a call that retries in the background. */
export interface ConnectionStatus {
  /** While false, the call keeps retrying. */
  readonly connected: boolean;
  /** Why it is not connected. */
  readonly error?: ClientError;
}

/** The option that `watch()`, `listen()`, `observe()`, `elect()` and `lock()` share. */
export interface StatusOptions {
  /**
   * Called when the call connects, and whenever it is disconnected or recovers. If it throws, the call fails. By default,
   * a failure that lasts for 5 s is printed to standard error, at most once a minute, and so is its end.
   */
  readonly onStatus?: ((status: ConnectionStatus) => void) | undefined;
}

/** A wait is counted in checks rather than by the clock, so that a pause of this process adds only one. */
const CHECK_INTERVAL_MS = 1_000;
/** Longer than an ordinary failover. */
const LASTING_CHECKS = 5;
const PRINT_INTERVAL_MS = 60_000;

/** A queue consumer watches and sends requests concurrently, and either can fail while the other works. */
type Channel = "main" | "commands";

interface Wait {
  readonly sinceMs: number;
  checkCount: number;
  /** The latest attempt's error. */
  error?: ClientError;
  cancelCheck?: () => void;
}

/** What a reporter needs from its client. */
interface ReporterContext {
  readonly platform: ClientPlatform;
  readonly log: FailureLog;
  describeWait(sinceMs: number): string;
}

/**
 * Follows the attempts of one call.
 *
 * @internal
 */
export class RetryReporter {
  /** Names the call in the log, as in `listen("mail")`. */
  readonly label: string;
  readonly #context: ReporterContext;
  readonly #onStatus: StatusOptions["onStatus"];
  readonly #waits = new Map<Channel, Wait>();
  #connected: boolean | undefined;
  readonly #callbackFailed = new AbortController();

  constructor(context: ReporterContext, label: string, onStatus: StatusOptions["onStatus"]) {
    this.#context = context;
    this.label = label;
    this.#onStatus = onStatus;
  }

  /** Aborted with whatever `onStatus` throws. If that were thrown at the call, it might be retried as a transient error. */
  get callbackFailed(): AbortSignal {
    return this.#callbackFailed.signal;
  }

  get isFailing(): boolean {
    return this.#connected === false;
  }

  /** An attempt has started. If none succeeds in time, that is reported, however long the attempt's own timeout is. */
  waiting(channel: Channel = "main"): void {
    this.#startWait(channel);
  }

  failed(error: ClientError, channel: Channel = "main"): void {
    this.#startWait(channel).error = error;
    this.#setStatus({ connected: false, error });
  }

  succeeded(channel: Channel = "main"): void {
    this.#waits.get(channel)?.cancelCheck?.();
    this.#waits.delete(channel);
    for (const other of this.#waits.values()) {
      if (other.error !== undefined || other.checkCount >= LASTING_CHECKS) return;
    }
    this.#context.log.remove(this, "works again");
    this.#setStatus({ connected: true });
  }

  /** The call no longer retries. */
  stop(): void {
    for (const wait of this.#waits.values()) wait.cancelCheck?.();
    this.#waits.clear();
    this.#connected = undefined;
    this.#context.log.remove(this, "has stopped retrying");
  }

  #startWait(channel: Channel): Wait {
    let wait = this.#waits.get(channel);
    if (wait === undefined) {
      wait = { sinceMs: this.#context.platform.now(), checkCount: 0 };
      this.#waits.set(channel, wait);
      this.#scheduleCheck(wait);
    }
    return wait;
  }

  #scheduleCheck(wait: Wait): void {
    wait.cancelCheck = startTimeout(this.#context.platform, CHECK_INTERVAL_MS, () => {
      this.#scheduleCheck(wait);
      if (++wait.checkCount % LASTING_CHECKS === 0) this.#reportLasting(wait);
    });
  }

  #reportLasting({ sinceMs, error: lastError }: Wait): void {
    const { log, describeWait } = this.#context;
    const explain = () => lastError ?? new TimeoutError(`waiting for the cluster (${describeWait(sinceMs)})`);
    if (this.#onStatus === undefined) log.add(this, sinceMs, explain);
    if (!this.isFailing) this.#setStatus({ connected: false, error: explain() });
  }

  #setStatus(status: ConnectionStatus): void {
    if (this.#connected === status.connected) return;
    this.#connected = status.connected;
    const fail = (error: unknown) => this.#callbackFailed.abort(error);
    try {
      Promise.resolve(this.#onStatus?.(status)).catch(fail);
    } catch (error) {
      fail(error);
    }
  }
}

/**
 * Prints the lasting failures of one kind of call. A client's thousand watches fail together, so they share a line.
 *
 * @internal
 */
export class FailureLog {
  readonly #platform: ClientPlatform;
  readonly #failing = new Set<RetryReporter>();
  #printedMs = -Infinity;
  /** Whether a failure has been printed, but not yet its end. */
  #isEndDue = false;

  constructor(platform: ClientPlatform) {
    this.#platform = platform;
  }

  add(call: RetryReporter, sinceMs: number, explain: () => ClientError): void {
    this.#failing.add(call);
    const nowMs = this.#platform.now();
    if (nowMs - this.#printedMs < PRINT_INTERVAL_MS) return;
    this.#printedMs = nowMs;
    this.#isEndDue = true;
    const seconds = Math.round((nowMs - sinceMs) / 1_000);
    const others = this.#failing.size > 1 ? ` (like ${this.#failing.size - 1} more)` : "";
    this.#platform.warn?.(
      `drafty: ${call.label} has been retrying for ${seconds} s${others}: ${explain().detail}`,
    );
  }

  remove(call: RetryReporter, ending: string): void {
    this.#failing.delete(call);
    if (this.#failing.size > 0 || !this.#isEndDue) return;
    this.#platform.warn?.(`drafty: ${call.label} ${ending}`);
    this.#isEndDue = false;
  }
}
