/** Tests the client side of state machine subscriptions. */
import { assertEquals, assertRejects } from "@std/assert";
import type { ClientResponse } from "../../packraft/mod.ts";
import { ClientClosedError, RpcClient, SlowConsumerError, TimeoutError } from "../../src/client/mod.ts";
import { FakeServer, type Reply } from "../support/client/fake_server.ts";
import { SocketTime } from "../support/client/fake_time.ts";
import { redact } from "../support/redact.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/subscription.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const isAllowed = (await Deno.permissions.query({ name: "net" })).state === "granted";

/** Runs a test with one node that sends `responses` to each subscriber and then stays idle. */
function subscriptionTest(
  name: string,
  responses: readonly ClientResponse[],
  run: (client: RpcClient, server: FakeServer, time: SocketTime) => Promise<void>,
): void {
  Deno.test({
    name: isAllowed ? name : `${name} (ignored: needs --allow-net)`,
    ignore: !isAllowed,
    async fn() {
      const server = new FakeServer(({ type }): Reply => {
        if (type === "SubscribeRequest") return responses;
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

const event = (progressVersion: number, done = false): ClientResponse => {
  return {
    type: "SubscribeResponse",
    done,
    progressVersion,
    events: [Uint8Array.of(progressVersion)],
  };
};

subscriptionTest(
  "a subscription yields all events until it is done",
  [event(1), event(2), event(3, true)],
  async (client) => {
    const seen: number[] = [];
    for await (const { progressIndex, events } of client.subscribe("all")) {
      seen.push(progressIndex, ...events[0] ?? []);
    }
    assertEquals(seen, [1, 1, 2, 2, 3, 3]);
  },
);

const EMPTY: ClientResponse = { type: "SubscribeResponse", done: false, progressVersion: 0, events: [] };

subscriptionTest(
  "progress-only responses do not count toward the slow consumer limit",
  [event(1), ...Array.from({ length: 3_000 }, (_, i) => ({ ...EMPTY, progressVersion: i + 2 })), {
    ...EMPTY,
    done: true,
  }],
  async (client) => {
    let upTo = 0;
    for await (const { progressIndex } of client.subscribe("all")) {
      await client.ping(); // completes after the whole backlog has arrived
      upTo = Math.max(upTo, progressIndex);
    }
    assertEquals(upTo, 3_001);
  },
);

subscriptionTest(
  "a backlog split into many small responses stays in order and within the slow consumer limit",
  [
    ...Array.from({ length: 3_000 }, (_, i) => ({ ...EMPTY, events: [Uint8Array.of(i % 251)] })),
    event(3_000 % 251, true),
  ],
  async (client) => {
    const seen: number[] = [];
    for await (const { events } of client.subscribe("all")) {
      await client.ping(); // completes after the whole backlog has arrived
      seen.push(...events.flatMap((bytes) => [...bytes]));
    }
    assertEquals(seen, Array.from({ length: 3_001 }, (_, i) => i % 251));
  },
);

subscriptionTest(
  "empty responses do not count toward the slow consumer limit",
  [event(1), ...Array(3_000).fill(EMPTY), event(2, true)],
  async (client) => {
    const seen: number[] = [];
    for await (const { events } of client.subscribe("all")) {
      await client.ping(); // completes after the whole backlog has arrived
      seen.push(...events[0] ?? []);
    }
    assertEquals(seen, [1, 2]);
  },
);

subscriptionTest(
  "breaking out of the loop unsubscribes and keeps the connection",
  [event(1)],
  async (client, server) => {
    for await (const _ of client.subscribe("all")) break;
    await client.ping();
    assertEquals(server.requests.map(({ type }) => type), [
      "SubscribeRequest",
      "UnsubscribeRequest",
      "PingRequest",
    ]);
    assertEquals(server.connectionCount, 1);
  },
);

subscriptionTest(
  "an idle node is pinged, and the subscription fails if it stops responding",
  [event(1)],
  async (client, server, time) => {
    const subscription = client.subscribe("all");
    await subscription.next();
    const next = subscription.next();
    next.catch(() => {});
    const pings = () => server.requests.filter(({ type }) => type === "PingRequest").length;
    for (let count = 1; count <= 3; count++) while (pings() < count) await time.pass(500);
    server.handler = () => "silence";
    const lost = assertRejects(() => next, TimeoutError);
    for (let seconds = 0; seconds < 4; seconds++) await time.pass(1_000);
    golden("connection-lost", redact((await lost).message, { elapsed: /\d+ ms/g }));
  },
);

subscriptionTest(
  "closing the client fails a subscription with ClientClosedError",
  [event(1)],
  async (client) => {
    const subscription = client.subscribe("all");
    await subscription.next();
    const next = subscription.next();
    client.close();
    await assertRejects(() => next, ClientClosedError);
  },
);

subscriptionTest(
  "a slow consumer gets the buffered events and then SlowConsumerError",
  Array.from({ length: 3_000 }, (_, i) => event(i + 1)),
  async (client, server) => {
    const subscription = client.subscribe("all");
    let last = (await subscription.next()).value?.progressIndex ?? 0;
    while (!server.requests.some(({ type }) => type === "UnsubscribeRequest")) {
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
    await assertRejects(
      async () => {
        for await (const { progressIndex } of subscription) assertEquals(progressIndex, ++last);
      },
      SlowConsumerError,
      "256",
    );
    assertEquals(last >= 256 && last < 3_000, true);
  },
);
