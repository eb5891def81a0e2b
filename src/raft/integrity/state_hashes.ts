/**
 * The hashes of the state machine after the entries that were applied last, one for each.
 *
 * @module
 */

/** Some seconds of the fastest load: enough to find the first difference while writes go on. */
const KEPT = 65_536;

/** A search keeps away from so many of the oldest hashes: writes would push them out before it has its answers. */
const FADING = KEPT / 4;

export class StateHashes {
  #hashes = new Uint32Array(256);
  /** The hashes after the entries from `#after + 1` to `#upTo` are known. */
  #after = 0;
  #upTo = 0;

  /** The highest index whose hash is not known any more. */
  get after(): number {
    return this.#after;
  }

  /** The hashes after this index are known, and will be for a while. */
  get lastingAfter(): number {
    return Math.max(this.#after, this.#upTo - KEPT + FADING);
  }

  /** Notes the hash after the entry at `index`. If it does not follow the last one, the list begins anew. */
  note(index: number, hash: number): void {
    if (index !== this.#upTo + 1) this.#after = index - 1;
    if (index - this.#after > this.#hashes.length) this.#grow();
    this.#hashes[index % this.#hashes.length] = hash;
    this.#upTo = index;
    this.#after = Math.max(this.#after, index - this.#hashes.length);
  }

  /** The hash after the entry at `index`, if it is known. */
  at(index: number): number | undefined {
    if (index <= this.#after || index > this.#upTo) return undefined;
    return this.#hashes[index % this.#hashes.length];
  }

  /** The list grows as needed: most clusters are small and quiet, and need not hold memory for a fast one. */
  #grow(): void {
    if (this.#hashes.length >= KEPT) return;
    const larger = new Uint32Array(this.#hashes.length * 4);
    for (let index = this.#after + 1; index <= this.#upTo; index++) {
      larger[index % larger.length] = this.#hashes[index % this.#hashes.length] ?? 0;
    }
    this.#hashes = larger;
  }
}
