/**
 * The time source of the recipes. The simulator and tests replace it with virtual time.
 *
 * @module
 */

export interface Clock {
  /** Milliseconds since the Unix epoch. */
  now(): number;
  /** Resolves after `durationMs`, or as soon as the signal is aborted. It never rejects. */
  sleep(durationMs: number, signal: AbortSignal | undefined): Promise<void>;
}

/**
 * The real clock, based on `Date.now()` and `setTimeout`. It does not use `node:timers`, because the
 * playground runs the discovery recipe in a browser.
 */
export const SYSTEM_CLOCK: Clock = {
  now: () => Date.now(),
  sleep: (durationMs, signal) =>
    new Promise((resolve) => {
      if (signal?.aborted) return resolve();
      const end = () => {
        clearTimeout(timer);
        signal?.removeEventListener("abort", end);
        resolve();
      };
      const timer = setTimeout(end, durationMs);
      signal?.addEventListener("abort", end);
    }),
};
