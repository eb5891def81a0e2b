/**
 * News of a state machine on their way to a client.
 */
import { assertEquals, assertRejects } from "@std/assert";
import type { ClientResponse } from "../../packraft/mod.ts";
import { ClientClosedError, RpcClient, SlowConsumerError, TimeoutError } from "../../src/client/mod.ts";
import { FakeServer, type Reply } from "./fake_server.ts";
import { SocketTime } from "./fake_time.ts";
import { redact } from "../node/redact.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/subscription.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const isAllowed = (await Deno.permissions.query({ name: "net" })).state === "granted";

/** A test with one node, which tells `news` to who subscribes, and then nothing more. */
function newsTest(
  sentence: string,
  news: readonly ClientResponse[],
  run: (client: RpcClient, server: FakeServer, time: SocketTime) => Promise<void>,
): void {
  Deno.test({
    name: isAllowed ? sentence : `${sentence} (ignored: needs --allow-net)`,
    ignore: !isAllowed,
    async fn() {
      const server = new FakeServer(({ type }): Reply => {
        if (type === "SubscribeRequest") return news;
        return type === "PingRequest"
          ? { type: "PingResponse", node: 1, role: "leader", leader: 1 }
          : { type: "UnsubscribeResponse" };
      });
      const time = new SocketTime();
      const client = new RpcClient({ servers: [server.address], platform: time });
      try {
        await run(client, server, time);
      } finally {
        client.close();
        await server.stop();
      }
    },
  });
}

const told = (toldUpTo: number, isOver = false): ClientResponse => {
  return { type: "SubscribeResponse", isOver, toldUpTo, news: [Uint8Array.of(toldUpTo)] };
};

newsTest("news are walked to their end", [told(1), told(2), told(3, true)], async (client) => {
  const seen: number[] = [];
  for await (const { progressIndex: toldUpTo, events: news } of client.subscribe("all")) {
    seen.push(toldUpTo, ...news[0] ?? []);
  }
  assertEquals(seen, [1, 1, 2, 2, 3, 3]);
});

const NOTHING: ClientResponse = { type: "SubscribeResponse", isOver: false, toldUpTo: 0, news: [] };

newsTest(
  "responses that only tell how far the node has got do not make a loop too slow",
  [told(1), ...Array.from({ length: 3_000 }, (_, i) => ({ ...NOTHING, toldUpTo: i + 2 })), {
    ...NOTHING,
    isOver: true,
  }],
  async (client) => {
    let upTo = 0;
    for await (const { progressIndex: toldUpTo } of client.subscribe("all")) {
      await client.ping(); // its answer comes after all of them
      upTo = Math.max(upTo, toldUpTo);
    }
    assertEquals(upTo, 3_001);
  },
);

newsTest(
  "a backlog in many short responses does not make a loop too slow, and keeps its order",
  [
    ...Array.from({ length: 3_000 }, (_, i) => ({ ...NOTHING, news: [Uint8Array.of(i % 251)] })),
    told(3_000 % 251, true),
  ],
  async (client) => {
    const seen: number[] = [];
    for await (const { events: news } of client.subscribe("all")) {
      await client.ping(); // its answer comes after all of them
      seen.push(...news.flatMap((piece) => [...piece]));
    }
    assertEquals(seen, Array.from({ length: 3_001 }, (_, i) => i % 251));
  },
);

newsTest(
  "responses that say nothing do not make a loop too slow",
  [told(1), ...Array(3_000).fill(NOTHING), told(2, true)],
  async (client) => {
    const seen: number[] = [];
    for await (const { events: news } of client.subscribe("all")) {
      await client.ping(); // its answer comes after all of them
      seen.push(...news[0] ?? []);
    }
    assertEquals(seen, [1, 2]);
  },
);

newsTest("who stops walking tells the node, and the connection stays", [told(1)], async (client, server) => {
  for await (const _ of client.subscribe("all")) break;
  await client.ping();
  assertEquals(server.requests.map(({ type }) => type), [
    "SubscribeRequest",
    "UnsubscribeRequest",
    "PingRequest",
  ]);
  assertEquals(server.connectionCount, 1);
});

newsTest(
  "a node that tells nothing is asked whether it is there, and left if not",
  [told(1)],
  async (client, server, time) => {
    const walk = client.subscribe("all");
    await walk.next();
    const next = walk.next();
    next.catch(() => {});
    const pings = () => server.requests.filter(({ type }) => type === "PingRequest").length;
    for (let count = 1; count <= 3; count++) while (pings() < count) await time.pass(500);
    server.handler = () => "silence";
    const lost = assertRejects(() => next, TimeoutError);
    for (let seconds = 0; seconds < 4; seconds++) await time.pass(1_000);
    golden("connection-lost", redact((await lost).message, { elapsed: /\d+ ms/g }));
  },
);

newsTest("a subscription whose client is closed says so, and blames no node", [told(1)], async (client) => {
  const walk = client.subscribe("all");
  await walk.next();
  const next = walk.next();
  client.close();
  await assertRejects(() => next, ClientClosedError);
});

newsTest(
  "who walks too slowly loses the subscription, and has all up to there",
  Array.from({ length: 3_000 }, (_, i) => told(i + 1)),
  async (client, server) => {
    const walk = client.subscribe("all");
    let last = (await walk.next()).value?.progressIndex ?? 0;
    while (!server.requests.some(({ type }) => type === "UnsubscribeRequest")) {
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
    await assertRejects(
      async () => {
        for await (const { progressIndex: toldUpTo } of walk) assertEquals(toldUpTo, ++last);
      },
      SlowConsumerError,
      "256",
    );
    assertEquals(last >= 256 && last < 3_000, true);
  },
);
