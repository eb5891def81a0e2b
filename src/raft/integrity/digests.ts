/**
 * A ring buffer of the state machine's digest after each recently applied entry.
 *
 * @module
 */

/**
 * The maximum number of digests that are kept. That is a few seconds' worth at peak load, enough to find the
 * first divergent entry while writes continue.
 */
const CAPACITY = 65_536;

/**
 * How many of the newest digests a search for a divergence may use. Older ones could be evicted before the
 * search finishes.
 */
export const STABLE_DIGEST_COUNT = CAPACITY * 3 / 4;

export class Digests {
  #digests = new Uint32Array(256);
  /** The buffer holds the digests for the log indexes in `(#after, #upTo]`. */
  #after = 0;
  #upTo = 0;

  /** The log index just before the oldest digest that is still held. */
  get after(): number {
    return this.#after;
  }

  /** Digests after this index are not about to be evicted. */
  get stableAfter(): number {
    return Math.max(this.#after, this.#upTo - STABLE_DIGEST_COUNT);
  }

  /** Records the digest at `index`. A non-consecutive index discards all earlier digests. */
  record(index: number, digest: number): void {
    if (index !== this.#upTo + 1) this.#after = index - 1;
    if (index - this.#after > this.#digests.length) this.#grow();
    this.#digests[index % this.#digests.length] = digest;
    this.#upTo = index;
    this.#after = Math.max(this.#after, index - this.#digests.length);
  }

  at(index: number): number | undefined {
    if (index <= this.#after || index > this.#upTo) return undefined;
    return this.#digests[index % this.#digests.length];
  }

  /**
   * Enlarges the ring buffer, up to `CAPACITY`. It starts small, because most clusters never need the full
   * capacity.
   */
  #grow(): void {
    if (this.#digests.length >= CAPACITY) return;
    const larger = new Uint32Array(this.#digests.length * 4);
    for (let index = this.#after + 1; index <= this.#upTo; index++) {
      larger[index % larger.length] = this.#digests[index % this.#digests.length] ?? 0;
    }
    this.#digests = larger;
  }
}
