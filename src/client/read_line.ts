/**
 * Reads that any node may serve wait here when none has served them. They ask again one at a time, and when one is served
 * all go on. A thousand that each asked by themselves took the processors that the election needed.
 *
 * They do not wait for the search for the leader: followers can serve them while this client cannot reach the leader.
 * Nor does one wait for the end of another, whose question may be the only one that takes too long.
 *
 * @module
 */
import type { EventPlatform } from "./event_platform.ts";

/** The time between two reads that ask again. */
const GAP_MS = 20;

export class ReadLine {
  readonly #platform: Pick<EventPlatform, "after" | "soon">;
  /** What wakes each read, with its signal, in the order in which they came. */
  readonly #waiting = new Map<() => void, AbortSignal | undefined>();
  /** Undefined if the next read may ask at once. */
  #cancelGap: (() => void) | undefined;

  constructor(platform: EventPlatform) {
    this.#platform = platform;
  }

  /** Calls `goOn` when it is this read's turn, or after `maxMs`. */
  wait(maxMs: number, signal: AbortSignal | undefined, goOn: () => void): void {
    const wake = () => {
      cancel();
      this.#waiting.delete(wake);
      this.#platform.soon(goOn);
    };
    const cancel = this.#platform.after(Math.ceil(maxMs), wake);
    this.#waiting.set(wake, signal);
    if (this.#cancelGap === undefined) this.#wakeNext();
  }

  /** Ends all waits, because a node serves reads or the client closes. */
  open(): void {
    if (this.#cancelGap === undefined) return;
    this.#cancelGap();
    this.#cancelGap = undefined;
    for (const wake of this.#waiting.keys()) wake();
  }

  readonly #wakeNext = (): void => {
    this.#cancelGap = undefined;
    for (const [wake, signal] of this.#waiting) {
      wake();
      if (signal?.aborted === true) continue; // it asks nobody, so it uses no turn
      this.#cancelGap = this.#platform.after(GAP_MS, this.#wakeNext);
      return;
    }
  };
}
