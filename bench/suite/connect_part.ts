/**
 * Measures the Deno KV client against a cluster, against the gateway with a stub store, and against a local,
 * unreplicated SQLite file.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import {
  benchValue,
  fillKv,
  KV_OPERATIONS,
  type KvLoadResult,
  type KvOperation,
  runKvLoad,
} from "../../src/cli/commands/bench/load/mod.ts";
import { DEFAULT_VALUE_BYTES, withCluster } from "./cluster_load.ts";
import { type Context, type Goal, loadName, type Measurement } from "./measurements.ts";

const INFLIGHTS = [1, 16, 64, 256];
const KEYS = 10_000;
/** Below this concurrency, writes are bound by disk and network latency. */
const HIGH_CONCURRENCY = 64;
/** Caps each of the 48 loads to keep the run short. */
const MAX_SECONDS = 1;
const CONSTANT_DATABASE = fileURLToPath(new URL("../constant_database.ts", import.meta.url));

export async function measureConnect({ seconds: wantedSeconds, log }: Context): Promise<Measurement[]> {
  const seconds = Math.min(wantedSeconds, MAX_SECONDS);
  Deno.env.set("DENO_KV_ACCESS_TOKEN", "any-token-will-do");
  return await withCluster(async (cluster) => {
    await using constant = await startConstantDatabase();
    const open = [
      Deno.openKv(`http://127.0.0.1:${cluster.node(1).address.httpPort}`),
      Deno.openKv(`http://127.0.0.1:${constant.port}`),
      Deno.openKv(`${cluster.directory}/local.sqlite`),
    ] as const;
    const [nodes, stub, file] = await Promise.all(open);
    const value = benchValue(DEFAULT_VALUE_BYTES);
    for (const kv of [nodes, file]) await fillKv(kv, { keys: KEYS, value });
    const measurements: Measurement[] = [];
    for (const work of KV_OPERATIONS) {
      for (const inflight of INFLIGHTS) {
        const name = loadName(work, inflight);
        log(name);
        const load = { operation: work, inflight, seconds, keys: KEYS, value };
        // Run the three back to back, so that host noise affects them equally.
        const result = await runKvLoad(nodes, load);
        measurements.push(
          { name: `${name}: throughput`, value: result.perSecond, unit: "/s" },
          { name: `${name}: p50`, value: result.latencies.percentileMs(0.5), unit: "ms" },
          { name: `${name}: p99`, value: result.latencies.percentileMs(0.99), unit: "ms" },
          ratio(`${name} / stub store`, result, await runKvLoad(stub, load), stubGoal(work)),
          ratio(`${name} / SQLite`, result, await runKvLoad(file, load), sqliteGoal(work, inflight)),
        );
      }
    }
    for (const kv of [nodes, stub, file]) kv.close();
    return measurements;
  }, { hasHttp: true });
}

function stubGoal(work: KvOperation): Goal | undefined {
  return work === "get" ? { atLeast: 0.7 } : undefined;
}

function sqliteGoal(work: KvOperation, inflight: number): Goal | undefined {
  return work === "set" && inflight >= HIGH_CONCURRENCY ? { atLeast: 2 } : undefined;
}

function ratio(name: string, ours: KvLoadResult, others: KvLoadResult, goal: Goal | undefined): Measurement {
  const measurement = { name, value: ours.perSecond / others.perSecond, unit: "×" } as const;
  return goal === undefined ? measurement : { ...measurement, goal };
}

/** Runs in a separate process, like a node. */
async function startConstantDatabase(): Promise<AsyncDisposable & { readonly port: number }> {
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", "--allow-net", CONSTANT_DATABASE],
    stdout: "piped",
  }).spawn();
  const reader = child.stdout.pipeThrough(new TextDecoderStream()).getReader();
  const { value: port = "" } = await reader.read();
  return {
    port: Number(port),
    async [Symbol.asyncDispose]() {
      child.kill();
      await reader.cancel();
      await child.status;
    },
  };
}
