/**
 * Caches the time for one event loop iteration. A message is timestamped by its connection, its peer link and
 * the response write; reading the clock each time would add 3% to the cost of an unbatched put.
 *
 * @module
 */
import type { Timers } from "../platform.ts";

export class LoopClock implements Timers {
  readonly #timers: Timers;
  #cachedMs: number | undefined;

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  /** The cached time. Unsuitable for measuring durations within an iteration. */
  now(): number {
    return this.#cachedMs ?? this.exactNow();
  }

  /** Reads the clock and updates the cache. */
  exactNow(): number {
    if (this.#cachedMs === undefined) this.#timers.soon(this.#invalidate);
    return this.#cachedMs = this.#timers.now();
  }

  after(delayMs: number, run: () => void): () => void {
    return this.#timers.after(delayMs, run);
  }

  soon(run: () => void): void {
    this.#timers.soon(run);
  }

  readonly #invalidate = (): void => {
    this.#cachedMs = undefined;
  };
}
