/**
 * The measurement method that all parts of the suite share.
 *
 * @module
 */
import { benchValue, LatencyHistogram } from "../../src/cli/commands/bench/load/mod.ts";

export const VALUE = benchValue(256);
export const FIRST_PUTS = 300;
/** Only meant to stop a measurement that hangs. */
export const TIMEOUT_MS = 60_000;

export interface Timing {
  readonly seconds: number;
  readonly warmUpSeconds: number;
}

export interface Settings {
  readonly timing: Timing;
  readonly rounds: number;
  readonly keys: number;
  readonly megabytes: number;
  readonly pods: number;
  /** Paths of executables. `baseline` is another build of drafty. */
  readonly programs: { readonly drafty: string; readonly baseline?: string; readonly etcd: string };
  /** A temporary folder, which has the Go load generators. */
  readonly folder: string;
}

export interface Load extends Timing {
  readonly operation: "put" | "get" | "watch" | "lock";
  /** Concurrent requests, watches or lock contenders. */
  readonly inflight: number;
  readonly connections: number;
}

export interface Statistics {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** Per operation. */
  readonly leaderCpuUs?: number;
}

/** Three nodes of drafty or etcd. */
export interface Cluster extends AsyncDisposable {
  /** Waits until all nodes are serving. */
  findLeader(): Promise<{ pid: number; httpAddress: string; kill(): Promise<void> }>;
  /** Starts every node that is not running. */
  startAll(): Promise<void>;
  killAll(): Promise<void>;
  /** Retries until one write is acknowledged. */
  write(): Promise<void>;
  /** Writes each key once. */
  preload(): Promise<void>;
  /** The duration of `FIRST_PUTS` sequential puts on an open connection, without a warm-up. */
  timeFirstPutsMs(): Promise<number>;
  /** Uses the system's own client. */
  load(load: Load): Promise<Statistics>;
}

export interface Metric {
  readonly name: string;
  /** Higher is better for "/s", and lower for the others. A count has no unit. */
  readonly unit: "/s" | "µs" | "ms" | "s" | "MB" | "×" | "";
  /** Shown only in the full results. */
  readonly detail?: boolean;
}

export type Sample =
  | { readonly metric: Metric; readonly side: string; readonly value: number }
  | { readonly error: string };

/** What a part's process reports to the suite, as a line of JSON. The suite kills a part that stays silent. */
export type Report = Sample | { readonly progress: string };

export function report(line: Report): void {
  console.log(JSON.stringify(line));
}

/** Measures each side in turn. Odd rounds reverse the order, to cancel out drift in the host's speed. */
export async function compare<Side, Field extends string>(
  round: number,
  sides: Readonly<Record<string, Side>>,
  metrics: Readonly<Record<Field, Metric>>,
  measure: (side: Side) => Promise<Partial<Record<NoInfer<Field>, number>>>,
): Promise<void> {
  const order = round % 2 === 0 ? Object.entries(sides) : Object.entries(sides).reverse();
  for (const [side, system] of order) {
    try {
      const values = await measure(system);
      for (const field in metrics) {
        const value = values[field];
        if (value !== undefined) report({ metric: metrics[field], side, value });
      }
    } catch (error) {
      report({ error: `${Object.values<Metric>(metrics)[0]?.name}, ${side}, round ${round + 1}: ${error}` });
    }
  }
}

/** The metrics of a load. Only the `main` ones appear outside the full results. */
export function loadMetrics(name: string, ...main: (keyof Statistics)[]): Record<keyof Statistics, Metric> {
  const role = (field: keyof Statistics) => main.includes(field) ? {} : { detail: true };
  return {
    perSecond: { name, unit: "/s", ...role("perSecond") },
    p50Ms: { name: `${name}, p50`, unit: "ms", ...role("p50Ms") },
    p99Ms: { name: `${name}, p99`, unit: "ms", ...role("p99Ms") },
    leaderCpuUs: { name: `${name}, leader CPU`, unit: "µs", ...role("leaderCpuUs") },
  };
}

/** Calls `step` in a loop on each worker. It resolves to the latency to record, in milliseconds. */
export async function measureLoop(
  workers: number,
  { seconds, warmUpSeconds }: Timing,
  step: (worker: number) => Promise<number>,
): Promise<Statistics> {
  const latencies = new LatencyHistogram();
  const fromMs = performance.now() + warmUpSeconds * 1_000;
  const endMs = fromMs + seconds * 1_000;
  await Promise.all(Array.from({ length: workers }, async (_, worker) => {
    for (let nowMs = performance.now(); nowMs < endMs;) {
      const latencyMs = await step(worker);
      nowMs = performance.now();
      if (nowMs > fromMs && nowMs < endMs) latencies.add(latencyMs);
    }
  }));
  return summarize({ latencies, perSecond: latencies.count / seconds });
}

export function summarize(
  { latencies, perSecond }: { latencies: LatencyHistogram; perSecond: number },
): Statistics {
  if (latencies.count === 0) throw new Error("no request completed; raise --seconds");
  return { perSecond, p50Ms: latencies.percentileMs(0.5), p99Ms: latencies.percentileMs(0.99) };
}

export async function timeMs(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

/** Resolves to the program's stdout. Rejects if it fails. */
export async function run(
  program: string,
  args: string[],
  env: Record<string, string> = {},
): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(program, { args, env }).output();
  if (!success) throw new Error(`${program} failed: ${new TextDecoder().decode(stderr).trim()}`);
  return new TextDecoder().decode(stdout).trim();
}
