/**
 * ClusterStore with an unreachable cluster and a fake clock.
 *
 * @module
 */
import { assertEquals, assertInstanceOf, assertStringIncludes } from "@std/assert";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { HttpError } from "../../../src/http/mod.ts";
import { ClusterStore } from "../../../src/http/gateway/cluster_store.ts";
import { NotDoneError } from "../../../src/http/kv_connect/mod.ts";
import { FakeTime } from "../../client/fake_time.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/cluster_store.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const LIST = {
  database: "default",
  ranges: [{
    from: Uint8Array.of(0),
    before: Uint8Array.of(255),
    limit: 100,
    reverse: false,
    select: "entries",
  }],
} as const;

Deno.test("queued reads time out after 20 s, like those in flight", async () => {
  const time = new FakeTime();
  const store = new ClusterStore({ host: "node", port: 1 }, time);
  const errors: unknown[] = [];
  for (let count = 0; count < 40; count++) store.read(LIST).catch((error) => errors.push(error));
  const advanceTo = async (ms: number) => {
    while (time.now() < ms) await time.pass(250);
  };
  await advanceTo(19_000);
  assertEquals(errors.length, 0);
  await advanceTo(21_000);
  assertEquals(errors.length, 40);
  for (const error of errors) assertInstanceOf(error, NotDoneError);
  store.close();
});

Deno.test("large reads are queued, and dropped if they are cancelled or time out there", async () => {
  const time = new FakeTime();
  const store = new ClusterStore({ host: "node", port: 1 }, time);
  const get = { ...LIST, ranges: [{ ...LIST.ranges[0], limit: 1 }] };
  const slow = Promise.withResolvers<never[]>();
  let startedCount = 0;
  store.read = () => (startedCount++, slow.promise);
  const send = (length: number, isCancelled: boolean) =>
    Array.from({ length }, () => store.readLarge(get, () => isCancelled, (ranges) => ranges));
  const early = send(40, false);
  await time.pass(16_000);
  const results = Promise.allSettled([...early, ...send(5, true), ...send(1, false)]);
  slow.resolve([]);
  assertEquals([(await results).at(-1)?.status, startedCount], ["fulfilled", 32 + 1]);
  store.close();
});

Deno.test("a retried list takes priority, and a list dequeued close to its deadline is not started", async () => {
  const time = new FakeTime();
  const store = new ClusterStore({ host: "node", port: 1 }, time);
  const largeList = { ...LIST, ranges: [{ ...LIST.ranges[0], limit: 1_000 }] };
  const results: string[] = [];
  const read = (name: string, isRetry = false) =>
    store.read(largeList, isRetry).catch(({ message }) => results.push(`${name}: ${message}`));
  void read("first");
  await time.pass(1_000);
  void read("plain");
  void read("retry", true);
  while (time.now() < 22_000) await time.pass(250);
  golden("queue-timeout", results.slice(1));
  store.close();
});

Deno.test("watches are spread over connections according to the per-connection limits", async () => {
  for (const overrides of [{ subscriptions: 2 }, { requestsInFlight: 3 }]) {
    const time = new FakeTime();
    let connectionCount = 0;
    time.connect = () => new Promise<never>(() => connectionCount++);
    const store = new ClusterStore({ host: "node", port: 1 }, time, undefined, {
      ...DEFAULT_LIMITS,
      ...overrides,
    });
    const { signal } = new AbortController();
    const watches = [1, 2, 3, 4, 5].map((key) => store.watch("default", [Uint8Array.of(key)], signal).next());
    const ended = Promise.allSettled(watches);
    await time.pass(1);
    assertEquals(connectionCount, 3);
    store.close();
    await ended;
  }
});

Deno.test("watches of all tokens combined cannot use up the node's connections", async () => {
  for (const overrides of [{ connectionsPerAddress: 8 }, { clientConnections: 8 }]) {
    const time = new FakeTime();
    let connectionCount = 0;
    time.connect = () => new Promise<never>(() => connectionCount++);
    const limits = { ...DEFAULT_LIMITS, subscriptions: 1, ...overrides };
    const extraConnections = { count: 0 };
    const rejections: unknown[] = [];
    const startWatches = async (token: string, count: number) => {
      const store = new ClusterStore({ host: "node", port: 1 }, time, token, limits, extraConnections);
      const { signal } = new AbortController();
      const watches = Array.from({ length: count }, (_, key) => {
        return store.watch("default", [Uint8Array.of(key)], signal).next().catch((error) =>
          rejections.push(error)
        );
      });
      await time.pass(1);
      return () => (store.close(), Promise.all(watches));
    };
    const closers = [await startWatches("a", 4), await startWatches("b", 4)];
    assertEquals([connectionCount, rejections.length], [6, 2]);
    assertInstanceOf(rejections[0], HttpError);
    assertStringIncludes(rejections[0].message, "limits.subscriptions");
    for (const close of closers) await close();
    // Closed watches have released their connections.
    const close = await startWatches("c", 5);
    assertEquals(connectionCount, 11);
    await close();
  }
});
