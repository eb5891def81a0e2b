/**
 * Calls that sleep for a time, unless they are woken before.
 *
 * @module
 */
import type { EventPlatform } from "../transport/event_platform.ts";

export type Timers = Pick<EventPlatform, "after" | "soon">;

export class Sleepers {
  readonly #platform: Timers;
  /** What wakes each call, with its signal, in the order in which they came. */
  readonly #wakers = new Map<() => void, AbortSignal | undefined>();

  constructor(platform: Timers) {
    this.#platform = platform;
  }

  /** Calls `goOn` in a step of its own: after `ms`, or when the call is woken. Returns what wakes it. */
  add(ms: number, goOn: () => void, signal?: AbortSignal): () => void {
    const wake = () => {
      if (!this.#wakers.delete(wake)) return;
      cancel();
      this.#platform.soon(goOn);
    };
    // Timers count whole milliseconds. One that rings a fraction early would leave some time, and the caller would
    // use it.
    const cancel = this.#platform.after(Math.ceil(Math.max(0, ms)), wake);
    this.#wakers.set(wake, signal);
    return wake;
  }

  /** Wakes the first call that is still wanted, and the aborted ones before it. Returns whether there was one. */
  wakeFirst(): boolean {
    for (const [wake, signal] of this.#wakers) {
      wake();
      if (signal?.aborted !== true) return true;
    }
    return false;
  }

  wakeAll(): void {
    for (const wake of this.#wakers.keys()) wake();
  }
}
