/**
 * Makes a load begin a steady number of requests a second, as long as the cluster keeps up.
 *
 * @module
 */

/**
 * How far a load catches up after a delay. So a late timer loses nothing, and a cluster that has stalled is not
 * flooded.
 */
const CATCH_UP_MS = 100;

export class Pace {
  readonly #everyMs: number;
  #nextMs: number;

  constructor(perSecond: number, nowMs: number) {
    this.#everyMs = 1_000 / perSecond;
    this.#nextMs = nowMs;
  }

  /** Takes the next turn. Returns how long to wait for it, in ms. */
  waitMs(nowMs: number): number {
    const turnMs = Math.max(this.#nextMs, nowMs - CATCH_UP_MS);
    this.#nextMs = turnMs + this.#everyMs;
    return Math.max(0, turnMs - nowMs);
  }
}
