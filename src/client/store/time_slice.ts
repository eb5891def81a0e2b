/**
 * Keeps a loop over the client's results from starving the event loop.
 *
 * Suppose that a watch has received 12,000 events, and the application computes for 1 ms on each. Every
 * `await` of that loop is resolved from memory, so no timer would run and no socket would be read for 12 s,
 * and the client's own leases would expire. So each iterator checks `isOver` between two items, and pauses.
 *
 * @module
 */
import type { ClientPlatform } from "../transport/platform.ts";

/** How long the application's code may run before renewals and acknowledgements get their turn. */
export const TIME_SLICE_MS = 50;

const slices = new WeakMap<ClientPlatform, TimeSlice>();

/**
 * Returns the time slice that all loops over results on this platform share. With a slice each, ten
 * concurrent loops would block the timers for 500 ms.
 */
export function getTimeSlice(platform: ClientPlatform): TimeSlice {
  return slices.getOrInsertComputed(platform.base ?? platform, () => new TimeSlice(platform));
}

export class TimeSlice {
  readonly #platform: ClientPlatform;
  #endMs: number;
  #pausing: Promise<void> | undefined;

  constructor(platform: ClientPlatform) {
    this.#platform = platform;
    this.#endMs = platform.now() + TIME_SLICE_MS;
  }

  /**
   * Whether the time slice is used up, so that a loop should call `pause()`. Callers check this first,
   * because an `await` for every item would slow down large lists.
   */
  get isOver(): boolean {
    return this.#platform.now() >= this.#endMs;
  }

  /** Lets the event loop run once, and then starts the next slice. */
  pause(): Promise<void> {
    return this.#pausing ??= this.#yield();
  }

  async #yield(): Promise<void> {
    await this.#platform.yieldToEventLoop?.();
    this.#endMs = this.#platform.now() + TIME_SLICE_MS;
    this.#pausing = undefined;
  }
}
