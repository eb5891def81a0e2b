/**
 * How many commands the state machine can apply in one go. Meanwhile the node hears nobody, so 512 commands of a
 * millisecond each would cost a leader its leadership, and the next one too.
 *
 * It limits the batches that a leader makes, because a batch is applied whole. Between two batches it says whether the
 * flush goes on.
 *
 * @module
 */
import { MAX_COMMITTED } from "../raft/mod.ts";

const AIMED_MS = 10;
/** A batch that took this long is followed by a rest. After every full batch, rests would cost a seventh of the writes. */
const OVERLONG_MS = 1.5 * AIMED_MS;
/** The count changes by these factors at most. One slow go may have been a pause of the process. */
const MOST_SHRINKING = 8;
const MOST_GROWTH = 2;
/** Even a turn that is long already applies one go, for up to this time. Else it would log faster than it applies. */
const LEAST_MS = 3;
/** This many entries take some ten milliseconds, where no clock is asked. Then other inputs have their turn. */
const MAX_APPLIED_PER_FLUSH = 4_096;

export class ApplyPace {
  readonly #maxCount: number;
  #count: number;
  #flushedCommitIndex = 0;
  /** The present flush: where its first go ends, where it ends at the latest, and for how long it has applied. */
  #goUpTo = 0;
  #flushUpTo = 0;
  #appliedMs = 0;
  #needsRest = false;

  /** @param maxCount what a quick machine gets */
  constructor(maxCount = MAX_COMMITTED) {
    this.#count = this.#maxCount = maxCount;
  }

  /** The most commands in one go. */
  get count(): number {
    return this.#count;
  }

  get needsRest(): boolean {
    return this.#needsRest;
  }

  beginFlush(lastApplied: number, commitIndex: number): void {
    // At least as many as have come: behind a slow disk few turns bring many, and the state would lag ever more.
    const newCount = Math.max(0, commitIndex - this.#flushedCommitIndex);
    this.#goUpTo = lastApplied + this.#count;
    this.#flushUpTo = lastApplied + newCount + MAX_APPLIED_PER_FLUSH;
    this.#appliedMs = 0;
    this.#needsRest = false;
  }

  /** Whether the present flush applies another batch. */
  mayGoOn(lastApplied: number, isTurnLong: () => boolean): boolean {
    if (lastApplied < this.#goUpTo && this.#appliedMs < LEAST_MS) return true;
    return lastApplied < this.#flushUpTo && !isTurnLong();
  }

  endFlush(commitIndex: number): void {
    this.#flushedCommitIndex = commitIndex;
  }

  /** The machine has carried out `count` commands. Retries do not count: they are quick, and come after each election. */
  note(count: number, tookMs: number): void {
    this.#appliedMs += tookMs;
    this.#needsRest ||= tookMs > OVERLONG_MS;
    if (count === 0) return;
    const fitting = Math.max(count * AIMED_MS / tookMs, this.#count / MOST_SHRINKING, 1);
    this.#count = Math.floor(Math.min(fitting, this.#count * MOST_GROWTH, this.#maxCount));
  }
}
