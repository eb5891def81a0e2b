/** What visitors of the page can make a node hold. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { serialize } from "node:v8";
import { type ClientPlatform, connect, runtimePlatform } from "../../../src/client/mod.ts";
import { pageOf } from "../../../src/http/ui/mod.ts";
import { shownValue } from "../../../src/http/ui/store_routes.ts";
import { testOnLoopback } from "../../node/loopback.ts";
import { Door, exchangeWith } from "../test_server.ts";
import { HttpNode } from "../http_node.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/dashboard_memory.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const HOST = "127.0.0.1";

/** The page of a node, with a way to it that the test can see. */
function pageAt(node: HttpNode, platform: ClientPlatform, door?: Door) {
  const store = door && { counter: door.gateway, identify: () => undefined };
  const page = pageOf({ node: 1, address: { host: HOST, port: node.clientPort } }, platform, store);
  const answerTo = async (path: string, exchange = exchangeWith(HOST)) => {
    const request = new Request(`http://${HOST}${path}`, { headers: { "x-drafty-page": "yes" } });
    const visit = { request, path, peerHost: HOST };
    return await page.routes.find((route) => route.path === path)?.answer(visit, exchange);
  };
  return Object.assign(answerTo, { [Symbol.dispose]: page.close });
}

testOnLoopback("a crowd gets few clients, and the page serves again when it has gone", async () => {
  await using node = await HttpNode.start();
  const visit = pageAt(node, runtimePlatform());
  const crowd = await Promise.all(Array.from({ length: 20 }, () => visit("/page/databases")));
  assertEquals(crowd.map((answer) => answer?.status), [...Array(16).fill(200), ...Array(4).fill(503)]);
  assertEquals((await visit("/page/databases"))?.status, 200);
});

testOnLoopback("only so many wait for a picture", async () => {
  await using node = await HttpNode.start();
  using visit = pageAt(node, runtimePlatform());
  const crowd = await Promise.all(Array.from({ length: 260 }, () => visit("/page/picture")));
  assertEquals(crowd.map((answer) => answer?.status), [...Array(256).fill(200), ...Array(4).fill(503)]);
  assertEquals((await visit("/page/picture"))?.status, 200);
});

testOnLoopback("lists of long values are read two at a time, and a few entries at a time", async () => {
  await using node = await HttpNode.start();
  await using store = await connect(`${HOST}:${node.clientPort}`);
  const valueBytes = 100_000;
  for (let i = 0; i < 20; i++) await store.put(`key ${i}`, new Uint8Array(valueBytes));
  const platform = runtimePlatform();
  const reading = new Set<object>();
  let [mostReaders, mostBytes] = [0, 0];
  const visit = pageAt(node, {
    ...platform,
    async connect(address, signal) {
      const stream = await platform.connect(address, signal);
      let [bytesSinceAsked, allBytes] = [0, 0];
      return {
        close: () => stream.close(),
        write(bytes) {
          bytesSinceAsked = 0;
          return stream.write(bytes);
        },
        async read(buffer) {
          const count = await stream.read(buffer);
          mostBytes = Math.max(mostBytes, bytesSinceAsked += count ?? 0);
          mostReaders = Math.max(mostReaders, reading.add(stream).size);
          if ((allBytes += count ?? 0) >= 20 * valueBytes) reading.delete(stream);
          return count;
        },
      };
    },
  });
  for (const answer of await Promise.all(Array.from({ length: 6 }, () => visit("/page/keys")))) {
    assertEquals((await answer?.json()).pairs.length, 20);
  }
  assert(mostReaders <= 2 && mostBytes < 5 * valueBytes, `${mostReaders} readers, ${mostBytes} B at once`);
});

testOnLoopback("a long page of keys counts until it has left", async () => {
  await using node = await HttpNode.start();
  await using store = await connect(`${HOST}:${node.clientPort}`);
  for (let i = 0; i < 20; i++) await store.put(`key ${i}`, "x".repeat(2_000));
  const door = new Door();
  const counted = () => door.gateway.memory.find(({ share }) => share === "http_responses")?.bytes;
  const sent = Promise.withResolvers<void>();
  const answer = await pageAt(node, runtimePlatform(), door)("/page/keys", {
    ...exchangeWith(HOST),
    whenSent: () => sent.promise,
  });
  assertEquals(counted(), (await answer?.bytes())?.length);
  sent.resolve();
  await sent.promise;
  assertEquals(counted(), 0);
});

Deno.test("a value that only Deno can read does not end the list of keys", () => {
  const value = Uint8Array.of(0xff, 0x0f, 0x5c, 0x01);
  golden("no-preview", shownValue({ value, encoding: "v8" }));
});

Deno.test("the dashboard truncates values that are large or expand through references", () => {
  const shown = (data: unknown) => shownValue({ value: serialize(data), encoding: "v8" });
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
