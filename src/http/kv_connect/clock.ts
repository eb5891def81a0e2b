/**
 * The clock and the timers that the gateway needs.
 *
 * @module
 */
export interface Clock {
  /** Milliseconds since 1970. */
  wallMs(): number;
  /** Milliseconds since some moment. Nobody can set it. */
  nowMs(): number;
  /** Calls `run` once after `delayMs`. The returned function cancels that. */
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
