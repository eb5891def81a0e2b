/**
 * Checks the memory formula and the default storage quota on three node processes (Linux only).
 *
 * The nodes get the default quota for a memory limit. For large values, and then for tiny keys with TTLs, it fills the
 * store through the client and HTTP ports, kills all nodes, restarts them, reads every acknowledged key, deletes
 * everything and writes again. The limit is emulated: the run fails if a node's peak RSS exceeds it or the formula.
 * While the store fills, one node also has all the watches that it accepts, on up to 10,000 connections.
 *
 * ```sh
 * deno task stress memory [--limit-mb 400]
 * ```
 *
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { concat } from "@std/bytes";
import { parseArgs } from "@std/cli/parse-args";
import { type Client, connect } from "../../src/client/mod.ts";
import { DEFAULT_LIMITS } from "../../src/config/mod.ts";
import {
  computeMemoryPools,
  type MemoryPools,
  resolveLimits,
} from "../../src/runtime/memory/memory_pools.ts";
import { computeDefaultQuotaBytes, estimateNodeMemoryBytes } from "../../src/runtime/memory/storage_quota.ts";
import { TestCluster } from "../support/processes/cluster.ts";
import { build } from "../../tools/build.ts";
import { APIS } from "./capacity.ts";
import { readMemoryBytes } from "../support/processes/process_usage.ts";

interface Workload {
  readonly name: string;
  readonly value: Uint8Array;
  readonly keysPerWrite: number;
  readonly ttlMs?: number;
}

const WORKLOADS: readonly Workload[] = [
  { name: "60 kB values", value: new Uint8Array(60_000).fill(1), keysPerWrite: 2 },
  { name: "tiny keys with TTLs", value: Uint8Array.of(1), keysPerWrite: 200, ttlMs: 3_600_000 },
];
const NATIVE_WRITERS = 4;
const TIMEOUT_MS = 10 * 60_000;

/** Writes until every writer is rejected. Returns the acknowledged keys. */
async function fill(
  client: Client,
  kvs: readonly Deno.Kv[],
  { value, keysPerWrite, ttlMs }: Workload,
): Promise<Set<string>> {
  const acknowledged = new Set<string>();
  let next = 0;
  const repeat = async (write: (keys: string[]) => Promise<unknown>) => {
    for (;;) {
      const keys = Array.from({ length: keysPerWrite }, () => `k${next++}`);
      try {
        await write(keys);
      } catch (error) {
        // Deno KV exposes only the message.
        if (String(error).includes("storage quota exceeded")) return;
        throw error;
      }
      for (const key of keys) acknowledged.add(key);
    }
  };
  await Promise.all([
    ...kvs.map((kv) =>
      repeat((keys) =>
        keys.reduce((op, key) => op.set(["k", key], value, { expireIn: ttlMs }), kv.atomic()).commit()
      )
    ),
    ...Array.from(
      { length: NATIVE_WRITERS },
      () =>
        repeat((keys) =>
          keys.reduce((op, key) => op.set(["k", key], value, { ttlMs }), client.atomic()).commit()
        ),
    ),
  ]);
  return acknowledged;
}

/** Uses nearly all connection slots, and requests more watches than fit. */
async function openWatches(port: number, pools: MemoryPools): Promise<Disposable> {
  const { hello, watch } = APIS.etcd!;
  const count = Math.min(10_000, resolveLimits(DEFAULT_LIMITS, pools).httpConnections - 10);
  const length = Math.ceil(pools.watchBytes / 2_000 / count);
  const sockets = new DisposableStack();
  for (let at = 0; at < count; at++) {
    const socket = sockets.use(await Deno.connect({ hostname: "127.0.0.1", port }));
    await socket.write(
      concat([hello, ...watch(Array.from({ length }, (_, i) => `a-${at}-${i}`), undefined)]),
    );
    await socket.read(new Uint8Array(1));
  }
  return sockets;
}

function formatMb(bytes: number): string {
  return `${Math.round(bytes / 1e6)} MB`;
}

async function run(limitBytes: number): Promise<void> {
  const quotaBytes = computeDefaultQuotaBytes(limitBytes);
  const pools = computeMemoryPools(undefined, limitBytes);
  const poolBytes = Math.round(Object.values(pools).reduce((sum, bytes) => sum + bytes));
  const formulaBytes = estimateNodeMemoryBytes(quotaBytes, true);
  console.log(
    `limit ${formatMb(limitBytes)}, quota ${formatMb(quotaBytes)}, formula ${formatMb(formulaBytes)}`,
  );
  await using cluster = new TestCluster({ hasHttp: true });
  const executable = `${cluster.directory}/drafty`;
  await build(executable);
  for (const node of cluster.nodes) {
    node.executable = executable;
    const table = `\n[storage]\nquota_bytes = ${quotaBytes}\n[limits]\nmemory_bytes = ${poolBytes}\n`;
    Deno.writeTextFileSync(`${cluster.directory}/node-${node.id}.toml`, table, { append: true });
  }
  await cluster.startAll();
  await cluster.waitForLeader();
  let peakBytes = 0;
  const report = async (step: string) => {
    await cluster.waitForEqualApplied(TIMEOUT_MS);
    const peaks = cluster.nodes.map(({ pid }) => readMemoryBytes(pid, "VmHWM"));
    peakBytes = Math.max(peakBytes, ...peaks);
    assert(
      Math.max(...peaks.slice(1)) <= formulaBytes,
      `${step}: a node without watches exceeds the formula`,
    );
    console.log(`${step}: peak RSS ${peaks.map(formatMb).join(", ")}`);
  };
  await report("idle");
  await using connection = await connect({ servers: cluster.servers, timeoutMs: TIMEOUT_MS });
  const client = connection.database();
  Deno.env.set("DENO_KV_ACCESS_TOKEN", "unused");
  for (const workload of WORKLOADS) {
    using _watches = await openWatches(cluster.node(1).address.httpPort!, pools);
    await report("opened the watches on node 1");
    const kvs = await Promise.all(
      cluster.config.nodes.map(({ host, httpPort }) => Deno.openKv(`http://${host}:${httpPort}`)),
    );
    const keys = await fill(client, kvs, workload);
    for (const kv of kvs) kv.close();
    await report(`filled with ${keys.size} ${workload.name}`);
    await cluster.killAll();
    await cluster.startAll();
    await report("killed and restarted");
    for await (const { keyTuple: key, value } of client.list({ prefix: ["k"] })) {
      assert(keys.delete(String(key[1])), `the rejected write of ${key} took effect`);
      assertEquals(value.toHex(), workload.value.toHex());
    }
    assertEquals(keys.size, 0, "acknowledged keys were lost");
    await client.deleteRange({ prefix: ["k"] });
    await client.put(["after"], workload.value);
    await report("verified, deleted and written again");
  }
  assertEquals(cluster.unexpectedExits, []);
  assert(
    peakBytes <= Math.min(limitBytes, formulaBytes + poolBytes),
    `peak RSS of ${formatMb(peakBytes)} is too high`,
  );
  console.log("passed");
}

if (import.meta.main) await run(Number(parseArgs(Deno.args)["limit-mb"] ?? 400) * 1e6);
