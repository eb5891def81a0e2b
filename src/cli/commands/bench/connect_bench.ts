/**
 * `drafty bench --connect` runs the Deno KV client against three nodes, and against an unreplicated local
 * SQLite file for comparison.
 *
 * @module
 */
import {
  benchValue,
  fillKv,
  KV_OPERATIONS,
  type KvLoadResult,
  type KvOperation,
  runKvLoad,
} from "./load/mod.ts";
import { RpcClient } from "../../../client/mod.ts";
import type { BenchOptions } from "./bench_options.ts";
import { CommandError, EXIT_CODES } from "../../errors.ts";
import type { CliIo } from "../../terminal/io.ts";
import { type LocalCluster, withLocalCluster } from "../demo/local_cluster.ts";
import { table } from "../../terminal/table.ts";

const NODE_COUNT = 3;
/** Allows for a slow first election on a busy host. */
const ELECTION_WAIT_MS = 30_000;

interface Row {
  readonly operation: KvOperation;
  readonly inflight: number;
  readonly cluster: KvLoadResult;
  readonly file: KvLoadResult;
}

export async function runConnectBench(options: BenchOptions, io: CliIo): Promise<number> {
  if (typeof Deno.openKv !== "function") {
    throw new CommandError("badUsage", "bench --connect requires Deno KV; run Deno with --unstable-kv");
  }
  return await withLocalCluster("drafty-bench-", NODE_COUNT, async (cluster, directory) => {
    for (const { address } of cluster.nodes) cluster.start(address.id);
    using client = new RpcClient({ servers: cluster.servers, timeoutMs: ELECTION_WAIT_MS });
    await client.members();
    const rows = await measure(cluster, directory, options);
    io.out(options.isJson ? `${JSON.stringify(rows.map(rowToJson))}\n` : formatConnectTable(rows, io));
    return EXIT_CODES.success;
  });
}

/** Runs each workload against both targets back to back, so that background load affects them equally. */
async function measure(cluster: LocalCluster, directory: string, options: BenchOptions): Promise<Row[]> {
  Deno.env.set("DENO_KV_ACCESS_TOKEN", "any");
  using clusterKv = await Deno.openKv(cluster.nodes[0]?.kvUrl);
  using fileKv = await Deno.openKv(`${directory}/baseline.sqlite`);
  const { keys, seconds, valueBytes, workloads } = options;
  const value = benchValue(valueBytes);
  for (const kv of [clusterKv, fileKv]) await fillKv(kv, { keys, value });
  const rows: Row[] = [];
  for (const operation of KV_OPERATIONS) {
    for (const inflight of new Set(workloads.map((workload) => workload.inflight))) {
      const load = { operation, inflight, seconds, keys, value };
      rows.push({
        operation,
        inflight,
        cluster: await runKvLoad(clusterKv, load),
        file: await runKvLoad(fileKv, load),
      });
    }
  }
  return rows;
}

export function formatConnectTable(rows: readonly Row[], io: CliIo): string {
  const head = ["workload", "in flight", "ops/s", "p50", "p99", "SQLite ops/s", "ratio"];
  return table(
    head,
    rows.map(({ operation, inflight, cluster, file }) => [
      operation,
      inflight,
      Math.round(cluster.perSecond).toLocaleString("en-US"),
      formatMetric(cluster.latencies.percentileMs(0.5), " ms"),
      formatMetric(cluster.latencies.percentileMs(0.99), " ms"),
      Math.round(file.perSecond).toLocaleString("en-US"),
      formatMetric(cluster.perSecond / file.perSecond),
    ]),
    io,
  );
}

/** A short run may have no samples. */
function formatMetric(value: number, unit = ""): string {
  return Number.isFinite(value) ? `${value.toFixed(2)}${unit}` : "-";
}

function rowToJson({ operation, inflight, cluster, file }: Row): unknown {
  return {
    workload: operation,
    inflight,
    per_s: Math.round(cluster.perSecond),
    p50_ms: Number(cluster.latencies.percentileMs(0.5).toFixed(3)),
    p99_ms: Number(cluster.latencies.percentileMs(0.99).toFixed(3)),
    sqlite_per_s: Math.round(file.perSecond),
  };
}
