/**
 * Orders a client's writes after the reads that determine where its new watches start. Sending the read first is not
 * enough: a linearizable read may include a concurrent write, and the watch would then skip that write.
 *
 * @module
 */
import { Fifo } from "../../../packraft/mod.ts";

interface Barrier {
  released: boolean;
  readonly sends: Set<() => void>;
}

/** A write waits only for the barriers that precede it, so a steady stream of new watches cannot starve it. */
export class WriteBarriers {
  readonly #barriers = new Fifo<Barrier>();

  get isBlocking(): boolean {
    return this.#barriers.length > 0;
  }

  /** Adds a barrier and returns the idempotent function that releases it. */
  add(): () => void {
    const barrier: Barrier = { released: false, sends: new Set() };
    this.#barriers.push(barrier);
    return () => {
      barrier.released = true;
      while (this.#barriers.first?.released) {
        for (const send of this.#barriers.first.sends) send();
        this.#barriers.shift();
      }
    };
  }

  /** Calls `send` once all current barriers are released. Requires `isBlocking`. Returns a function that cancels it. */
  defer(send: () => void): () => void {
    const sends = this.#barriers.last?.sends.add(send);
    return () => sends?.delete(send);
  }
}
