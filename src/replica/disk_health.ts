/**
 * Decides when to log that the disk is slow, hung or back to normal. `explain` shows only the present.
 *
 * @module
 */

/** These match DraftySlowDisk and DraftyDiskHung in `deploy/alerts.yml`. */
const SLOW_MS = 100;
const HUNG_MS = 5_000;
/** After a process pause, a write looks hung until its completion is delivered. */
const CONFIRM_MS = 1_000;
const MIN_INTERVAL_MS = 10_000;

export interface DiskHealthChange {
  readonly kind: "diskSlow" | "diskHung" | "diskRecovered";
  readonly delayMs: number;
}

export class DiskHealth {
  #reported: DiskHealthChange["kind"] = "diskRecovered";
  #reportedMs = -Infinity;
  #changedMs: number | undefined;

  /** Returns the event to log, if one is due. Call it regularly. */
  observe(latencyMs: number, waitMs: number, nowMs: number): DiskHealthChange | undefined {
    const kind = waitMs >= HUNG_MS ? "diskHung" : latencyMs >= SLOW_MS ? "diskSlow" : "diskRecovered";
    // The latency is that of earlier writes, so it proves no recovery while the current one is slow.
    if (kind === this.#reported || (kind === "diskRecovered" && waitMs >= SLOW_MS)) {
      this.#changedMs = undefined;
      return undefined;
    }
    this.#changedMs ??= nowMs;
    if (nowMs < Math.max(this.#changedMs + CONFIRM_MS, this.#reportedMs + MIN_INTERVAL_MS)) return undefined;
    this.#reported = kind;
    this.#reportedMs = nowMs;
    this.#changedMs = undefined;
    return { kind, delayMs: kind === "diskHung" ? waitMs : latencyMs };
  }
}
