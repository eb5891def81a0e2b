/**
 * The pages of a snapshot on their way into a state: each is taken once, by whoever it is for.
 *
 * A machine may walk the pages as it likes, and stop early. That must not close them: pages that are left over are a
 * mistake that has to be noticed, and the source checks all pages up to the last.
 *
 * @module
 */
import { crc32 } from "../../packraft/mod.ts";

/** One number for all bytes of these pages. */
export function checksumOf(pages: Iterable<Uint8Array>): number {
  let checksum = 0;
  for (const page of pages) checksum = crc32(page, checksum);
  return checksum;
}

export class PageSource implements Iterable<Uint8Array> {
  /** {@linkcode checksumOf} the pages that were taken since this was 0. */
  checksum = 0;
  readonly #pages: Iterator<Uint8Array>;
  #isOver = false;
  #hasFailed = false;

  constructor(pages: Iterable<Uint8Array>) {
    this.#pages = pages[Symbol.iterator]();
  }

  /** Whether the source of the pages has thrown: then its error is the one that counts. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  /** The next page, or undefined after the last. */
  next(): Uint8Array | undefined {
    if (this.#isOver) return undefined;
    try {
      const { done, value } = this.#pages.next();
      this.#isOver = done === true;
      if (done === true) return undefined;
      this.checksum = crc32(value, this.checksum);
      return value;
    } catch (error) {
      this.#isOver = true;
      this.#hasFailed = true;
      throw error;
    }
  }

  /** What is left of them. */
  [Symbol.iterator](): Iterator<Uint8Array, undefined> {
    return {
      next: () => {
        const value = this.next();
        return value === undefined ? { done: true, value } : { done: false, value };
      },
    };
  }

  /** Nobody wants the rest. */
  close(): void {
    if (!this.#isOver) this.#pages.return?.();
    this.#isOver = true;
  }
}
