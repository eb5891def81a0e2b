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

/** drafty's result divided by the other side's, in each round. Empty if a side was not measured. */
export function findRatios(row: Row, side: string): number[] {
  const own = row.runs.drafty ?? [];
  const theirs = row.runs[side] ?? [];
  if (own.length === theirs.length) return own.map((value, round) => value / theirs[round]!);
  // After a failed round, the others can no longer be paired, so any two may belong together.
  return own.flatMap((value) => theirs.map((other) => value / other));
}

export function computeRatio(row: Row, side: string): number {
  return median(row, "drafty") / median(row, side);
}

/**
 * The lowest and the highest of some ratios, as in "1.2–1.5×", or one figure if both round to it. A median would
 * claim a precision that the next run does not have.
 */
export function formatRange(ratios: readonly number[], format: (ratio: number) => string): string {
  const ends = [Math.min(...ratios), Math.max(...ratios)];
  return ends.every(Number.isFinite) ? `${[...new Set(ends.map(format))].join("–")}×` : "–";
}

/**
 * The range of some ratios in words, because a high ratio is good for throughput and bad for the rest:
 * "1.2–1.5× faster", or "1.4× slower to 1.1× faster" if it spans 1.
 */
export function describeRatios(ratios: readonly number[], unit: Metric["unit"]): string {
  if (ratios.length === 0 || !ratios.every(Number.isFinite)) return "–";
  const [lowest, highest] = [Math.min(...ratios), Math.max(...ratios)];
  if (lowest < 1 && highest > 1) {
    const worstFirst = unit === "/s" ? [lowest, highest] : [highest, lowest];
    return worstFirst.map((ratio) => describeRatios([ratio], unit)).join(" to ");
  }
  const factors = ratios.map((ratio) => Math.max(ratio, 1 / ratio));
  const range = formatRange(factors, (factor) => factor.toFixed(factor < 1.05 ? 2 : 1));
  return range === "1.00×" ? range : `${range} ${describeDirection(lowest < 1 ? lowest : highest, unit)}`;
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
