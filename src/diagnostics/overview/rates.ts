/**
 * What clients got in the last ten minutes: the intervals of all nodes, put together into equal steps.
 *
 * @module
 */
import type { PaceReport } from "../../../packraft/mod.ts";
import type { Pace } from "./overview.ts";

const STEP_MS = 10_000;
const STEPS = 60;

/**
 * The steps up to now, the oldest first. The last one that is over stands at the end: one that has just begun would look as
 * if the load had gone.
 */
export function pacesOf(nodes: readonly (readonly PaceReport[])[], wallMs: number): Pace[] {
  const end = Math.floor(wallMs / STEP_MS) * STEP_MS;
  const all = nodes.flat();
  return Array.from({ length: STEPS }, (_, at) => {
    const upTo = end - (STEPS - 1 - at) * STEP_MS;
    return paceOf(all.flatMap((report) => within(report, upTo - STEP_MS, upTo)), upTo);
  });
}

/** An interval, and how much of it is in the step. */
interface Part {
  readonly report: PaceReport;
  readonly share: number;
}

function within(report: PaceReport, after: number, upTo: number): Part[] {
  const { wallMs, lastedMs } = report;
  const commonMs = Math.min(wallMs, upTo) - Math.max(wallMs - lastedMs, after);
  return commonMs > 0 ? [{ report, share: commonMs / lastedMs }] : [];
}

function paceOf(parts: readonly Part[], wallMs: number): Pace {
  const perSecond = (countOf: (report: PaceReport) => number) =>
    parts.reduce((sum, { report, share }) => sum + countOf(report) * share, 0) / (STEP_MS / 1_000);
  // Percentiles cannot be added. Those of the node that did most say what most clients saw.
  const busiest = (countOf: (report: PaceReport) => number) =>
    parts.toSorted((a, b) => countOf(b.report) - countOf(a.report))[0]?.report;
  const [writer, reader] = [busiest(({ writes }) => writes), busiest(({ reads }) => reads)];
  return {
    wallMs,
    readsPerSecond: perSecond(({ reads }) => reads),
    writesPerSecond: perSecond(({ writes }) => writes),
    writeP50Ms: (writer?.writeP50Us ?? 0) / 1_000,
    writeP99Ms: (writer?.writeP99Us ?? 0) / 1_000,
    readP50Ms: (reader?.readP50Us ?? 0) / 1_000,
    readP99Ms: (reader?.readP99Us ?? 0) / 1_000,
  };
}
