/**
 * Makes pauses between frames. A change that ten thousand clients watch needs as many frames. If the node did nothing
 * else meanwhile, the other nodes would take it for dead.
 *
 * @module
 */
import type { Clock } from "../kv_connect/clock.ts";

/** This many frames of the greatest size take some milliseconds to write. */
const FRAMES_IN_A_ROW = 16;

export class FramePace {
  readonly #clock: Clock;
  #left = FRAMES_IN_A_ROW;
  #nextRow: Promise<void> | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves when the next frame may be written. */
  async turn(): Promise<void> {
    while (this.#left === 0) await (this.#nextRow ??= this.#begun());
    this.#left--;
  }

  async #begun(): Promise<void> {
    await new Promise<void>((resolve) => this.#clock.after(0, resolve));
    this.#left = FRAMES_IN_A_ROW;
    this.#nextRow = undefined;
  }
}
