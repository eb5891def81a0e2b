/**
 * What a server knows of its clocks and those of others: what it logs of time comes from them (`timestamps.ts`).
 *
 * @module
 */
import type { NodeId } from "../types.ts";

/** What a server knows of clocks. Times count from when it started, and stand still while it does. */
export class Clocks {
  /** How long it has run, by whichever of its clocks says less. */
  ranMs = 0;
  /** When it made the newest stamp of its log, or got it, or may have. */
  stampedMs = 0;
  /** The last moment at which somebody surely led. */
  ledUpToMs = 0;
  /** How far the wall clock of each node is ahead of `ranMs`, as it said last, and when that was. */
  readonly #readings = new Map<NodeId, { aheadMs: number; saidMs: number }>();

  /** Node `node` says what its wall clock shows. */
  noteWallClock(node: NodeId, wallMs: number): void {
    this.#readings.set(node, { aheadMs: wallMs - this.ranMs, saidMs: this.ranMs });
  }

  /** What the wall clock of `node` shows now; -Infinity unless it has said so within `maxAgeMs`. */
  wallMsOf(node: NodeId, maxAgeMs: number): number {
    const reading = this.#readings.get(node);
    return reading === undefined || this.ranMs - reading.saidMs > maxAgeMs
      ? -Infinity
      : this.ranMs + reading.aheadMs;
  }
}
