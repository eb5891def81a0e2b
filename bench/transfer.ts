/**
 * Measures the longest gap between write acknowledgements during a leadership transfer, with three nodes
 * under steady load and default settings.
 *
 *     deno run -A bench/transfer.ts [--runs 50] [--clients 4] [--in-flight 4] [--json]
 *
 * `--in-flight` is per client. A busy host causes gaps too, so equally long intervals without a transfer
 * serve as a baseline.
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import Table from "cli-table3";
import type { RpcClient } from "../src/client/mod.ts";
import { TestCluster } from "../tests/chaos/cluster.ts";
import type { Acknowledged } from "../tests/chaos/stored_logs.ts";
import { sleep } from "../tests/chaos/waiting.ts";

const DEFAULT_RUNS = 50;
const DEFAULT_CLIENTS = 4;
const DEFAULT_IN_FLIGHT = 4;
const WARM_UP_MS = 2_000;
/** Lets throughput recover between transfers. */
const PAUSE_MS = 300;
/**
 * Time for writes rejected during a transfer to be retried. A gap that lasts longer is still measured in
 * full.
 */
const SETTLE_MS = 200;

interface TimedWrite {
  readonly startedMs: number;
  readonly ackMs: number;
}

/** Runs put loops, each on its own key, until stopped. */
export class SteadyWriters implements AsyncDisposable {
  /** In acknowledgement order. */
  readonly acknowledged: Acknowledged[] = [];
  /** Parallel to `acknowledged`. */
  readonly times: TimedWrite[] = [];
  /** One message per failed write. Must stay empty. */
  readonly failures: string[] = [];

  readonly #clients: readonly RpcClient[];
  readonly #loops: Promise<unknown>;
  #isStopped = false;

  constructor(cluster: TestCluster, clientCount: number, inFlightPerClient = 1) {
    this.#clients = Array.from({ length: clientCount }, () => cluster.client());
    this.#loops = Promise.all(
      this.#clients.flatMap((client, at) =>
        Array.from({ length: inFlightPerClient }, (_, loop) => this.#run(client, `writer-${at}-${loop}`))
      ),
    );
  }

  /** The highest latency among writes acknowledged in the interval. */
  slowestMs(fromMs = -Infinity, toMs = Infinity): number {
    const within = this.times.filter(({ ackMs }) => ackMs >= fromMs && ackMs <= toMs);
    return within.reduce((slowest, { startedMs, ackMs }) => Math.max(slowest, ackMs - startedMs), 0);
  }

  /** The longest gap between acknowledgements that starts by `toMs`, ignoring time before `fromMs`. */
  longestGapMs(fromMs: number, toMs: number): number {
    let longestMs = 0;
    for (const [at, { ackMs }] of this.times.entries()) {
      const beforeMs = this.times[at - 1]?.ackMs ?? ackMs;
      if (ackMs < fromMs || beforeMs > toMs) continue;
      longestMs = Math.max(longestMs, ackMs - Math.max(beforeMs, fromMs));
    }
    return longestMs;
  }

  /** The last acknowledged value of each key. */
  lastValues(): Map<string, string> {
    return new Map(this.acknowledged.map(({ key, value }) => [key, value]));
  }

  /** Waits for the writes in flight. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#loops;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    for (const client of this.#clients) client.close();
  }

  async #run(client: RpcClient, key: string): Promise<void> {
    for (let count = 0; !this.#isStopped; count++) {
      const startedMs = performance.now();
      const value = `${count}`;
      try {
        const { index } = await client.put(key, value);
        this.times.push({ startedMs, ackMs: performance.now() });
        this.acknowledged.push({ kind: "put", key, value, index });
      } catch (error) {
        const tookMs = Math.round(performance.now() - startedMs);
        this.failures.push(`${key} = ${value} failed after ${tookMs} ms: ${error}`);
        await sleep(PAUSE_MS);
      }
    }
  }
}

interface Measured {
  /** The longest time without an acknowledgement, for each transfer. */
  readonly gapsMs: number[];
  /** The same for intervals without a transfer. */
  readonly baselineGapsMs: number[];
  /** Duration of each transfer request. */
  readonly durationsMs: number[];
  readonly slowestWriteMs: number;
  readonly writesPerSecond: number;
}

/** Transfers leadership `runs` times, letting the leader choose the target. */
export async function measureTransfers(
  runs: number,
  clientCount: number,
  inFlightPerClient: number,
): Promise<Measured> {
  await using cluster = await TestCluster.start();
  using operator = cluster.client();
  await using writers = new SteadyWriters(cluster, clientCount, inFlightPerClient);
  await sleep(WARM_UP_MS);
  const spans: { readonly fromMs: number; readonly toMs: number }[] = [];
  const baselineSpans: typeof spans = [];
  const durationsMs: number[] = [];
  const startMs = performance.now();
  for (let run = 0; run < runs; run++) {
    await sleep(PAUSE_MS);
    const fromMs = performance.now();
    await operator.transfer();
    const completedMs = performance.now();
    await sleep(SETTLE_MS);
    spans.push({ fromMs, toMs: performance.now() });
    durationsMs.push(completedMs - fromMs);
    await sleep(PAUSE_MS);
    const baselineStartMs = performance.now();
    await sleep(SETTLE_MS + completedMs - fromMs);
    baselineSpans.push({ fromMs: baselineStartMs, toMs: performance.now() });
  }
  const endMs = performance.now();
  await writers.stop();
  if (writers.failures.length > 0) throw new Error(writers.failures.join("\n"));
  if (cluster.unexpectedExits.length > 0) throw new Error(cluster.unexpectedExits.join("\n"));
  const longestGap = ({ fromMs, toMs }: { readonly fromMs: number; readonly toMs: number }) =>
    writers.longestGapMs(fromMs, toMs);
  const count = writers.times.filter(({ ackMs }) => ackMs >= startMs && ackMs <= endMs).length;
  return {
    gapsMs: spans.map(longestGap),
    baselineGapsMs: baselineSpans.map(longestGap),
    durationsMs,
    slowestWriteMs: writers.slowestMs(startMs, endMs),
    writesPerSecond: count / (endMs - startMs) * 1_000,
  };
}

interface Percentiles {
  readonly medianMs: number;
  readonly p99Ms: number;
  readonly maxMs: number;
}

/** Nearest-rank percentiles. */
export function computePercentiles(valuesMs: readonly number[]): Percentiles {
  const sorted = [...valuesMs].sort((a, b) => a - b);
  const at = (fraction: number) => sorted[Math.max(0, Math.ceil(sorted.length * fraction) - 1)] ?? NaN;
  return { medianMs: at(0.5), p99Ms: at(0.99), maxMs: at(1) };
}

export function parseCount(name: string, flags: unknown, defaultValue: number): number {
  const count = Number(flags ?? defaultValue);
  if (!Number.isSafeInteger(count) || count < 1) {
    throw new RangeError(`--${name} must be a positive integer, got ${flags}`);
  }
  return count;
}

async function main(): Promise<void> {
  const flags = parseArgs(Deno.args, { string: ["runs", "clients", "in-flight"], boolean: ["json"] });
  const runs = parseCount("runs", flags.runs, DEFAULT_RUNS);
  const clients = parseCount("clients", flags.clients, DEFAULT_CLIENTS);
  const inFlight = parseCount("in-flight", flags["in-flight"], DEFAULT_IN_FLIGHT);
  const measured = await measureTransfers(runs, clients, inFlight);
  const loadAverage = Deno.loadavg()[0] ?? NaN;
  const { gapsMs, baselineGapsMs, durationsMs, slowestWriteMs, writesPerSecond } = measured;
  if (!flags.json) {
    const table = new Table({
      head: [`${runs} transfers`, "median", "p99", "max"],
      style: { head: [], border: [] },
    });
    const rows = {
      "longest write gap": gapsMs,
      "baseline gap": baselineGapsMs,
      "transfer duration": durationsMs,
    };
    for (const [name, valuesMs] of Object.entries(rows)) {
      const { medianMs, p99Ms, maxMs } = computePercentiles(valuesMs);
      table.push([name, ...[medianMs, p99Ms, maxMs].map((ms) => `${ms.toFixed(0)} ms`)]);
    }
    console.log(table.toString());
    console.log(
      `${
        Math.round(writesPerSecond)
      } writes/s by ${clients} clients with ${inFlight} in flight each, the slowest ` +
        `${slowestWriteMs.toFixed(0)} ms; load average ${loadAverage.toFixed(1)}`,
    );
  }
  console.log(
    JSON.stringify({ runs, clients, inFlight, loadAverage, ...computePercentiles(gapsMs), ...measured }),
  );
}

if (import.meta.main) {
  await main();
  Deno.exit(0);
}
