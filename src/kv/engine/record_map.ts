/**
 * A map by the number of a record, in parts. A `Map` copies all it has when it grows or shrinks: with a million items
 * that stopped a node for 58 ms.
 *
 * @module
 */

const PART_BITS = 12;

export class RecordMap<Item> {
  readonly #parts = new Map<number, Map<number, Item>>();

  get(record: number): Item | undefined {
    return this.#parts.get(record >>> PART_BITS)?.get(record);
  }

  set(record: number, item: Item): void {
    const part = this.#parts.get(record >>> PART_BITS) ?? new Map<number, Item>();
    if (part.size === 0) this.#parts.set(record >>> PART_BITS, part);
    part.set(record, item);
  }

  delete(record: number): void {
    const part = this.#parts.get(record >>> PART_BITS);
    if (part?.delete(record) === true && part.size === 0) this.#parts.delete(record >>> PART_BITS);
  }

  /** Items may be deleted meanwhile. Keep it to go on later: a new one must skip the places of all deleted items. */
  *entries(): Generator<[record: number, item: Item], undefined> {
    for (const part of this.#parts.values()) yield* part;
  }
}
