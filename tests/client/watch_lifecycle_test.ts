/** How watches start, stop and reconnect. */
import { Readable } from "node:stream";
import { assert, assertEquals, assertRejects } from "@std/assert";
import { type Client, connect, openKv, ProtocolError, TimeoutError } from "../../src/client/mod.ts";
import { Reconnector } from "../../src/client/store/watch.ts";
import { WriteBarriers } from "../../src/client/session/write.ts";
import { encodeStoreQuery } from "../support/kv/store_commands.ts";
import { testOnLoopback, until } from "../support/loopback.ts";
import { errorResponse } from "../support/client/fake_server.ts";
import { FakeTime, SocketTime } from "../support/client/fake_time.ts";
import { StoreCluster } from "../support/client/store_cluster.ts";

function watchTest(
  name: string,
  run: (client: Client, cluster: StoreCluster, time: SocketTime) => Promise<void>,
): void {
  testOnLoopback(name, async () => {
    await using cluster = new StoreCluster();
    const time = new SocketTime();
    await using client = await connect(cluster.addresses, { platform: time });
    await run(client, cluster, time);
  });
}

const requestTypes = ({ nodes }: StoreCluster) =>
  nodes.flatMap(({ requests }) => requests.map(({ type }) => type));
const count = (cluster: StoreCluster, type: string) =>
  requestTypes(cluster).filter((one) => one === type).length;

async function advanceUntil(time: FakeTime, condition: () => boolean): Promise<void> {
  for (let step = 0; step < 5_000 && !condition(); step++) await time.pass(5);
  assert(condition());
}

watchTest("a watch subscribes before the client's next write is sent", async (client, cluster) => {
  await client.put("k", "before");
  using watch = client.watch();
  const { version } = await client.put("k", "after");
  assertEquals(requestTypes(cluster).slice(-3), ["QueryRequest", "SubscribeRequest", "PutRequest"]);
  assertEquals((await watch[Symbol.asyncIterator]().next()).value?.version, version);
});

watchTest(
  "a write behind a starting watch keeps its timeout, and is released by close()",
  async (client, cluster, time) => {
    cluster.intercept = ({ type }) => type === "QueryRequest" ? "silence" : undefined;
    const watch = client.watch();
    const expired = assertRejects(() => client.put("a", "", { timeoutMs: 200 }), TimeoutError);
    const released = client.put("b", "");
    await time.pass(200);
    assertEquals((await expired).mayHaveTakenEffect, false);
    watch.close();
    await released;
    assertEquals(count(cluster, "PutRequest"), 1);
  },
);

watchTest("a starting watch does not delay lease renewals", async (client, cluster, time) => {
  await client.lease({ ttlMs: 900 });
  cluster.intercept = ({ type }) => type === "QueryRequest" ? "silence" : undefined;
  const watch = client.watch();
  // More than the write window holds.
  const puts = Promise.allSettled(Array.from({ length: 1_100 }, () => client.put("k", "")));
  await time.pass(300);
  await until(() => count(cluster, "SubmitRequest") === 2, "the renewal");
  assertEquals(count(cluster, "PutRequest") + count(cluster, "PutManyRequest"), 0);
  watch.close();
  assert((await puts).every(({ status }) => status === "fulfilled"));
});

Deno.test("deferred writes keep their order and do not wait for later barriers", () => {
  const barriers = new WriteBarriers();
  const sent: number[] = [];
  const [first, second] = [1, 2, 3].map((write) => {
    const release = barriers.add();
    barriers.defer(() => sent.push(write));
    return release;
  });
  second?.();
  assertEquals(sent, []);
  first?.();
  assertEquals(sent, [1, 2]);
});

watchTest("cancelling unsubscribes while a read is pending", async (client, cluster, time) => {
  using kv = await openKv(cluster.addresses, { platform: time });
  const query = encodeStoreQuery("watch", { database: "", keys: [], ranges: [], afterVersion: 0 });
  const sources = [client.watch(), kv.watch([["k"]]), client.stateMachine.subscribe(query)];
  const streams = sources.map((source) => Readable.from(source).resume());
  const reader = ReadableStream.from(client.watch()).getReader();
  const pending = reader.read();
  const unread = client.watch()[Symbol.asyncIterator]();
  await until(() => cluster.subscriptionCount === 5, "all subscriptions");
  await client.get("k"); // the first responses have arrived after this round trip
  for (const stream of streams) stream.destroy();
  const cancelled = Promise.all([reader.cancel(), unread.return(), pending]);
  await until(() => count(cluster, "UnsubscribeRequest") === 5, "all subscriptions to end");
  await until(() => streams.every(({ closed }) => closed), "the streams to close");
  await cancelled;
});

watchTest("watches report an outage, share one probe, and all resume", async (client, cluster, time) => {
  const statuses: boolean[] = [];
  const watches = Array.from(
    { length: 20 },
    (_, i) =>
      client.watch(
        { keys: ["k", `${i}`] },
        { onStatus: ({ connected }) => i === 7 && statuses.push(connected) },
      ),
  );
  await Promise.all(watches.map(({ ready }) => ready));
  const probes: string[] = [];
  cluster.intercept = (request) => {
    if (request.type === "SubscribeRequest") probes.push(request.query.toHex());
    return errorResponse("noLeader");
  };
  cluster.nodes[0]?.breakConnections();
  await advanceUntil(time, () => probes.length >= 5);
  assertEquals(new Set(probes).size, 1);
  assert(watches.every(({ connected }) => !connected));

  watches.shift()?.close(); // the probing watch: another one must take over
  cluster.intercept = undefined;
  const { version } = await client.put("k", "");
  await advanceUntil(time, () => watches.every(({ connected }) => connected));
  for (const watch of watches) {
    assertEquals((await watch[Symbol.asyncIterator]().next()).value?.version, version);
  }
  assertEquals(statuses, [true, false, true]);
});

Deno.test("failed probes back off exponentially up to a limit, and a response resets the delay", async () => {
  const delaysMs: number[] = [];
  const time = new FakeTime();
  time.after = (ms, run) => {
    delaysMs.push(ms);
    queueMicrotask(run);
    return () => {};
  };
  const reconnector = new Reconnector(time);
  for (let i = 0; i < 10; i++) (await reconnector.acquire())(i === 7 ? "responded" : "unavailable");
  assertEquals(delaysMs, [20, 40, 80, 160, 320, 500, 500, 20]);
});

watchTest("an openKv watch reports its connection state", async (_client, cluster, time) => {
  using kv = await openKv(cluster.addresses, { platform: time });
  const statuses: boolean[] = [];
  await kv.watch([["k"]], { onStatus: ({ connected }) => statuses.push(connected) }).getReader().read();
  await until(() => statuses.length === 1, "the subscription");
  cluster.nodes[0]?.breakConnections();
  await advanceUntil(time, () => statuses.length === 3);
  assertEquals(statuses, [true, false, true]);
});

watchTest("a non-retryable error fails the watch", async (client, cluster) => {
  cluster.intercept = ({ type }) =>
    type === "SubscribeRequest"
      ? { type: "SubscribeResponse", done: false, progressVersion: 0, events: [Uint8Array.of(255)] }
      : undefined;
  const watch = client.watch({}, { onStatus: () => watch.close() });
  await assertRejects(() => watch.ready, ProtocolError);
  await assertRejects(() => Array.fromAsync(watch), ProtocolError);
});
