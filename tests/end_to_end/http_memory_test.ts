/**
 * Long answers at the HTTP port of a real node: many at once, and for clients that never take them.
 *
 * @module
 */
import { assertEquals, assertLessOrEqual } from "@std/assert";
import { withCluster } from "../chaos/cluster.ts";
import { DeafClients, type DeafRequest, listOf, watchOf } from "../chaos/non_reading_clients.ts";
import type { NodeProcess } from "../chaos/node_process.ts";
import { testOnProcesses } from "../chaos/registration.ts";
import { eventually, PATIENCE_MS } from "../chaos/waiting.ts";

const KEYS = Array.from({ length: 20 }, (_, number) => `k${number}`).sort();
const VALUE_BYTES = 60_000;
const MANY = 64;

function valueOf(key: string): string {
  return key.padEnd(VALUE_BYTES, key);
}

async function withDatabase(use: (kv: Deno.Kv, node: NodeProcess) => Promise<void>): Promise<void> {
  Deno.env.set("DENO_KV_ACCESS_TOKEN", "any-token-will-do");
  await withCluster({ nodeCount: 1, hasHttp: true }, async (cluster) => {
    const node = cluster.node(await cluster.waitForLeader());
    using kv = await Deno.openKv(`http://127.0.0.1:${node.address.httpPort}`);
    for (const key of KEYS) await kv.set([key], valueOf(key));
    await use(kv, node);
  });
}

/** A figure of `/metrics` for a share of memory. */
async function figureOf(
  { address }: NodeProcess,
  name: "used_bytes" | "limit_bytes",
  share: string,
): Promise<number> {
  const text = await (await fetch(`http://127.0.0.1:${address.httpPort}/metrics`)).text();
  return Number(
    new RegExp(`^drafty_memory_pool_${name}\\{pool="${share}"\\} (\\d+)$`, "m").exec(text)?.[1],
  );
}

function untilNothingCounts(
  node: NodeProcess,
  shares = ["http_responses", "http_requests", "http_watches", "http_frames"],
): Promise<unknown> {
  return eventually("shares that are empty", PATIENCE_MS, async () => {
    const figures = await Promise.all(shares.map((share) => figureOf(node, "used_bytes", share)));
    return figures.every((bytes) => bytes === 0);
  });
}

testOnProcesses("many long lists at once all come to their end", async () => {
  await withDatabase(async (kv, node) => {
    const lists = await Promise.all(Array.from({ length: MANY }, async () => {
      const entries = await Array.fromAsync(kv.list({ prefix: [] }));
      return entries.filter(({ key, value }) => value === valueOf(String(key[0]))).length;
    }));
    assertEquals(lists, Array(MANY).fill(KEYS.length));
    await untilNothingCounts(node);
  });
});

testOnProcesses("a watch of long values gets each frame whole", async () => {
  await withDatabase(async (kv, node) => {
    const keys = KEYS.slice(0, 10);
    const frames = kv.watch(keys.map((key) => [key])).getReader();
    const next = async () => (await frames.read()).value?.map(({ value }) => value);
    assertEquals(await next(), keys.map(valueOf));
    await kv.set(["k0"], "short");
    assertEquals(await next(), ["short", ...keys.slice(1).map(valueOf)]);
    await untilNothingCounts(node, ["http_responses", "http_requests", "http_frames"]);
    assertEquals(await figureOf(node, "used_bytes", "http_watches"), 64 * 1024);
    await frames.cancel();
    await untilNothingCounts(node);
  });
});

const UNREAD: Readonly<Record<string, (number: number) => DeafRequest>> = {
  lists: () => listOf(KEYS.length),
  watches: (number) => watchOf([...KEYS.slice(0, 9), `own ${number}`]),
};

for (const [what, request] of Object.entries(UNREAD)) {
  testOnProcesses(`${what} that nobody reads stay within their share, and give it back`, async () => {
    await withDatabase(async (kv, node) => {
      const limitBytes = await figureOf(node, "limit_bytes", "http_responses");
      {
        using deaf = await DeafClients.at(node.address.httpPort ?? 0);
        for (let count = 0; count < 8; count++) {
          await deaf.connect(Array.from({ length: 16 }, (_, at) => request(16 * count + at)));
        }
        await eventually("a connection that is closed", PATIENCE_MS, async () => {
          assertLessOrEqual(await figureOf(node, "used_bytes", "http_responses"), limitBytes);
          return node.countLogged({ trouble: "stalled", text: /limits\.frame_timeout_ms/ }) > 0;
        });
        await kv.set(["short"], 1);
        assertEquals((await kv.get(["short"])).value, 1);
      }
      await untilNothingCounts(node);
    });
  });
}

testOnProcesses(
  "short frames that nobody reads stay within their room, and stop no other watch",
  async () => {
    await withDatabase(async (kv, node) => {
      const [connections, frameBytes] = [4, 64 * 1024];
      const limitBytes = await figureOf(node, "limit_bytes", "http_frames");
      {
        using deaf = await DeafClients.at(node.address.httpPort ?? 0);
        for (let count = 0; count < connections; count++) {
          await deaf.connect(Array(190).fill(watchOf(["k0"])));
        }
        await eventually("a room that is full", PATIENCE_MS, async () => {
          return await figureOf(node, "used_bytes", "http_frames") > limitBytes - frameBytes;
        });
        const watches = KEYS.slice(0, 10).map((key) => kv.watch([[key]]).getReader());
        const values = await Promise.all(
          watches.map(async (frames) => (await frames.read()).value?.[0]?.value),
        );
        assertEquals(values, KEYS.slice(0, 10).map(valueOf));
        await Promise.all(watches.map((frames) => frames.cancel()));
        const mostBytes = limitBytes + (connections + 1) * 2 * frameBytes;
        assertLessOrEqual(await figureOf(node, "used_bytes", "http_frames"), mostBytes);
        await eventually("a connection that is closed", PATIENCE_MS, () => {
          return node.countLogged({ trouble: "stalled", text: /watch/ }) > 0;
        });
      }
      await untilNothingCounts(node);
    });
  },
);
