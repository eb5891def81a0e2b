/** Limits on the memory that dashboard users can consume. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { serialize } from "node:v8";
import { type ClientPlatform, connect, runtimePlatform } from "../../../src/client/mod.ts";
import { createDashboard } from "../../../src/http/ui/mod.ts";
import { formatValue } from "../../../src/http/ui/store_routes.ts";
import { testOnLoopback } from "../../node/loopback.ts";
import { createExchange, TestGateway } from "../test_gateway.ts";
import { HttpNode } from "../http_node.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/dashboard_memory.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const HOST = "127.0.0.1";

/** Returns a request function for a dashboard that reaches the node through `platform`. */
function openDashboard(node: HttpNode, platform: ClientPlatform, server?: TestGateway) {
  const store = server && { limiter: server.gateway, identify: () => undefined };
  const dashboard = createDashboard(
    { node: 1, address: { host: HOST, port: node.clientPort } },
    platform,
    store,
  );
  const handle = async (path: string, exchange = createExchange(HOST)) => {
    const request = new Request(`http://${HOST}${path}`, { headers: { "x-drafty-dashboard": "yes" } });
    const get = { request, path, peerHost: HOST };
    return await dashboard.routes.find((route) => route.path === path)?.handle(get, exchange);
  };
  return Object.assign(handle, { [Symbol.dispose]: dashboard.close });
}

testOnLoopback("concurrent store requests are limited, and service resumes after a burst", async () => {
  await using node = await HttpNode.start();
  const get = openDashboard(node, runtimePlatform());
  const responses = await Promise.all(Array.from({ length: 20 }, () => get("/dashboard/databases")));
  assertEquals(responses.map((response) => response?.status), [
    ...Array(16).fill(200),
    ...Array(4).fill(503),
  ]);
  assertEquals((await get("/dashboard/databases"))?.status, 200);
});

testOnLoopback("concurrent overview requests are limited", async () => {
  await using node = await HttpNode.start();
  using get = openDashboard(node, runtimePlatform());
  const responses = await Promise.all(Array.from({ length: 260 }, () => get("/dashboard/overview")));
  assertEquals(responses.map((response) => response?.status), [
    ...Array(256).fill(200),
    ...Array(4).fill(503),
  ]);
  assertEquals((await get("/dashboard/overview"))?.status, 200);
});

testOnLoopback("at most two lists of large values run concurrently, in small batches", async () => {
  await using node = await HttpNode.start();
  await using store = await connect(`${HOST}:${node.clientPort}`);
  const valueBytes = 100_000;
  for (let i = 0; i < 20; i++) await store.put(`key ${i}`, new Uint8Array(valueBytes));
  const platform = runtimePlatform();
  const reading = new Set<object>();
  let [maxReaders, maxBytes] = [0, 0];
  const get = openDashboard(node, {
    ...platform,
    async connect(address, signal) {
      const stream = await platform.connect(address, signal);
      let [bytesSinceRequest, totalBytes] = [0, 0];
      return {
        close: () => stream.close(),
        write(bytes) {
          bytesSinceRequest = 0;
          return stream.write(bytes);
        },
        async read(buffer) {
          const count = await stream.read(buffer);
          maxBytes = Math.max(maxBytes, bytesSinceRequest += count ?? 0);
          maxReaders = Math.max(maxReaders, reading.add(stream).size);
          if ((totalBytes += count ?? 0) >= 20 * valueBytes) reading.delete(stream);
          return count;
        },
      };
    },
  });
  for (const response of await Promise.all(Array.from({ length: 6 }, () => get("/dashboard/keys")))) {
    assertEquals((await response?.json()).entries.length, 20);
  }
  assert(maxReaders <= 2 && maxBytes < 5 * valueBytes, `peak: ${maxReaders} readers, ${maxBytes} B`);
});

testOnLoopback("a large page of keys stays charged until it is sent", async () => {
  await using node = await HttpNode.start();
  await using store = await connect(`${HOST}:${node.clientPort}`);
  for (let i = 0; i < 20; i++) await store.put(`key ${i}`, "x".repeat(2_000));
  const server = new TestGateway();
  const chargedBytes = () => server.gateway.memory.find(({ pool }) => pool === "http_responses")?.bytes;
  const sent = Promise.withResolvers<void>();
  const response = await openDashboard(node, runtimePlatform(), server)("/dashboard/keys", {
    ...createExchange(HOST),
    whenSent: () => sent.promise,
  });
  assertEquals(chargedBytes(), (await response?.bytes())?.length);
  sent.resolve();
  await sent.promise;
  assertEquals(chargedBytes(), 0);
});

Deno.test("an undecodable V8 value is shown as a placeholder", () => {
  const value = Uint8Array.of(0xff, 0x0f, 0x5c, 0x01);
  golden("no-preview", formatValue({ value, encoding: "v8" }));
});

Deno.test("the dashboard truncates values that are large or expand through references", () => {
  const shown = (data: unknown) => formatValue({ value: serialize(data), encoding: "v8" });
  const repeat = (item: unknown) => Array.from({ length: 200 }, () => item);
  const items = [
    repeat(repeat(1)),
    [2n ** 60_000n],
    Object(2n ** 60_000n),
    new String("a".repeat(60_000)),
    new Error("a".repeat(4_000)),
    new Set(Array(5_000).keys()),
    Array(70_000).fill(0),
  ];
  for (const item of items) assertMatch(shown(repeat(item)), /^.{2000}…$/);
});
