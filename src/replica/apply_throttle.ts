/**
 * Adapts the batch size to the speed of the state machine. Applying blocks the event loop, so 512 commands of
 * 1 ms each would depose the leader, and then its successor.
 *
 * Only long commands can pause, so the throttle limits the batches that a leader creates. Between batches,
 * it decides whether the flush continues.
 *
 * @module
 */
import { MAX_COMMITTED } from "../raft/mod.ts";

const TARGET_BATCH_MS = 10;
/**
 * Yield after a batch that takes this long. Yielding after every full batch would cost a seventh of the
 * throughput.
 */
const SLOW_BATCH_MS = 1.5 * TARGET_BATCH_MS;
/** Bounds each adjustment, because one slow batch may just be a process pause. */
const MAX_SHRINK_FACTOR = 8;
const MAX_GROWTH_FACTOR = 2;
/**
 * Even a long iteration applies up to one batch for this long; otherwise appending would outpace applying.
 */
const MIN_APPLY_MS = 3;
/** Roughly 10 ms of work. Bounds a flush when no clock is available. */
const MAX_APPLIED_PER_FLUSH = 4_096;

export class ApplyThrottle {
  readonly #maxCount: number;
  #count: number;
  #flushedCommitIndex = 0;
  /** The index that the current flush may reach even in a long iteration. */
  #guaranteedUpTo = 0;
  #flushUpTo = 0;
  #appliedMs = 0;
  #shouldYield = false;

  /** @param maxCount the batch size for a fast state machine */
  constructor(maxCount = MAX_COMMITTED) {
    this.#count = this.#maxCount = maxCount;
  }

  /** The current limit on commands per batch. */
  get count(): number {
    return this.#count;
  }

  get shouldYield(): boolean {
    return this.#shouldYield;
  }

  beginFlush(lastApplied: number, commitIndex: number): void {
    // Allow at least the newly committed entries. With a slow disk, iterations are few and large, and a fixed
    // limit would let the apply lag grow without bound.
    const newCount = Math.max(0, commitIndex - this.#flushedCommitIndex);
    this.#guaranteedUpTo = lastApplied + this.#count;
    this.#flushUpTo = lastApplied + newCount + MAX_APPLIED_PER_FLUSH;
    this.#appliedMs = 0;
    this.#shouldYield = false;
  }

  /** Whether the current flush may apply another batch. */
  mayContinue(lastApplied: number, isIterationLong: () => boolean): boolean {
    if (lastApplied < this.#guaranteedUpTo && this.#appliedMs < MIN_APPLY_MS) return true;
    return lastApplied < this.#flushUpTo && !isIterationLong();
  }

  endFlush(commitIndex: number): void {
    this.#flushedCommitIndex = commitIndex;
  }

  /** Part of a long command, which says nothing about the cost of others. */
  recordSlice(): void {
    this.#shouldYield = true;
  }

  /**
   * `count` excludes deduplicated retries, which are cheap and would skew the estimate after each election.
   */
  recordBatch(count: number, durationMs: number): void {
    this.#appliedMs += durationMs;
    this.#shouldYield ||= durationMs > SLOW_BATCH_MS;
    if (count === 0) return;
    const idealCount = Math.max(count * TARGET_BATCH_MS / durationMs, this.#count / MAX_SHRINK_FACTOR, 1);
    this.#count = Math.floor(Math.min(idealCount, this.#count * MAX_GROWTH_FACTOR, this.#maxCount));
  }
}
