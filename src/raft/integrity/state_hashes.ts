/**
 * A ring buffer of the state machine's hash after each recently applied entry.
 *
 * @module
 */

/** A few seconds at peak load: enough to find the first divergent entry while writes continue. */
const CAPACITY = 65_536;

/** A comparison uses only this many of the newest hashes. The others could be evicted before it finishes. */
export const STABLE_HASH_COUNT = CAPACITY * 3 / 4;

export class StateHashes {
  #hashes = new Uint32Array(256);
  /** Holds the indexes in `(#after, #upTo]`. */
  #after = 0;
  #upTo = 0;

  /** The highest evicted index. */
  get after(): number {
    return this.#after;
  }

  /** Hashes after this index are not about to be evicted. */
  get stableAfter(): number {
    return Math.max(this.#after, this.#upTo - STABLE_HASH_COUNT);
  }

  /** Records the hash at `index`. A non-consecutive index discards all earlier hashes. */
  record(index: number, hash: number): void {
    if (index !== this.#upTo + 1) this.#after = index - 1;
    if (index - this.#after > this.#hashes.length) this.#grow();
    this.#hashes[index % this.#hashes.length] = hash;
    this.#upTo = index;
    this.#after = Math.max(this.#after, index - this.#hashes.length);
  }

  at(index: number): number | undefined {
    if (index <= this.#after || index > this.#upTo) return undefined;
    return this.#hashes[index % this.#hashes.length];
  }

  /** Grows on demand, because most clusters never need the full capacity. */
  #grow(): void {
    if (this.#hashes.length >= CAPACITY) return;
    const larger = new Uint32Array(this.#hashes.length * 4);
    for (let index = this.#after + 1; index <= this.#upTo; index++) {
      larger[index % larger.length] = this.#hashes[index % this.#hashes.length] ?? 0;
    }
    this.#hashes = larger;
  }
}
