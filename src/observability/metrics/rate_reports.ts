/**
 * Converts recent request rates and latencies to their wire format.
 *
 * @module
 */
import type { RateReport } from "../../../packraft/mod.ts";
import type { RecentMetrics } from "./recent.ts";

export function toRateReports({ intervals }: Pick<RecentMetrics, "intervals">): RateReport[] {
  return intervals.map((interval) => ({
    wallMs: Math.round(interval.endMs),
    durationMs: Math.round(interval.durationMs),
    reads: interval.reads,
    writes: interval.writes,
    readP50Us: microseconds(interval.readP50Ms),
    readP99Us: microseconds(interval.readP99Ms),
    writeP50Us: microseconds(interval.writeP50Ms),
    writeP99Us: microseconds(interval.writeP99Ms),
    failures: interval.failures,
    slowFailures: interval.slowFailures,
  }));
}

function microseconds(ms: number | null): number {
  return Math.round((ms ?? 0) * 1_000);
}
