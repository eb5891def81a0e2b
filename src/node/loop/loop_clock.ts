/**
 * Looks up the time once for all that happens in one turn. For one message, its connection, the link to its sender and
 * the write of the answer each note the time. To read the clock for each would make a lone put 3 % dearer.
 *
 * @module
 */
import type { Timers } from "../platform.ts";

export class TurnClock implements Timers {
  readonly #timers: Timers;
  #turnMs: number | undefined;

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  /** A time of this turn. It cannot measure how long something takes within a turn. */
  now(): number {
    return this.#turnMs ?? this.exactNow();
  }

  /** Reads the clock. The rest of the turn goes by this time. */
  exactNow(): number {
    if (this.#turnMs === undefined) this.#timers.soon(this.#forget);
    return this.#turnMs = this.#timers.now();
  }

  after(delayMs: number, run: () => void): () => void {
    return this.#timers.after(delayMs, run);
  }

  soon(run: () => void): void {
    this.#timers.soon(run);
  }

  readonly #forget = (): void => {
    this.#turnMs = undefined;
  };
}
