/**
 * Selects the changes of the election timeout that are worth logging.
 *
 * @module
 */

const INTERVAL_MS = 10_000;

/**
 * The election timeout grew, or is back at its configured value. Both times are the upper end of the
 * timeout's random range.
 */
export interface TimeoutChange {
  readonly kind: "electionTimeoutChanged";
  readonly timeoutMs: number;
  readonly configuredMs: number;
}

/**
 * Selects the changes of the election timeout to log, at most one every ten seconds. Delays changes instead
 * of dropping them, so that the log has the final value after several doublings.
 */
export class TimeoutChanges {
  readonly #configuredMs: number;
  #previousMs: number;
  #quietUntilMs = -Infinity;

  constructor(configuredMs: number) {
    this.#previousMs = this.#configuredMs = configuredMs;
  }

  observe(timeoutMs: number, nowMs: number): TimeoutChange | undefined {
    if (timeoutMs === this.#previousMs || nowMs < this.#quietUntilMs) return undefined;
    const isShrinking = timeoutMs < this.#previousMs && timeoutMs > this.#configuredMs;
    this.#previousMs = timeoutMs;
    if (isShrinking) return undefined;
    this.#quietUntilMs = nowMs + INTERVAL_MS;
    return {
      kind: "electionTimeoutChanged",
      timeoutMs: Math.ceil(timeoutMs),
      configuredMs: this.#configuredMs,
    };
  }
}
