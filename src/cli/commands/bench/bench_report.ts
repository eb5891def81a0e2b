/**
 * The output of `drafty bench`: one object for each load for programs, and pictures with a table for people.
 *
 * @module
 */
import { limitMsOf, type LoadFigures, type MachineLimits } from "./load/mod.ts";
import type { BenchOptions, Workload } from "./bench_options.ts";
import type { CliIo } from "../../terminal/io.ts";
import { counted } from "../../../diagnostics/explain/phrases.ts";
import { table } from "../../terminal/table.ts";

const BAR_CHARACTERS = 40;
const EIGHTHS = ["", "▏", "▎", "▍", "▌", "▋", "▊", "▉"];
/** The lower limits of the rows of a histogram, in each power of ten. */
const STEPS = [1, 1.5, 2, 3, 5, 7];
/** With more rows than this, every second step is left out. */
const MAX_ROWS = 16;

/** One load for `--json`. Figures that do not exist, because nothing was answered, are null. */
export function jsonOfFigures(figures: LoadFigures, limits: MachineLimits): unknown {
  const { work, inflight, perSecond, latencies, errors } = figures;
  const limitMs = limitMsOf(limits);
  const p50Ms = latencies.percentileMs(0.5);
  return {
    workload: work,
    inflight,
    per_s: rounded(perSecond, 1),
    p50_ms: rounded(p50Ms, 3),
    p99_ms: rounded(latencies.percentileMs(0.99), 3),
    max_ms: rounded(latencies.maxMs, 3),
    errors,
    limit_ms: rounded(limitMs, 4),
    ratio_to_limit: rounded(p50Ms / limitMs, 2),
  };
}

/** The limits of the machine, and what the benchmark is about to do. */
export function headOf(options: BenchOptions, limits: MachineLimits, where: string): string {
  const { syncMs, exchangeMs } = limits;
  const { valueBytes, keys, seconds, oneShot } = options;
  const values = `${whole(valueBytes)}-byte values, ${counted(keys, "key").replace(`${keys}`, whole(keys))}`;
  return `${where}: ${values}, ${seconds} s each${oneShot ? ", a connection for each request" : ""}\n` +
    `this machine: append and fdatasync ${inMs(syncMs)}, exchange over loopback ${inMs(exchangeMs)}; ` +
    `no acknowledged write takes less than their sum, ${inMs(limitMsOf(limits))}\n\n`;
}

/** One load, with a picture of its latencies. */
export function blockOf(figures: LoadFigures, { connections }: Workload, limits: MachineLimits): string {
  const { work, inflight, perSecond, latencies, errors, firstError } = figures;
  const head = `${work}, ${inflight} in flight over ${counted(connections, "connection")}\n`;
  const parts = [
    `${whole(perSecond)}/s`,
    `p50 ${inMs(latencies.percentileMs(0.5))}`,
    `p90 ${inMs(latencies.percentileMs(0.9))}`,
    `p99 ${inMs(latencies.percentileMs(0.99))}`,
    `max ${inMs(latencies.maxMs)}`,
    counted(errors, "error"),
  ];
  const ratio = `p50 is ${ratioOf(figures, limits)} times the machine's limit`;
  const error = firstError === undefined ? "" : `  the first error: ${firstError}\n`;
  return `${head}  ${parts.join("   ")}\n  ${ratio}\n${error}${pictureOf(figures)}\n`;
}

/** All loads in a table. */
export function tableOf(
  rows: readonly { readonly figures: LoadFigures; readonly workload: Workload }[],
  limits: MachineLimits,
  screen: Pick<CliIo, "columns" | "isColourful">,
): string {
  return table(
    ["workload", "in flight", "conns", "per s", "p50", "p90", "p99", "max", "errors", "p50 / limit"],
    rows.map(({ figures, workload }) => {
      const { latencies, errors } = figures;
      return [
        figures.work,
        whole(figures.inflight),
        whole(workload.connections),
        whole(figures.perSecond),
        ...[0.5, 0.9, 0.99, 1].map((share) => inMs(latencies.percentileMs(share))),
        errors === 0 ? "0" : { text: whole(errors), meaning: "bad" as const },
        ratioOf(figures, limits),
      ];
    }),
    screen,
  );
}

/** One row for each range of latencies. The length of its bar shows its share. */
function pictureOf({ latencies }: LoadFigures): string {
  if (latencies.count === 0) return "";
  const boundsMs = boundsOf(latencies.minMs, latencies.maxMs);
  const counts = latencies.countsFrom(boundsMs);
  const most = Math.max(...counts);
  const width = Math.max(...boundsMs.map((ms) => inMs(ms).length));
  return boundsMs.map((ms, at) => {
    const count = counts[at] ?? 0;
    const share = (count / latencies.count * 100).toFixed(count === latencies.count ? 0 : 1);
    return `  ${inMs(ms).padStart(width)} │${barOf(count / most)} ${count === 0 ? "" : `${share} %`}`
      .trimEnd();
  }).join("\n") + "\n";
}

/** Round times in rising order. They cover everything from `minMs` to `maxMs`. */
function boundsOf(minMs: number, maxMs: number): number[] {
  const boundsMs: number[] = [];
  for (let decade = Math.floor(Math.log10(minMs)); 10 ** decade <= maxMs; decade++) {
    boundsMs.push(...STEPS.map((step) => step * 10 ** decade));
  }
  const first = Math.max(0, boundsMs.findLastIndex((ms) => ms <= minMs));
  let within = boundsMs.slice(first).filter((ms, at) => at === 0 || ms <= maxMs);
  while (within.length > MAX_ROWS) within = within.filter((_, at) => at % 2 === 0);
  return within;
}

function barOf(share: number): string {
  const eighths = Math.ceil(share * BAR_CHARACTERS * 8);
  return "█".repeat(Math.floor(eighths / 8)) + (EIGHTHS[eighths % 8] ?? "");
}

function ratioOf({ latencies }: LoadFigures, limits: MachineLimits): string {
  return latencies.count === 0 ? "-" : (latencies.percentileMs(0.5) / limitMsOf(limits)).toFixed(1);
}

/** A time with three digits, which is exact enough. */
function inMs(ms: number): string {
  if (Number.isNaN(ms)) return "-";
  return `${ms.toFixed(ms < 1 ? 3 : ms < 10 ? 2 : ms < 100 ? 1 : 0)} ms`;
}

function whole(value: number): string {
  return Math.round(value).toLocaleString("en-US");
}

function rounded(value: number, digits: number): number {
  return Number(value.toFixed(digits));
}
