/**
 * A map whose keys are bytes, for the keys of one command. To make a string of each took a seventh of a large atomic.
 *
 * @module
 */
import { compareBytes } from "../../packraft/bytes/byte_order.ts";
import { keyHash } from "./engine/key_index.ts";

export class KeyMap<Value> {
  readonly #hashSeed: number;
  /** A key has the first free slot from its hash on. */
  readonly #slots = new Map<number, { readonly key: Uint8Array; readonly value: Value }>();

  /** @param hashSeed a number that clients do not know */
  constructor(hashSeed: number) {
    this.#hashSeed = hashSeed;
  }

  get(key: Uint8Array): Value | undefined {
    return this.#slots.get(this.#slotOf(key))?.value;
  }

  /** The key is not copied. */
  set(key: Uint8Array, value: Value): void {
    this.#slots.set(this.#slotOf(key), { key, value });
  }

  #slotOf(key: Uint8Array): number {
    for (let slot = keyHash(this.#hashSeed, key, 0, key.length) | 0;; slot++) {
      const known = this.#slots.get(slot);
      if (known === undefined || compareBytes(known.key, key) === 0) return slot;
    }
  }
}
