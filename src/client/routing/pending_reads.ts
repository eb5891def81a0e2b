/**
 * Throttles retries of reads that any node may serve. They retry one at a time, and all resume once one
 * succeeds. A thousand independent retries would take CPU time away from the election.
 *
 * They do not wait for the leader search, because followers can serve them even if this client cannot reach
 * the leader. Nor do they wait for each other to finish, because a single query may be slow.
 *
 * @module
 */
import { Sleepers, type Timers } from "./sleepers.ts";

const RETRY_INTERVAL_MS = 20;

export class PendingReads {
  readonly #platform: Timers;
  readonly #sleepers: Sleepers;
  /**
   * Cancels the timer that wakes the next waiting read. Undefined if no timer is running, and so the next
   * read may retry immediately.
   */
  #cancelTimer: (() => void) | undefined;

  constructor(platform: Timers) {
    this.#platform = platform;
    this.#sleepers = new Sleepers(platform);
  }

  /** Calls `resume` when this read may retry, or after `maxMs`. */
  wait(maxMs: number, signal: AbortSignal | undefined, resume: () => void): void {
    this.#sleepers.add(maxMs, resume, signal);
    if (this.#cancelTimer === undefined) this.#wakeNext();
  }

  /** Lets all waiting reads retry now. Called when a node serves reads again, or the client closes. */
  releaseAll(): void {
    if (this.#cancelTimer === undefined) return;
    this.#cancelTimer();
    this.#cancelTimer = undefined;
    this.#sleepers.wakeAll();
  }

  readonly #wakeNext = (): void => {
    this.#cancelTimer = this.#sleepers.wakeFirst()
      ? this.#platform.after(RETRY_INTERVAL_MS, this.#wakeNext)
      : undefined;
  };
}
