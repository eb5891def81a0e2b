/**
 * A set of timed waits that can be woken early.
 *
 * @module
 */
import type { EventPlatform } from "../transport/event_platform.ts";

export type Timers = Pick<EventPlatform, "after" | "soon">;

export class Sleepers {
  readonly #platform: Timers;
  /** Wake functions and their calls' signals, in arrival order. */
  readonly #wakers = new Map<() => void, AbortSignal | undefined>();

  constructor(platform: Timers) {
    this.#platform = platform;
  }

  /** Calls `resume` asynchronously after `ms`, or earlier if woken. Returns the wake function. */
  add(ms: number, resume: () => void, signal?: AbortSignal): () => void {
    const wake = () => {
      if (!this.#wakers.delete(wake)) return;
      cancel();
      this.#platform.soon(resume);
    };
    // Round up. A call that sleeps until its deadline must not wake a fraction of a millisecond before it, or
    // it would make one more attempt instead of timing out.
    const cancel = this.#platform.after(Math.ceil(Math.max(0, ms)), wake);
    this.#wakers.set(wake, signal);
    return wake;
  }

  /** Wakes calls up to and including the first that is not aborted. Returns whether there was one. */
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
