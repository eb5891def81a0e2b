/**
 * The contents of `bench/results/latest.json`.
 *
 * @module
 */
import { lowerMedian } from "../../src/cli/commands/bench/load/mod.ts";
import type { FileSystem } from "./host.ts";
import type { Metric, Sample } from "./measurement.ts";

export interface Row extends Metric {
  /** A bound on drafty's value, or on its ratio to etcd's. */
  readonly target?: { readonly value: number } | { readonly ratio: number };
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

/** Says in words how drafty compares, because a high ratio is good for throughput and bad for the rest. */
export function formatComparison(row: Row | undefined, peer = "etcd"): string {
  if (row === undefined) return "–";
  const ratio = median(row, "drafty") / median(row, peer);
  if (!Number.isFinite(ratio)) return "–";
  const factor = Math.max(ratio, 1 / ratio).toFixed(1);
  if (factor === "1.0") return "level";
  if (row.unit === "MB") return `${factor}× ${ratio > 1 ? "larger" : "smaller"}`;
  if (row.unit === "µs") return `${factor}× ${ratio > 1 ? "more" : "less"}`;
  const isFaster = row.unit === "/s" ? ratio > 1 : ratio < 1;
  return `${factor}× ${isFaster ? "faster" : "slower"}`;
}

/** Three significant digits, since noise exceeds the fourth. */
export function formatValue(value: number, unit: Metric["unit"]): string {
  if (!Number.isFinite(value)) return "–";
  const number = value.toLocaleString("en-US", { maximumSignificantDigits: 3 });
  return ["/s", "×", ""].includes(unit) ? number + unit : `${number} ${unit}`;
}
