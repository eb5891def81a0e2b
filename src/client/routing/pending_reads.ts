/**
 * Reads that any node may serve wait here when none has served them. They ask again one at a time, and when one is served
 * all go on. A thousand that each asked by themselves took the processors that the election needed.
 *
 * They do not wait for the search for the leader: followers can serve them while this client cannot reach the leader.
 * Nor does one wait for the end of another, whose question may be the only one that takes too long.
 *
 * @module
 */
import { Sleepers, type Timers } from "./sleepers.ts";

/** The time between two reads that ask again. */
const GAP_MS = 20;

export class WaitingReads {
  readonly #platform: Timers;
  readonly #sleepers: Sleepers;
  /** Undefined if the next read may ask at once. */
  #cancelGap: (() => void) | undefined;

  constructor(platform: Timers) {
    this.#platform = platform;
    this.#sleepers = new Sleepers(platform);
  }

  /** Calls `goOn` when it is this read's turn, or after `maxMs`. */
  wait(maxMs: number, signal: AbortSignal | undefined, goOn: () => void): void {
    this.#sleepers.add(maxMs, goOn, signal);
    if (this.#cancelGap === undefined) this.#wakeNext();
  }

  /** Ends all waits, because a node serves reads or the client closes. */
  open(): void {
    if (this.#cancelGap === undefined) return;
    this.#cancelGap();
    this.#cancelGap = undefined;
    this.#sleepers.wakeAll();
  }

  readonly #wakeNext = (): void => {
    this.#cancelGap = this.#sleepers.wakeFirst() ? this.#platform.after(GAP_MS, this.#wakeNext) : undefined;
  };
}
