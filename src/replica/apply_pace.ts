/**
 * How many commands the state machine can apply in one go. Meanwhile the node hears nobody, so 512 commands of a
 * millisecond each would cost a leader its leadership, and the next one too.
 *
 * It limits what is applied before the node looks at the time again. It also limits the batches that a leader makes,
 * because a batch is applied whole.
 *
 * @module
 */
import { MAX_COMMITTED } from "../raft/mod.ts";

const AIMED_MS = 10;
/** The count changes by these factors at most. One slow go may have been a pause of the process. */
const MOST_SHRINKING = 8;
const MOST_GROWTH = 2;

export class ApplyPace {
  readonly #maxCount: number;
  #count: number;

  /** @param maxCount what a quick machine gets */
  constructor(maxCount = MAX_COMMITTED) {
    this.#count = this.#maxCount = maxCount;
  }

  /** The most commands in one go. */
  get count(): number {
    return this.#count;
  }

  /** The machine has carried out `count` commands. Retries do not count: they are quick, and come after each election. */
  note(count: number, tookMs: number): void {
    if (count === 0) return;
    const fitting = Math.max(count * AIMED_MS / tookMs, this.#count / MOST_SHRINKING, 1);
    this.#count = Math.floor(Math.min(fitting, this.#count * MOST_GROWTH, this.#maxCount));
  }
}
