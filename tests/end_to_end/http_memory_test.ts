/**
 * Memory limits for large HTTP responses, with concurrent clients and with clients that never read.
 *
 * @module
 */
import { assertEquals, assertLessOrEqual } from "@std/assert";
import { withCluster } from "../support/processes/cluster.ts";
import {
  listRequest,
  NonReadingClients,
  type RawKvRequest,
  watchRequest,
} from "../support/processes/non_reading_clients.ts";
import type { SupervisedNode } from "../support/processes/supervised_node.ts";
import { testOnProcesses } from "../support/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../support/waiting.ts";

const KEYS = Array.from({ length: 20 }, (_, number) => `k${number}`).sort();
const VALUE_BYTES = 60_000;
const CONCURRENT_LISTS = 64;

function largeValue(key: string): string {
  return key.padEnd(VALUE_BYTES, key);
}

async function withDatabase(use: (kv: Deno.Kv, node: SupervisedNode) => Promise<void>): Promise<void> {
  Deno.env.set("DENO_KV_ACCESS_TOKEN", "any-token-will-do");
  await withCluster({ nodeCount: 1, hasHttp: true }, async (cluster) => {
    const node = cluster.node(await cluster.waitForLeader());
    using kv = await Deno.openKv(`http://127.0.0.1:${node.address.httpPort}`);
    for (const key of KEYS) await kv.set([key], largeValue(key));
    await use(kv, node);
  });
}

/** Reads a memory pool gauge from `/metrics`. */
async function readPoolGauge(
  { address }: SupervisedNode,
  name: "used_bytes" | "limit_bytes",
  pool: string,
): Promise<number> {
  const text = await (await fetch(`http://127.0.0.1:${address.httpPort}/metrics`)).text();
  return Number(
    new RegExp(`^drafty_memory_pool_${name}\\{pool="${pool}"\\} (\\d+)$`, "m").exec(text)?.[1],
  );
}

function waitForEmptyPools(
  node: SupervisedNode,
  pools = ["responses", "requests", "reads", "watches"],
): Promise<unknown> {
  return eventually("the memory pools to drain", WAIT_TIMEOUT_MS, async () => {
    const usedBytes = await Promise.all(pools.map((pool) => readPoolGauge(node, "used_bytes", pool)));
    return usedBytes.every((bytes) => bytes === 0);
  });
}

testOnProcesses("many concurrent large lists all complete", async () => {
  await withDatabase(async (kv, node) => {
    const lists = await Promise.all(Array.from({ length: CONCURRENT_LISTS }, async () => {
      const entries = await Array.fromAsync(kv.list({ prefix: [] }));
      return entries.filter(({ key, value }) => value === largeValue(String(key[0]))).length;
    }));
    assertEquals(lists, Array(CONCURRENT_LISTS).fill(KEYS.length));
    await waitForEmptyPools(node);
  });
});

testOnProcesses("a watch on large values receives complete frames", async () => {
  await withDatabase(async (kv, node) => {
    const keys = KEYS.slice(0, 10);
    const frames = kv.watch(keys.map((key) => [key])).getReader();
    const next = async () => (await frames.read()).value?.map(({ value }) => value);
    assertEquals(await next(), keys.map(largeValue));
    await kv.set(["k0"], "short");
    assertEquals(await next(), ["short", ...keys.slice(1).map(largeValue)]);
    await waitForEmptyPools(node, ["responses", "requests"]);
    assertLessOrEqual(await readPoolGauge(node, "used_bytes", "watches"), 20_000);
    await frames.cancel();
    await waitForEmptyPools(node);
  });
});

const UNREAD: Readonly<Record<string, (number: number) => RawKvRequest>> = {
  lists: () => listRequest(KEYS.length),
  watches: (number) => watchRequest([...KEYS.slice(0, 9), `own ${number}`]),
};

for (const [what, request] of Object.entries(UNREAD)) {
  testOnProcesses(`unread ${what} stay within their memory pool and are released on disconnect`, async () => {
    await withDatabase(async (kv, node) => {
      const limitBytes = await readPoolGauge(node, "limit_bytes", "responses");
      {
        using clients = await NonReadingClients.create(node.address.httpPort ?? 0);
        for (let count = 0; count < 8; count++) {
          await clients.connect(Array.from({ length: 16 }, (_, at) => request(16 * count + at)));
        }
        await eventually("a stalled response to be cancelled", WAIT_TIMEOUT_MS, async () => {
          assertLessOrEqual(await readPoolGauge(node, "used_bytes", "responses"), limitBytes);
          return node.countLogged({ warning: "http stalled", text: /responses/ }) > 0;
        });
        await kv.set(["short"], 1);
        assertEquals((await kv.get(["short"])).value, 1);
      }
      await waitForEmptyPools(node);
    });
  });
}

testOnProcesses(
  "small unread frames stay within their memory pool and do not block other watches",
  async () => {
    await withDatabase(async (kv, node) => {
      const connections = 4;
      const limitBytes = await readPoolGauge(node, "limit_bytes", "responses");
      {
        using clients = await NonReadingClients.create(node.address.httpPort ?? 0);
        for (let count = 0; count < connections; count++) {
          await clients.connect(Array(190).fill(watchRequest(["k0"])));
        }
        await eventually("the frames to fill their quarter of the pool", WAIT_TIMEOUT_MS, async () => {
          const usedBytes = await readPoolGauge(node, "used_bytes", "responses");
          assertLessOrEqual(usedBytes, limitBytes / 4 + 64 * 1024);
          return usedBytes > limitBytes / 4 - 10 * VALUE_BYTES;
        });
        const watches = KEYS.slice(0, 10).map((key) => kv.watch([[key]]).getReader());
        const values = await Promise.all(
          watches.map(async (frames) => (await frames.read()).value?.[0]?.value),
        );
        assertEquals(values, KEYS.slice(0, 10).map(largeValue));
        await Promise.all(watches.map((frames) => frames.cancel()));
      }
      await waitForEmptyPools(node);
    });
  },
);

testOnProcesses("one Deno.Kv holds 1,000 watches", async () => {
  await withDatabase(async (kv, node) => {
    const watches = Array.from({ length: 1_000 }, (_, i) => kv.watch([["shared"], [i]]).getReader());
    const next = () => Promise.all(watches.map(async (frames) => (await frames.read()).value?.[0].value));
    await next();
    await kv.set(["shared"], 1);
    assertEquals(await next(), Array(1_000).fill(1));
    await Promise.all(watches.map((frames) => frames.cancel()));
    await waitForEmptyPools(node);
  });
});
