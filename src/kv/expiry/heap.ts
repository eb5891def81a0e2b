/**
 * An intrusive binary min-heap. Items store their own index, so any item can be removed in O(log n).
 *
 * @module
 */

export interface HeapItem {
  /** Maintained by the heap. */
  heapIndex: number;
}

export class Heap<Item extends HeapItem> {
  readonly #items: Item[] = [];
  readonly #compare: (a: Item, b: Item) => number;

  /**
   * @param compare must never return 0 for distinct items, or their order would depend on insertion order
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

  /** All items, unordered. */
  items(): readonly Item[] {
    return this.#items;
  }

  /** Yields matching items, unordered. The predicate must hold for a prefix of the sorted order. */
  *firstWhile(matches: (item: Item) => boolean): Generator<Item> {
    const pending = [0];
    for (let index = pending.pop(); index !== undefined; index = pending.pop()) {
      const item = this.#items[index];
      if (item === undefined || !matches(item)) continue;
      yield item;
      pending.push(2 * index + 1, 2 * index + 2);
    }
  }

  add(item: Item): void {
    this.#items.push(item);
    this.#siftUp(item, this.#items.length - 1);
  }

  remove(item: Item): void {
    const { heapIndex: index } = item;
    if (this.#items[index] !== item) throw new RangeError("item is not in the heap");
    const last = this.#items.pop();
    if (last !== undefined && last !== item) this.#settle(last, index);
  }

  /** Restores the heap order after an item's priority has changed. */
  update(item: Item): void {
    this.#settle(item, item.heapIndex);
  }

  /**
   * Places an item in the heap, starting from the vacant index `gap`. The gap is first moved down to a leaf:
   * a replacement item usually belongs near the bottom, so starting there halves the comparisons.
   */
  #settle(item: Item, gap: number): void {
    this.#siftUp(item, this.#sinkGap(gap));
  }

  #siftUp(item: Item, index: number): void {
    while (index > 0) {
      const parentIndex = (index - 1) >>> 1;
      const parent = this.#items[parentIndex];
      if (parent === undefined || this.#compare(parent, item) < 0) break;
      this.#put(parent, index);
      index = parentIndex;
    }
    this.#put(item, index);
  }

  /** Moves a gap down to a leaf and returns its new index. */
  #sinkGap(index: number): number {
    while (true) {
      let childIndex = 2 * index + 1;
      let child = this.#items[childIndex];
      if (child === undefined) return index;
      const sibling = this.#items[childIndex + 1];
      if (sibling !== undefined && this.#compare(sibling, child) < 0) {
        child = sibling;
        childIndex++;
      }
      this.#put(child, index);
      index = childIndex;
    }
  }

  #put(item: Item, index: number): void {
    this.#items[index] = item;
    item.heapIndex = index;
  }
}
