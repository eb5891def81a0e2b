/**
 * A queue with amortized O(1) operations. `Array.shift` becomes O(n) at tens of thousands of items, so
 * draining 200,000 would take minutes.
 *
 * @module
 */

/**
 * The minimum number of consumed slots before the array is compacted, so that a short queue is not copied on
 * every shift.
 */
const MIN_COMPACTION_SLOTS = 32;

/** A first-in, first-out queue. */
export class Fifo<Item> {
  /** The queued items, starting at index `#first`. The slots before it have been consumed. */
  #items: (Item | undefined)[] = [];
  #first = 0;

  /** The number of queued items. */
  get length(): number {
    return this.#items.length - this.#first;
  }

  /** The oldest item. */
  get first(): Item | undefined {
    return this.#items[this.#first];
  }

  /** The newest item. */
  get last(): Item | undefined {
    return this.length === 0 ? undefined : this.#items[this.#items.length - 1];
  }

  /** Iterates over a copy, oldest first. */
  [Symbol.iterator](): Iterator<Item> {
    return (this.#items.slice(this.#first) as Item[])[Symbol.iterator]();
  }

  /** Appends an item. */
  push(item: Item): void {
    this.#items.push(item);
  }

  /** Removes and returns the oldest item. */
  shift(): Item | undefined {
    if (this.length === 0) return undefined;
    const item = this.#items[this.#first];
    this.#items[this.#first++] = undefined; // allow garbage collection
    // Compact only once at least half the slots are unused, so that copying costs O(1) per removed item.
    if (this.#first >= MIN_COMPACTION_SLOTS && this.#first * 2 >= this.#items.length) {
      this.#items = this.#items.slice(this.#first);
      this.#first = 0;
    }
    return item;
  }

  /** Removes all items. */
  clear(): void {
    this.#items = [];
    this.#first = 0;
  }
}
