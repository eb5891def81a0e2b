/**
 * The wall clock of a simulated host. It is skewed by up to an hour and occasionally stepped. One host per
 * cluster is off by years.
 *
 * @module
 */
import type { EventQueue } from "./event_queue.ts";
import type { Random } from "./random.ts";

/** The start of every simulation: 1 January 2026. */
export const SIM_EPOCH_MS = 1_767_225_600_000;
/** The largest error of a wall clock in either direction, except for the one clock that is off by years. */
export const MAX_WALL_SKEW_MS = 3_600_000;
const EXTREME_SKEW_MS = 30 * 365 * 86_400_000;

export class WallClock {
  readonly #queue: EventQueue;
  readonly #random: Random;
  readonly #rangeMs: number;
  #skewMs = 0;

  constructor(queue: EventQueue, random: Random, hasExtremeSkew: boolean) {
    this.#queue = queue;
    this.#random = random;
    this.#rangeMs = hasExtremeSkew ? EXTREME_SKEW_MS : MAX_WALL_SKEW_MS;
    this.step();
  }

  get nowMs(): number {
    return Math.floor(SIM_EPOCH_MS + this.#queue.nowMs + this.#skewMs);
  }

  /** Sets the clock to the true time, or `skewMs` ahead of it. */
  synchronize(skewMs = 0): void {
    this.#skewMs = skewMs;
  }

  /** Steps the clock to a new random skew. */
  step(): void {
    this.#skewMs = this.#random.between(-this.#rangeMs, this.#rangeMs);
  }
}
