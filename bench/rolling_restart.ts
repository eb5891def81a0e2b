/**
 * Measures write latency during a rolling restart of three nodes under steady load, with default settings.
 *
 *     deno run -A bench/rolling_restart.ts [--runs 5] [--clients 4] [--in-flight 4] [--json]
 *
 * Each run stops every node with SIGTERM, restarts it and waits for it to follow the leader. No write may
 * fail.
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import Table from "cli-table3";
import { TestCluster } from "../tests/chaos/cluster.ts";
import { sleep } from "../tests/chaos/waiting.ts";
import { computePercentiles, parseCount, SteadyWriters } from "./transfer.ts";

const DEFAULT_RUNS = 5;
const DEFAULT_CLIENTS = 4;
const DEFAULT_IN_FLIGHT = 4;
const WARM_UP_MS = 2_000;

/** Restarts the nodes one at a time. Resolves to their exit codes. */
export async function restartAll(cluster: TestCluster): Promise<number[]> {
  const codes: number[] = [];
  for (const node of cluster.nodes) {
    codes.push(await node.terminate());
    await node.start();
    await cluster.waitUntilFollows(node.id);
  }
  return codes;
}

interface Measured {
  /** The slowest write of each run. */
  readonly slowestMs: number[];
  /** The longest time without an acknowledgement, for each run. */
  readonly gapsMs: number[];
  readonly tookMs: number[];
}

export async function measureRollingRestarts(
  runs: number,
  clientCount: number,
  inFlightPerClient: number,
): Promise<Measured> {
  await using cluster = await TestCluster.start();
  await using writers = new SteadyWriters(cluster, clientCount, inFlightPerClient);
  await sleep(WARM_UP_MS);
  const measured: Measured = { slowestMs: [], gapsMs: [], tookMs: [] };
  for (let run = 0; run < runs; run++) {
    const fromMs = performance.now();
    const codes = await restartAll(cluster);
    if (codes.some((code) => code !== 0)) {
      throw new Error(`nodes stopped with exit codes ${codes.join(", ")}`);
    }
    await sleep(WARM_UP_MS); // let slow writes complete
    const toMs = performance.now();
    measured.slowestMs.push(writers.slowestMs(fromMs, toMs));
    measured.gapsMs.push(writers.longestGapMs(fromMs, toMs));
    measured.tookMs.push(toMs - fromMs);
  }
  await writers.stop();
  if (writers.failures.length > 0) throw new Error(writers.failures.join("\n"));
  if (cluster.unexpectedExits.length > 0) throw new Error(cluster.unexpectedExits.join("\n"));
  return measured;
}

async function main(): Promise<void> {
  const flags = parseArgs(Deno.args, { string: ["runs", "clients", "in-flight"], boolean: ["json"] });
  const runs = parseCount("runs", flags.runs, DEFAULT_RUNS);
  const clients = parseCount("clients", flags.clients, DEFAULT_CLIENTS);
  const inFlight = parseCount("in-flight", flags["in-flight"], DEFAULT_IN_FLIGHT);
  const measured = await measureRollingRestarts(runs, clients, inFlight);
  const loadAverage = Deno.loadavg()[0] ?? NaN;
  if (!flags.json) {
    const table = new Table({
      head: [`${runs} rolling restarts`, "median", "max"],
      style: { head: [], border: [] },
    });
    const rows = { "slowest write": measured.slowestMs, "longest write gap": measured.gapsMs };
    for (const [name, valuesMs] of Object.entries(rows)) {
      const { medianMs, maxMs } = computePercentiles(valuesMs);
      table.push([name, ...[medianMs, maxMs].map((ms) => `${ms.toFixed(0)} ms`)]);
    }
    console.log(table.toString());
    console.log(
      `${clients} clients with ${inFlight} writes in flight each; load average ${loadAverage.toFixed(1)}`,
    );
  }
  console.log(JSON.stringify({ runs, clients, inFlight, loadAverage, ...measured }));
}

if (import.meta.main) {
  await main();
  Deno.exit(0);
}
