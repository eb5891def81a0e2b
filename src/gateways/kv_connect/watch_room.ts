/**
 * Limits the watches of all tokens together. Deno's server takes so much for each open answer that they would else be
 * most of a node's memory (decision 0064).
 *
 * @module
 */
import { Refusal } from "../http/mod.ts";

/** What a watch takes, even of a key without a value. Three quarters of it are in Deno's server. */
const WATCH_BYTES = 64 * 1024;
/** A token may have so many watches however full the room is: else one could keep all others from watching. */
const OWN_WATCHES = 64;

export class WatchRoom {
  readonly limitBytes: number;
  readonly #countsByHolder = new WeakMap<object, number>();
  #bytes = 0;

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes;
  }

  /** What counts now. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Counts a watch until the returned function is called, once.
   *
   * @param holder the same object for all watches of a token
   * @throws {Refusal} if there is no room for it
   */
  take(holder: object): () => void {
    const isFull = this.#bytes + WATCH_BYTES > this.limitBytes;
    if (isFull && (this.#countsByHolder.get(holder) ?? 0) >= OWN_WATCHES) {
      const maxCount = Math.floor(this.limitBytes / WATCH_BYTES);
      throw new Refusal(
        "overloaded",
        `this node has no room for more than ${maxCount} watches; use another node, or raise limits.memory_bytes`,
      );
    }
    this.#count(holder, 1);
    return () => this.#count(holder, -1);
  }

  #count(holder: object, sign: 1 | -1): void {
    this.#bytes += sign * WATCH_BYTES;
    this.#countsByHolder.set(holder, (this.#countsByHolder.get(holder) ?? 0) + sign);
  }
}
