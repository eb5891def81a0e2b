/**
 * Finds the least of many items, any of which can be removed at any time. It is a binary heap whose items know their
 * positions.
 *
 * @module
 */

export interface HeapItem {
  /** The position in the heap. Only the heap may change it. */
  place: number;
}

export class Heap<Item extends HeapItem> {
  readonly #items: Item[] = [];
  readonly #compare: (a: Item, b: Item) => number;

  /**
   * @param compare below 0 if `a` comes before `b`; never 0 for two different items, or chance would decide their order
   */
  constructor(compare: (a: Item, b: Item) => number) {
    this.#compare = compare;
  }

  get size(): number {
    return this.#items.length;
  }

  get first(): Item | undefined {
    return this.#items[0];
  }

  /** All items, in no order. */
  items(): readonly Item[] {
    return this.#items;
  }

  /** The items that are wanted, in no order. No item may be wanted that comes after an unwanted one. */
  *firstWhile(isWanted: (item: Item) => boolean): Generator<Item> {
    const places = [0];
    for (let place = places.pop(); place !== undefined; place = places.pop()) {
      const item = this.#items[place];
      if (item === undefined || !isWanted(item)) continue;
      yield item;
      places.push(2 * place + 1, 2 * place + 2);
    }
  }

  add(item: Item): void {
    this.#items.push(item);
    this.#rise(item, this.#items.length - 1);
  }

  remove(item: Item): void {
    const { place } = item;
    if (this.#items[place] !== item) throw new RangeError("what is not in a heap cannot be removed from it");
    const last = this.#items.pop();
    if (last !== undefined && last !== item) this.#settle(last, place);
  }

  /** Call this when the position of the item in the order has changed. */
  moved(item: Item): void {
    this.#settle(item, item.place);
  }

  /** An item that fills a gap mostly belongs near the bottom. To begin there saves half of the comparisons. */
  #settle(item: Item, gap: number): void {
    this.#rise(item, this.#sinkGap(gap));
  }

  #rise(item: Item, place: number): void {
    while (place > 0) {
      const parentPlace = (place - 1) >>> 1;
      const parent = this.#items[parentPlace];
      if (parent === undefined || this.#compare(parent, item) < 0) break;
      this.#put(parent, place);
      place = parentPlace;
    }
    this.#put(item, place);
  }

  /** Moves a gap down to the bottom, and returns where it is then. */
  #sinkGap(place: number): number {
    while (true) {
      let childPlace = 2 * place + 1;
      let child = this.#items[childPlace];
      if (child === undefined) return place;
      const sibling = this.#items[childPlace + 1];
      if (sibling !== undefined && this.#compare(sibling, child) < 0) {
        child = sibling;
        childPlace++;
      }
      this.#put(child, place);
      place = childPlace;
    }
  }

  #put(item: Item, place: number): void {
    this.#items[place] = item;
    item.place = place;
  }
}
