/**
 * The memory that one client's lists may fill ahead of their loops.
 *
 * @module
 */
import type { PageQueue } from "./page_queue.ts";

/** The unconsumed bytes, of all of a client's lists together, at which they stop reading. */
export const READ_AHEAD_BYTES = 128 * 1024 * 1024;

/**
 * Pauses the streams that share a budget. A loop that was abandoned without `return()` never frees its part,
 * and it cannot be told from a slow one. So even when the budget is spent, each of n streams may buffer 1/2n
 * of it, and the total grows only with the logarithm of n.
 */
export class ReadAheadBudget {
  /** Weak, so that the budget neither retains an abandoned stream nor counts one that was collected. */
  readonly #streams = new Set<WeakRef<PageQueue>>();

  /** Counts `stream` until the returned function is called. */
  add(stream: PageQueue): () => void {
    const reference = new WeakRef(stream);
    this.#streams.add(reference);
    return () => {
      if (this.#streams.delete(reference)) this.update();
    };
  }

  /** Pauses or resumes every stream. Call it whenever one's `bufferedBytes` changes. */
  update(): void {
    const streams: PageQueue[] = [];
    for (const reference of this.#streams) {
      const stream = reference.deref();
      if (stream === undefined) this.#streams.delete(reference);
      else streams.push(stream);
    }
    const totalBytes = streams.reduce((sum, { bufferedBytes }) => sum + bufferedBytes, 0);
    const guaranteedBytes = READ_AHEAD_BYTES / (2 * streams.length);
    for (const { bufferedBytes, maxBytes, source } of streams) {
      // A stream that was given a higher limit than the budget may use it.
      const isSpent = totalBytes > Math.max(READ_AHEAD_BYTES, maxBytes);
      source?.setPaused(bufferedBytes > maxBytes || (isSpent && bufferedBytes > guaranteedBytes));
    }
  }
}
