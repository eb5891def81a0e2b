/**
 * `drafty bench --connect` measures three nodes as a database for Deno's own client. It compares them with a file that
 * the same client opens in its own process, which is a single copy.
 *
 * @module
 */
import { benchValue, fillKv, KV_WORKS, type KvFigures, type KvWork, runKvLoad } from "./load/mod.ts";
import { RpcClient } from "../../../client/mod.ts";
import type { BenchOptions } from "./bench_options.ts";
import { CommandError, EXIT_CODES } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { inLocalCluster, type LocalCluster } from "../demo/local_cluster.ts";
import { table } from "../../terminal/table.ts";

const NODE_COUNT = 3;
/** How long a new cluster may take to elect a leader while the machine is busy. */
const ELECTION_LIMIT_MS = 30_000;

interface Row {
  readonly work: KvWork;
  readonly inflight: number;
  readonly cluster: KvFigures;
  readonly file: KvFigures;
}

export async function runConnectBench(options: BenchOptions, io: CliIo): Promise<number> {
  if (typeof Deno.openKv !== "function") {
    throw new CommandError("badUsage", "bench --connect needs Deno's client of Deno KV: --unstable-kv");
  }
  return await inLocalCluster("drafty-bench-", NODE_COUNT, async (cluster, folder) => {
    for (const { address } of cluster.nodes) cluster.start(address.id);
    using client = new RpcClient({ servers: cluster.servers, timeoutMs: ELECTION_LIMIT_MS });
    await client.members();
    const rows = await measure(cluster, folder, options);
    io.out(options.isJson ? `${JSON.stringify(rows.map(jsonOf))}\n` : connectTableOf(rows, io));
    return EXIT_CODES.done;
  });
}

/** Runs each load against both, one right after the other, so that other programs on the machine disturb both alike. */
async function measure(cluster: LocalCluster, folder: string, options: BenchOptions): Promise<Row[]> {
  Deno.env.set("DENO_KV_ACCESS_TOKEN", "any");
  using ofCluster = await Deno.openKv(cluster.nodes[0]?.kvUrl);
  using ofFile = await Deno.openKv(`${folder}/beside.sqlite`);
  const { keys, seconds, valueBytes, workloads } = options;
  const value = benchValue(valueBytes);
  for (const kv of [ofCluster, ofFile]) await fillKv(kv, { keys, value });
  const rows: Row[] = [];
  for (const work of KV_WORKS) {
    for (const inflight of new Set(workloads.map((workload) => workload.inflight))) {
      const load = { work, inflight, seconds, keys, value };
      rows.push({
        work,
        inflight,
        cluster: await runKvLoad(ofCluster, load),
        file: await runKvLoad(ofFile, load),
      });
    }
  }
  return rows;
}

export function connectTableOf(rows: readonly Row[], io: CliIo): string {
  const head = ["workload", "in flight", "per s", "p50", "p99", "SQLite per s", "ratio"];
  return table(
    head,
    rows.map(({ work, inflight, cluster, file }) => [
      work,
      inflight,
      Math.round(cluster.perSecond).toLocaleString("en-US"),
      figure(cluster.latencies.percentileMs(0.5), " ms"),
      figure(cluster.latencies.percentileMs(0.99), " ms"),
      Math.round(file.perSecond).toLocaleString("en-US"),
      figure(cluster.perSecond / file.perSecond),
    ]),
    io,
  );
}

/** In a short run, no call may begin and end in the time that is measured. */
function figure(value: number, unit = ""): string {
  return Number.isFinite(value) ? `${value.toFixed(2)}${unit}` : "-";
}

function jsonOf({ work, inflight, cluster, file }: Row): unknown {
  return {
    workload: work,
    inflight,
    per_s: Math.round(cluster.perSecond),
    p50_ms: Number(cluster.latencies.percentileMs(0.5).toFixed(3)),
    p99_ms: Number(cluster.latencies.percentileMs(0.99).toFixed(3)),
    sqlite_per_s: Math.round(file.perSecond),
  };
}
