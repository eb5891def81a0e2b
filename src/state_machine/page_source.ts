/**
 * A single-pass reader of snapshot pages, shared by the replicated state and its state machine.
 *
 * A state machine that stops iterating early must not close the source: leftover pages have to be detected,
 * and the underlying reader validates the snapshot up to its last page.
 *
 * @module
 */
import { crc32 } from "../../packraft/mod.ts";

export function checksumPages(pages: Iterable<Uint8Array>): number {
  let checksum = 0;
  for (const page of pages) checksum = crc32(page, checksum);
  return checksum;
}

/**
 * Strips the item count from the start of a page. A checksum of what remains does not depend on where a build
 * ends its pages.
 */
export function stripItemCount(page: Uint8Array): Uint8Array {
  return page.subarray(4);
}

export class PageSource implements Iterable<Uint8Array> {
  /** Running CRC-32 of the pages read since this was last set to 0. */
  checksum = 0;
  readonly #pages: Iterator<Uint8Array>;
  #done = false;
  #hasFailed = false;

  constructor(pages: Iterable<Uint8Array>) {
    this.#pages = pages[Symbol.iterator]();
  }

  /** Whether the underlying iterator threw. Its error takes precedence over the state machine's. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  /** The next page, or undefined after the last. */
  next(): Uint8Array | undefined {
    if (this.#done) return undefined;
    try {
      const { done, value } = this.#pages.next();
      this.#done = done === true;
      if (done === true) return undefined;
      this.checksum = crc32(value, this.checksum);
      return value;
    } catch (error) {
      this.#done = true;
      this.#hasFailed = true;
      throw error;
    }
  }

  /**
   * Iterates over the remaining pages. The iterator has no `return` method, so that a state machine that
   * stops early does not close the source.
   */
  [Symbol.iterator](): Iterator<Uint8Array, undefined> {
    return {
      next: () => {
        const value = this.next();
        return value === undefined ? { done: true, value } : { done: false, value };
      },
    };
  }

  close(): void {
    if (!this.#done) this.#pages.return?.();
    this.#done = true;
  }
}
