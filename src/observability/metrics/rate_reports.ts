/**
 * The last ten minutes of a node, as it tells other nodes and programs of them.
 *
 * @module
 */
import type { PaceReport } from "../../../packraft/mod.ts";
import type { Recent } from "./recent.ts";

export function paceReportsOf({ intervals }: Pick<Recent, "intervals">): PaceReport[] {
  return intervals.map((interval) => ({
    wallMs: Math.round(interval.endedMs),
    lastedMs: Math.round(interval.lastedMs),
    reads: interval.reads,
    writes: interval.writes,
    readP50Us: microseconds(interval.readP50Ms),
    readP99Us: microseconds(interval.readP99Ms),
    writeP50Us: microseconds(interval.writeP50Ms),
    writeP99Us: microseconds(interval.writeP99Ms),
  }));
}

function microseconds(ms: number | null): number {
  return Math.round((ms ?? 0) * 1_000);
}
