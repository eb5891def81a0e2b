/**
 * A queue that takes the same time for each item, however many wait. `Array.shift` moves all other items once there are
 * some tens of thousands: with 200,000 items that would take minutes.
 *
 * @module
 */

/** This many places of removed items may always stay at the front, so that a short queue is not moved each time. */
const KEPT_GONE = 32;

/** First in, first out. */
export class Fifo<Item> {
  /** Those before `#first` are gone. */
  #items: (Item | undefined)[] = [];
  #first = 0;

  /** How many wait. */
  get length(): number {
    return this.#items.length - this.#first;
  }

  /** The one that has waited for longest. */
  get first(): Item | undefined {
    return this.#items[this.#first];
  }

  /** The one that came last. */
  get last(): Item | undefined {
    return this.length === 0 ? undefined : this.#items[this.#items.length - 1];
  }

  /** From the first to the last. */
  [Symbol.iterator](): Iterator<Item> {
    return (this.#items.slice(this.#first) as Item[])[Symbol.iterator]();
  }

  /** Puts one behind all others. */
  push(item: Item): void {
    this.#items.push(item);
  }

  /** Takes out the first. */
  shift(): Item | undefined {
    if (this.length === 0) return undefined;
    const item = this.#items[this.#first];
    this.#items[this.#first++] = undefined; // or its memory would stay
    // This moves at most as many items as have gone since the last move.
    if (this.#first >= KEPT_GONE && this.#first * 2 >= this.#items.length) {
      this.#items = this.#items.slice(this.#first);
      this.#first = 0;
    }
    return item;
  }

  /** Forgets all. */
  clear(): void {
    this.#items = [];
    this.#first = 0;
  }
}
