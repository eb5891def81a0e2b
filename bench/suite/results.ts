/**
 * Aggregates the suite's rounds into medians and formats them as Markdown.
 *
 * @module
 */
import { lowerMedian } from "../../src/cli/commands/bench/load/mod.ts";
import { type Goal, isMet, type Measurement, type Part, type Unit } from "./measurements.ts";

/** One measurement across all rounds. */
export interface Result {
  readonly name: string;
  readonly unit: Unit;
  readonly median: number;
  /** One value per round. */
  readonly runs: readonly number[];
  readonly goal?: Goal;
  readonly isMet?: boolean;
}

export interface PartResult {
  readonly name: string;
  readonly description: string;
  readonly results: readonly Result[];
  /** Why the part was skipped or failed. */
  readonly problem?: string;
}

export interface SuiteResults {
  readonly date: string;
  readonly host: {
    readonly system: string;
    readonly cpu: string;
    readonly cores: number;
    readonly memoryMb: number;
    readonly deno: string;
  };
  readonly seconds: number;
  readonly rounds: number;
  readonly entries: number;
  /** One-minute load average. */
  readonly loadAverage: readonly [before: number, after: number];
  readonly parts: readonly PartResult[];
}

export function summarizePart(
  { name, description }: Part,
  rounds: readonly (readonly Measurement[])[],
  problem: string | undefined,
): PartResult {
  const grouped = Map.groupBy(rounds.flat(), (measurement) => measurement.name);
  const results = [...grouped].flatMap(([name, measurements]): Result[] => {
    const [first] = measurements;
    if (first === undefined) return [];
    const runs = measurements.map(({ value }) => value);
    const median = lowerMedian(runs);
    const { unit, goal } = first;
    const met = isMet(median, goal);
    return [{ name, unit, median, runs, ...(goal && { goal }), ...(met !== undefined && { isMet: met }) }];
  });
  return { name, description, results, ...(problem !== undefined && { problem }) };
}

export function describeHost(): SuiteResults["host"] {
  const { os, arch } = Deno.build;
  return {
    system: `${os} ${Deno.osRelease()} ${arch}`,
    cpu: readCpuModel(),
    cores: navigator.hardwareConcurrency,
    memoryMb: Math.round(Deno.systemMemoryInfo().total / 1e6),
    deno: Deno.version.deno,
  };
}

export function resultFileName(date: Date): string {
  return `${date.toISOString().slice(0, 16).replace("T", "-").replace(":", "")}.json`;
}

export function formatMarkdown(results: SuiteResults): string {
  const { date, host, seconds, rounds, entries, loadAverage, parts } = results;
  const [before, after] = loadAverage;
  const head = [
    `# Benchmark results, ${date.slice(0, 10)}`,
    `${host.cpu}, ${host.cores} cores, ${host.memoryMb} MB; ${host.system}, ` +
    `Deno ${host.deno}. Median of ${rounds} ${rounds === 1 ? "round" : "rounds"}, ` +
    `${seconds} s per load. Large data sets have ${entries.toLocaleString("en-US")} keys. ` +
    `Load average ${before.toFixed(1)} before, ${after.toFixed(1)} after.`,
  ];
  return [...head, formatGoals(parts), ...parts.map(formatSection)].filter((text) => text !== "").join(
    "\n\n",
  ) + "\n";
}

function formatGoals(parts: readonly PartResult[]): string {
  const rows = parts.flatMap(({ results }) => results)
    // Omit error counts of zero.
    .filter((result) => result.goal !== undefined && !(result.unit === "count" && result.isMet === true))
    .map((
      result,
    ) => [
      result.name,
      formatValue(result.median, result.unit),
      formatGoal(result),
      formatGoalStatus(result),
    ]);
  return rows.length === 0 ? "" : `## Goals\n\n${table(["measurement", "median", "goal", ""], rows)}`;
}

function formatSection({ name, description, results, problem }: PartResult): string {
  const title = `## ${name}: ${description}`;
  const warning = problem === undefined ? "" : `_${problem}_`;
  const tables = results.length === 0 && problem === undefined
    ? ["Nothing was measured."]
    : formatTables(results);
  return [title, warning, ...tables].filter((text) => text !== "").join("\n\n");
}

/** Workloads with the same metrics ("put: p50", "get: p50") share a table, one row each. */
function formatTables(results: readonly Result[]): string[] {
  const workloads = Map.groupBy(results, ({ name }) => nameParts(name)[0]);
  const kinds = ([, metrics]: [string, Result[]]) => metrics.map(({ name }) => nameParts(name)[1]).join("\n");
  const tables: string[] = [];
  const others: Result[] = [];
  for (const [key, rows] of Map.groupBy(workloads, kinds)) {
    const columns = key.split("\n");
    if (rows.length === 1 || columns.length === 1) {
      others.push(...rows.flatMap(([, metrics]) => metrics));
      continue;
    }
    const cells = rows.map(([workload, metrics]) => [
      workload,
      ...metrics.map(({ median, unit }) => formatValue(median, unit)),
    ]);
    tables.push(table(["", ...columns], cells));
  }
  return others.length === 0 ? tables : [formatList(others), ...tables];
}

/** Splits "put, 16 in flight: p50" into workload and metric. */
function nameParts(name: string): [string, string] {
  const at = name.lastIndexOf(": ");
  return at < 0 ? [name, ""] : [name.slice(0, at), name.slice(at + 2)];
}

function formatList(results: readonly Result[]): string {
  const rows = results.map((
    { name, unit, median, runs },
  ) => [name, formatValue(median, unit), formatRuns(runs, unit)]);
  return table(["measurement", "median", "rounds"], rows);
}

function formatRuns(runs: readonly number[], unit: Unit): string {
  return runs.length < 2 ? "" : runs.map((value) => formatValue(value, unit).replace(/ .*/, "")).join("; ");
}

function formatGoal({ goal, unit }: Result): string {
  const parts = [
    goal?.atLeast === undefined ? "" : `≥ ${plain(goal.atLeast)} ${unit}`,
    goal?.atMost === undefined ? "" : `≤ ${plain(goal.atMost)} ${unit}`,
  ];
  return parts.filter((part) => part !== "").join(", ");
}

function formatGoalStatus({ isMet }: Result): string {
  return isMet === undefined ? "" : isMet ? "met" : "missed";
}

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) =>
    `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`;
  return [line(head), line(head.map(() => "---")), ...rows.map(line)].join("\n");
}

function formatValue(value: number, unit: Unit): string {
  if (!Number.isFinite(value)) return "–";
  const digits = unit === "count" || value >= 100 ? 0 : value >= 10 ? 1 : value >= 1 ? 2 : 3;
  const number = value.toLocaleString("en-US", {
    minimumFractionDigits: digits,
    maximumFractionDigits: digits,
  });
  return unit === "count" ? number : `${number} ${unit}`;
}

function plain(value: number): string {
  return value.toLocaleString("en-US");
}

function readCpuModel(): string {
  try {
    return /^model name\s*: (.*)$/m.exec(Deno.readTextFileSync("/proc/cpuinfo"))?.[1] ?? "unknown processor";
  } catch {
    return "unknown processor";
  }
}
