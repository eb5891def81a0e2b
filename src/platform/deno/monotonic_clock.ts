/**
 * A clock that continues while the machine sleeps. It combines two clocks that each lack something: `performance.now()`
 * stands still with the machine (on Linux and macOS), and somebody may set the time of day.
 *
 * While the machine runs, the time of day is ahead of the other clock by a constant amount. If that amount grows, the
 * machine has slept or somebody has set the clock forward. Nobody can tell which, so it counts as sleep: ages then look
 * too large until the next answer of the leader. If the amount shrinks, somebody has set the clock back, and the steady
 * clock ignores that.
 *
 * @module
 */

/** `Date.now()` gives whole milliseconds, so the difference varies by one without any sleep. */
const TOLERANCE_MS = 2;

export class SteadyClock {
  readonly #runningMs: () => number;
  readonly #timeOfDayMs: () => number;
  /** The greatest lead of the time of day since the clock was last set back. */
  #aheadMs: number;
  #sleptMs = 0;

  /** @param runningMs a clock that never goes back; `timeOfDayMs` may */
  constructor(runningMs: () => number, timeOfDayMs: () => number) {
    this.#runningMs = runningMs;
    this.#timeOfDayMs = timeOfDayMs;
    this.#aheadMs = timeOfDayMs() - runningMs();
  }

  get nowMs(): number {
    const runningMs = this.#runningMs();
    const aheadMs = this.#timeOfDayMs() - runningMs;
    if (aheadMs > this.#aheadMs) {
      this.#sleptMs += aheadMs - this.#aheadMs;
      this.#aheadMs = aheadMs;
    } else if (aheadMs < this.#aheadMs - TOLERANCE_MS) {
      this.#aheadMs = aheadMs;
    }
    return runningMs + this.#sleptMs;
  }
}
