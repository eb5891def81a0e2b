/**
 * The clocks of a simulated host. The local clock can drift, stop and jump. The host also has an accurate
 * monotonic clock and a wall clock.
 *
 * @module
 */
import type { EventQueue } from "./event_queue.ts";
import type { WallClock } from "./wall_clock.ts";

export class LocalClock {
  readonly wall: WallClock;
  readonly #queue: EventQueue;
  readonly #lacksMonotonicClock: boolean;
  /**
   * The true time at which the clock was last set. The clock read `#localAnchorMs` then, and has run at
   * `#rate` since.
   */
  #anchorMs = 0;
  #localAnchorMs = 0;
  #rate = 1;

  /** @param lacksMonotonicClock if true, monotonic time falls back to the faulty local clock */
  constructor(queue: EventQueue, wall: WallClock, lacksMonotonicClock = false) {
    this.wall = wall;
    this.#queue = queue;
    this.#lacksMonotonicClock = lacksMonotonicClock;
  }

  /** Converts true time to monotonic time. */
  monotonicAt(trueMs: number): number {
    return this.#lacksMonotonicClock ? this.at(trueMs) : trueMs;
  }

  get rate(): number {
    return this.#rate;
  }

  get nowMs(): number {
    return this.at(this.#queue.nowMs);
  }

  /** Converts true time to local time. */
  at(trueMs: number): number {
    return this.#localAnchorMs + (trueMs - this.#anchorMs) * this.#rate;
  }

  /** Converts local time to true time. */
  trueMs(localMs: number): number {
    return this.#anchorMs + (localMs - this.#localAnchorMs) / this.#rate;
  }

  set(localMs: number, rate: number): void {
    this.#anchorMs = this.#queue.nowMs;
    this.#localAnchorMs = localMs;
    this.#rate = rate;
  }
}
