/**
 * Injectable clock and timers for the gateway.
 *
 * @module
 */
export interface Clock {
  /** Milliseconds since the Unix epoch. */
  wallMs(): number;
  /** Monotonic milliseconds. */
  nowMs(): number;
  /** Calls `run` once after `delayMs`. Returns a cancel function. */
  after(delayMs: number, run: () => void): () => void;
}

export const systemClock: Clock = {
  wallMs: () => Date.now(),
  nowMs: () => performance.now(),
  after(delayMs, run) {
    const timer = setTimeout(run, delayMs);
    return () => clearTimeout(timer);
  },
};
