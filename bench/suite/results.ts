/**
 * The contents of `bench/results/latest.json`.
 *
 * @module
 */
import { lowerMedian } from "../../src/cli/commands/bench/load/mod.ts";
import type { FileSystem } from "./host.ts";
import type { Metric, Sample } from "./measurement.ts";

export interface Row extends Metric {
  /** A bound on drafty's value, or on its ratio to that of `peer`, which is etcd by default. */
  readonly target?: { readonly value: number } | { readonly ratio: number; readonly peer?: string };
  /** The value of each round, by side. */
  readonly runs: Record<string, number[]>;
}

/** Has its own provenance, because parts can be measured separately. */
export interface PartResult {
  readonly title: string;
  readonly date: string;
  readonly commit: string;
  readonly host: string;
  readonly fileSystem?: FileSystem;
  /** What `deno task build` produced. */
  readonly artifact?: string;
  readonly method: string;
  readonly etcdVersion?: string;
  readonly rows: Row[];
  readonly errors: string[];
}

export type Results = Record<string, PartResult>;

export function addSample({ rows, errors }: PartResult, sample: Sample): void {
  if ("error" in sample) {
    errors.push(sample.error);
    return;
  }
  let row = rows.find(({ name }) => name === sample.metric.name);
  if (row === undefined) rows.push(row = { ...sample.metric, runs: {} });
  (row.runs[sample.side] ??= []).push(Number(sample.value.toPrecision(6)));
}

export function findRow(results: Results, part: string, name: string): Row | undefined {
  return results[part]?.rows.find((row) => row.name === name);
}

/** NaN if the side was not measured. */
export function median(row: Row, side: string): number {
  return lowerMedian(row.runs[side] ?? []);
}

/** Rounds whose ratios differ by less than this are shown as one figure. */
const STABLE_SPREAD = 1.1;

/**
 * drafty's result divided by the other side's. That is one ratio if the rounds agree, and otherwise the lowest and the
 * highest, since a median would claim a precision that the next run does not have.
 */
export function findRatios(row: Row, side: string): number[] {
  const own = row.runs.drafty ?? [];
  const theirs = row.runs[side] ?? [];
  // After a failed round, the others can no longer be paired.
  const ratios = own.length === theirs.length ? own.map((value, round) => value / theirs[round]!) : [];
  const lowest = Math.min(...ratios);
  const highest = Math.max(...ratios);
  return highest > lowest * STABLE_SPREAD ? [lowest, highest] : [computeRatio(row, side)];
}

export function computeRatio(row: Row, side: string): number {
  return median(row, "drafty") / median(row, side);
}

/** A label for the chart, in words, because a high ratio is good for throughput and bad for the rest. */
export function formatComparison(row: Row | undefined, peer = "etcd"): string {
  if (row === undefined) return "–";
  const ratios = findRatios(row, peer);
  const isMixed = ratios.some((ratio) => ratio < 1) && ratios.some((ratio) => ratio > 1);
  return isMixed ? "no clear winner" : describeRatios(ratios, row.unit);
}

/** "1.4× faster", "1.2–1.5× faster", or "level" if the range spans 1. */
export function describeRatios(ratios: readonly number[], unit: Metric["unit"]): string {
  if (!ratios.every(Number.isFinite)) return "–";
  const lowest = Math.min(...ratios);
  if (lowest <= 1 && Math.max(...ratios) >= 1) return "level";
  const factors = ratios.map((ratio) => Math.max(ratio, 1 / ratio)).sort((one, other) => one - other)
    .map((factor) => factor.toFixed(1));
  if (factors.at(-1) === "1.0") return "level";
  const word = describeDirection(lowest, unit);
  return `${[...new Set(factors)].join("–")}× ${word}`;
}

function describeDirection(ratio: number, unit: Metric["unit"]): string {
  if (unit === "MB") return ratio > 1 ? "larger" : "smaller";
  if (unit === "µs") return ratio > 1 ? "more" : "less";
  const isFaster = unit === "/s" ? ratio > 1 : ratio < 1;
  return isFaster ? "faster" : "slower";
}

/** Three significant digits, since noise exceeds the fourth. */
export function formatValue(value: number, unit: Metric["unit"]): string {
  if (!Number.isFinite(value)) return "–";
  const number = value.toLocaleString("en-US", { maximumSignificantDigits: 3 });
  return ["/s", "×", ""].includes(unit) ? number + unit : `${number} ${unit}`;
}
