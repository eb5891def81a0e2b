/**
 * A map for short-lived values with ascending ids, such as pending requests.
 *
 * Don't keep those in a long-lived `Map` or `Set`. With those, every put through the etcd API moved 2 kB of
 * garbage to V8's old generation, which only a full collection frees. The likely cause is that V8 replaces
 * the hash table as entries come and go, and that each old table points to its entries and to its successor.
 * Once one is in the old generation, the whole chain survives every young collection. This class reuses two
 * arrays instead.
 *
 * @module
 */

/**
 * The minimum number of slots in use before deleted entries are compacted away, so that a small map is not
 * compacted on every delete.
 */
const MIN_COMPACTION_SLOTS = 32;
/** The longest arrays that an empty map keeps for reuse. Longer ones are released when the map empties. */
const MAX_IDLE_SLOTS = 1_024;

/** Like a `Map<number, Value>`, but ids must be added in ascending order. */
export class IdMap<Value extends object> {
  /**
   * The id in each slot, ascending over the first `#slotCount` slots. A deleted entry keeps its id, without a
   * value, until a compaction.
   */
  readonly #ids: number[] = [];
  readonly #values: (Value | undefined)[] = [];
  #slotCount = 0;
  #size = 0;
  #lastId = 0;

  /** The number of entries. */
  get size(): number {
    return this.#size;
  }

  /** Adds a value under the next id, which is never 0, and returns that id. */
  add(value: Value): number {
    this.set(this.#lastId + 1, value);
    return this.#lastId;
  }

  /** Adds a value. @throws RangeError unless `id` is higher than all earlier ones */
  set(id: number, value: Value): void {
    if (id <= this.#lastId) throw new RangeError(`id ${id} added after id ${this.#lastId}`);
    this.#ids[this.#slotCount] = this.#lastId = id;
    this.#values[this.#slotCount++] = value;
    this.#size++;
  }

  /** Returns the value with this id, if any. */
  get(id: number): Value | undefined {
    const slot = this.#find(id);
    return slot < 0 ? undefined : this.#values[slot];
  }

  /** Removes the value with this id, if any. */
  delete(id: number): void {
    const slot = this.#find(id);
    if (slot < 0 || this.#values[slot] === undefined) return;
    this.#values[slot] = undefined;
    if (--this.#size === 0) this.#reset();
    else if (this.#slotCount >= Math.max(MIN_COMPACTION_SLOTS, 4 * this.#size)) this.#compact();
  }

  /** Removes all values. */
  clear(): void {
    this.#values.fill(undefined, 0, this.#slotCount);
    this.#size = 0;
    this.#reset();
  }

  /**
   * Iterates over the values, oldest first. As with a `Map`, entries may be added and deleted during the
   * iteration.
   */
  *values(): Generator<Value, void> {
    for (let slot = 0; slot < this.#slotCount;) {
      const id = this.#ids[slot]!;
      const value = this.#values[slot];
      if (value !== undefined) yield value;
      slot = this.#findSlotAfter(slot, id);
    }
  }

  /** Like `values()`, but only for the values that match, each of which is removed before it is yielded. */
  *takeWhere(matches: (value: Value) => boolean): Generator<Value, void> {
    for (let slot = 0; slot < this.#slotCount;) {
      const id = this.#ids[slot]!;
      const value = this.#values[slot];
      if (value !== undefined && matches(value)) {
        this.delete(id);
        yield value;
      }
      slot = this.#findSlotAfter(slot, id);
    }
  }

  /**
   * Returns the slot after that of `id`, for an iteration that last saw `id` in `slot`. A compaction may have
   * moved or removed `id` since then.
   */
  #findSlotAfter(slot: number, id: number): number {
    return slot < this.#slotCount && this.#ids[slot] === id ? slot + 1 : this.#search(id + 1);
  }

  #find(id: number): number {
    // Recent ids are usually consecutive, so guess the slot from the distance to the last id before
    // searching.
    let slot = this.#slotCount - 1 - (this.#lastId - id);
    if (slot < 0 || slot >= this.#slotCount || this.#ids[slot] !== id) slot = this.#search(id);
    return slot < this.#slotCount && this.#ids[slot] === id ? slot : -1;
  }

  /** Returns the first slot whose id is at least `id`. */
  #search(id: number): number {
    let low = 0;
    for (let high = this.#slotCount; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.#ids[middle]! < id) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #compact(): void {
    let count = 0;
    for (let slot = 0; slot < this.#slotCount; slot++) {
      const value = this.#values[slot];
      if (value === undefined) continue;
      this.#values[slot] = undefined;
      this.#ids[count] = this.#ids[slot]!;
      this.#values[count++] = value;
    }
    this.#slotCount = count;
  }

  #reset(): void {
    this.#slotCount = 0;
    if (this.#ids.length > MAX_IDLE_SLOTS) this.#ids.length = this.#values.length = 0;
  }
}
