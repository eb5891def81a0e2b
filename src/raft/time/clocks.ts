/**
 * The local and peer clock state from which log timestamps are derived (`timestamps.ts`).
 *
 * @module
 */
import type { NodeId } from "../types.ts";

/** Local times are measured from startup and exclude process stalls of an election timeout or more. */
export class Clocks {
  /** Advances by the smaller of the two local clocks' deltas. */
  runningMs = 0;
  /** When the log's latest timestamp was created or received (an upper bound). */
  stampedMs = 0;
  /** The latest time at which the cluster is known to have had a working leader. */
  ledUpToMs = 0;
  /** Each node's last reported wall clock, as an offset from `runningMs`. */
  readonly #readings = new Map<NodeId, { aheadMs: number; reportedMs: number }>();

  recordWallClock(node: NodeId, wallMs: number): void {
    this.#readings.set(node, { aheadMs: wallMs - this.runningMs, reportedMs: this.runningMs });
  }

  /** Extrapolates a node's wall clock. Returns -Infinity without a reading in the last `maxAgeMs`. */
  estimateWallMs(node: NodeId, maxAgeMs: number): number {
    const reading = this.#readings.get(node);
    return reading === undefined || this.runningMs - reading.reportedMs > maxAgeMs
      ? -Infinity
      : this.runningMs + reading.aheadMs;
  }
}
