/**
 * Looks up the time once for all that happens in one turn: when one read brings hundreds of answers, the hundreds of
 * requests that follow begin at the same time.
 *
 * @module
 */
import type { ClientPlatform } from "./platform.ts";

const SETTLED = Promise.resolve();

/** Does what `queueMicrotask` does, without its call into the runtime. */
export function atEndOfTurn(run: () => void): void {
  SETTLED.then(run);
}

export class TurnClock {
  readonly #platform: ClientPlatform;
  #turnMs: number | undefined;

  constructor(platform: ClientPlatform) {
    this.#platform = platform;
  }

  /** A time in milliseconds that never goes back. */
  now(): number {
    if (this.#turnMs === undefined) {
      this.#turnMs = this.#platform.now();
      atEndOfTurn(this.#forget);
    }
    return this.#turnMs;
  }

  readonly #forget = (): void => {
    this.#turnMs = undefined;
  };
}
