/**
 * One timer for a deadline that moves. The server says when it needs to be woken next, so nothing has to poll.
 *
 * @module
 */
import type { Timers } from "../platform.ts";

export class Alarm {
  readonly #ring: () => void;
  readonly #timers: Pick<Timers, "now" | "after">;
  #cancelTimer: (() => void) | undefined;
  /** The last deadline that was set, and the time for which the timer is set. */
  #deadlineMs = Infinity;
  #armedForMs = Infinity;

  constructor(ring: () => void, timers: Pick<Timers, "now" | "after">) {
    this.#ring = ring;
    this.#timers = timers;
  }

  /**
   * Rings once, at `deadlineMs`. If the deadline moves to a later time, the timer stays as it is: a follower moves it
   * with every message of its leader. A timer that rings too early and is set again costs less than a new timer for
   * each message.
   */
  setBy(deadlineMs: number): void {
    this.#deadlineMs = deadlineMs;
    if (deadlineMs < this.#armedForMs) this.#arm();
  }

  cancel(): void {
    this.#cancelTimer?.();
    this.#armedForMs = Infinity;
  }

  #arm(): void {
    this.cancel();
    this.#armedForMs = this.#deadlineMs;
    // Rounded up: a timer that rings a fraction early would ring again at once, several times.
    const delayMs = Math.max(0, Math.ceil(this.#deadlineMs - this.#timers.now()));
    this.#cancelTimer = this.#timers.after(delayMs, () => {
      this.#armedForMs = Infinity;
      if (this.#timers.now() < this.#deadlineMs) this.#arm();
      else this.#ring();
    });
  }
}
