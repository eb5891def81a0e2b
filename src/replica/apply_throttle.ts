/**
 * Adapts the batch size to the speed of the state machine. Applying blocks the event loop, so 512 commands of
 * 1 ms each would depose the leader, and then its successor.
 *
 * Applying a batch can pause only inside a long command, so the throttle limits the size of the batches that
 * a leader creates.
 *
 * @module
 */
import { MAX_COMMITTED } from "../raft/mod.ts";

/**
 * One measurement divides the batch size by at most this factor, because one slow batch may just be a process
 * pause.
 */
const MAX_SHRINK_FACTOR = 8;
const MAX_GROWTH_FACTOR = 2;

export class ApplyThrottle {
  readonly #maxCount: number;
  #count: number;

  /**
   * @param batchMs the target duration of a batch
   * @param maxCount the batch size for a fast state machine
   */
  constructor(readonly batchMs = Infinity, maxCount = MAX_COMMITTED) {
    this.#count = this.#maxCount = maxCount;
  }

  /** The current limit on commands per batch. */
  get count(): number {
    return this.#count;
  }

  /**
   * Adjusts the batch size after `count` commands took `durationMs` to apply. `count` excludes deduplicated
   * retries, which are cheap and would skew the estimate after each election.
   */
  recordBatch(count: number, durationMs: number): void {
    if (count === 0) return;
    const idealCount = Math.max(count * this.batchMs / durationMs, this.#count / MAX_SHRINK_FACTOR, 1);
    this.#count = Math.floor(Math.min(idealCount, this.#count * MAX_GROWTH_FACTOR, this.#maxCount));
  }
}
