/**
 * For large values, and then for tiny keys with TTLs, fills the store to its quota through the client and HTTP ports,
 * kills all nodes, restarts them, reads every acknowledged key, deletes everything and writes again. While the store
 * fills, one node also has all the watches that it accepts, on up to 10,000 connections.
 *
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { concat } from "@std/bytes";
import type { Client } from "../../../src/client/mod.ts";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { computeMemoryPools, type MemoryPools, resolveLimits } from "../../../src/runtime/mod.ts";
import { APIS } from "../capacity.ts";
import type { LimitedCluster } from "./limited_cluster.ts";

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

export async function fillAndRestart(limited: LimitedCluster): Promise<void> {
  const cluster = limited.processes;
  const pools = computeMemoryPools(limited.budget.parts.pools);
  await limited.report("idle");
  await using connection = await limited.connect();
  const client = connection.database();
  Deno.env.set("DENO_KV_ACCESS_TOKEN", "unused");
  for (const workload of WORKLOADS) {
    using _watches = await openWatches(cluster.node(1).address.httpPort!, pools);
    await limited.report("opened the watches on node 1");
    const kvs = await Promise.all(
      cluster.config.nodes.map(({ host, httpPort }) => Deno.openKv(`http://${host}:${httpPort}`)),
    );
    const keys = await fill(client, kvs, workload);
    for (const kv of kvs) kv.close();
    await limited.report(`filled with ${keys.size} ${workload.name}`);
    await cluster.killAll();
    await cluster.startAll();
    await limited.report("killed and restarted");
    for await (const { keyTuple: key, value } of client.list({ prefix: ["k"] })) {
      assert(keys.delete(String(key[1])), `the rejected write of ${key} took effect`);
      assertEquals(value.toHex(), workload.value.toHex());
    }
    assertEquals(keys.size, 0, "acknowledged keys were lost");
    await client.deleteRange({ prefix: ["k"] });
    await client.put(["after"], workload.value);
    await limited.report("verified, deleted and written again");
  }
}
