/**
 * How many jobs a worker claims with one command, and the detection of a blocked event loop.
 *
 * @module
 */
import { MAX_CLAIMS } from "../../../../packraft/mod.ts";
import type { ClientPlatform } from "../../transport/platform.ts";
import { pause } from "../pause.ts";

const FIRST_BATCH_SIZE = 5;
/**
 * While the worker holds claims, a timer runs at least this often to detect a blocked event loop. A gap of
 * more than `LAG_MS` between two ticks shows that the handlers saturate the event loop.
 */
export const TICK_MS = 100;
const LAG_MS = 300;
/**
 * A download of claimed jobs is slow if it takes more than this fraction of the claim TTL. A claim cannot
 * be renewed before its message has arrived, and after a fast download the batch doubles. The doubled batch
 * then takes at most half the TTL to download.
 */
const SLOW_DOWNLOAD_TTL_FRACTION = 0.25;
/**
 * A download that takes up to this long is never slow. With a short TTL, the round trips to a distant cluster
 * would otherwise count as slow, although a smaller batch does not shorten them.
 */
const MIN_SLOW_DOWNLOAD_MS = 1_000;
/**
 * After this long without starting a handler, the worker goes back to claiming few jobs at a time, because
 * the next jobs may be slower than the earlier ones.
 */
const BATCH_RESET_MS = 1_000;

export class BatchSize {
  readonly #platform: ClientPlatform;
  readonly #ttlMs: number;
  /** It doubles while jobs arrive and their handlers start promptly. */
  #size = FIRST_BATCH_SIZE;
  /**
   * Whether the last batch was slow to download, in which case the next is a single job. On a slow link,
   * the claims of a large batch would expire before any of its handlers could start.
   */
  wasDownloadSlow = false;
  #lastStartMs = 0;
  /**
   * When the timer that detects a blocked event loop last ticked. Undefined while that timer is not running.
   */
  #tickMs: number | undefined;
  #stalledMs = -Infinity;
  /**
   * Whether the event loop has lagged lately, in which case the worker claims fewer jobs next time. Handlers
   * that block after an `await` seem to start promptly, so only this lag reveals them.
   */
  #hasLagged = false;

  constructor(platform: ClientPlatform, ttlMs: number) {
    this.#platform = platform;
    this.#ttlMs = ttlMs;
  }

  /** The maximum number of jobs for the next command to claim. */
  next(): number {
    if (this.#platform.now() - this.#lastStartMs > BATCH_RESET_MS) {
      this.#size = Math.min(this.#size, FIRST_BATCH_SIZE);
    }
    if (this.wasDownloadSlow) this.#size = 1;
    return Math.min(this.#size, MAX_CLAIMS);
  }

  /** How long a download may take without counting as slow. */
  get slowDownloadMs(): number {
    return Math.max(MIN_SLOW_DOWNLOAD_MS, this.#ttlMs * SLOW_DOWNLOAD_TTL_FRACTION);
  }

  /** @param isOutOfTime whether starting these `count` handlers has used up a time slice */
  onStarted(count: number, isOutOfTime: boolean): void {
    this.#lastStartMs = this.#platform.now();
    if (isOutOfTime) return void (this.#size = count);
    this.#detectStall();
    this.#size = this.#hasLagged ? Math.ceil(count / 2) : Math.max(this.#size, 2 * count);
    this.#hasLagged = false;
  }

  /** Whether the event loop has been blocked for much of a claim's TTL since `sinceMs`. */
  wasBlocked(sinceMs: number): boolean {
    this.#detectStall();
    return this.#stalledMs > sinceMs;
  }

  /** Runs the timer that detects a blocked event loop for as long as `isNeeded`, unless it already runs. */
  async watchEventLoop(isNeeded: () => boolean, signal: AbortSignal): Promise<void> {
    if (this.#tickMs !== undefined) return;
    while (isNeeded() && !signal.aborted) {
      this.#tickMs = this.#platform.now();
      await pause(this.#platform, Math.min(TICK_MS, this.#ttlMs / 4), signal);
      this.#detectStall();
    }
    this.#tickMs = undefined;
  }

  #detectStall(): void {
    const nowMs = this.#platform.now();
    const gapMs = nowMs - (this.#tickMs ?? nowMs);
    this.#hasLagged ||= gapMs > LAG_MS;
    if (gapMs > this.#ttlMs / 2) this.#stalledMs = nowMs;
  }
}
