/**
 * A list that grows at its end and can be cut at both, in chunks. An array copies all it has when it grows. With
 * millions of entries in the log, that stopped all nodes at the same moment, for as long as an election timeout.
 *
 * @module
 */

const CHUNK_BITS = 12;
const CHUNK_MASK = (1 << CHUNK_BITS) - 1;

export class ChunkedList<Item> {
  readonly #chunks: Item[][] = [];
  /** Where the list begins in its first chunk. */
  #offset = 0;
  #length = 0;

  get length(): number {
    return this.#length;
  }

  /** The item at `place`, from 0; undefined outside. */
  at(place: number): Item | undefined {
    if (place < 0 || place >= this.#length) return undefined;
    const at = this.#offset + place;
    return this.#chunks[at >>> CHUNK_BITS]?.[at & CHUNK_MASK];
  }

  /** Replaces an item. There must be one at `place`. */
  set(place: number, item: Item): void {
    const at = this.#offset + place;
    (this.#chunks[at >>> CHUNK_BITS] ??= [])[at & CHUNK_MASK] = item;
  }

  push(item: Item): void {
    this.set(this.#length++, item);
  }

  /** Removes all but the first `count`. Removed items stay in memory while their chunk does, here and in `dropFirst`. */
  truncate(count: number): void {
    this.#length = count;
    this.#chunks.splice(((this.#offset + count) >>> CHUNK_BITS) + 1);
  }

  /** Removes the first `count`. */
  dropFirst(count: number): void {
    const at = this.#offset + count;
    this.#chunks.splice(0, at >>> CHUNK_BITS);
    this.#offset = at & CHUNK_MASK;
    this.#length -= count;
  }
}
