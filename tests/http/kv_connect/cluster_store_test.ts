/**
 * The store of a cluster that cannot be reached, on a clock that the test moves.
 *
 * @module
 */
import { assertEquals, assertInstanceOf, assertStringIncludes } from "@std/assert";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { Refusal } from "../../../src/http/mod.ts";
import { ClusterStore } from "../../../src/http/kv_connect/cluster_store.ts";
import { NotDoneError } from "../../../src/http/kv_connect/mod.ts";
import { FakeTime } from "../../client/fake_time.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/cluster_store.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const LIST = {
  space: "default",
  ranges: [{
    from: Uint8Array.of(0),
    before: Uint8Array.of(255),
    limit: 100,
    reverse: false,
    select: "pairs",
  }],
} as const;

Deno.test("reads that wait for their turn give up after 20 s, as the first ones do", async () => {
  const time = new FakeTime();
  const store = new ClusterStore({ host: "node", port: 1 }, time);
  const errors: unknown[] = [];
  for (let count = 0; count < 40; count++) store.read(LIST).catch((error) => errors.push(error));
  const passUpTo = async (ms: number) => {
    while (time.now() < ms) await time.pass(250);
  };
  await passUpTo(19_000);
  assertEquals(errors.length, 0);
  await passUpTo(21_000);
  assertEquals(errors.length, 40);
  for (const error of errors) assertInstanceOf(error, NotDoneError);
  store.close();
});

Deno.test("a list that has little time left when its turn comes is not begun, and one that holds room goes first", async () => {
  const time = new FakeTime();
  const store = new ClusterStore({ host: "node", port: 1 }, time);
  const whole = { ...LIST, ranges: [{ ...LIST.ranges[0], limit: 1_000 }] };
  const ends: string[] = [];
  const read = (name: string, isAgain = false) =>
    store.read(whole, isAgain).catch(({ message }) => ends.push(`${name}: ${message}`));
  void read("first");
  await time.pass(1_000);
  void read("plain");
  void read("again", true);
  while (time.now() < 22_000) await time.pass(250);
  golden("queue-timeout", ends.slice(1));
  store.close();
});

Deno.test("a connection gets no more watches than the limits of the node let it have", async () => {
  for (const lowered of [{ subscriptions: 2 }, { requestsInFlight: 3 }]) {
    const time = new FakeTime();
    let connectionCount = 0;
    time.connect = () => new Promise<never>(() => connectionCount++);
    const store = new ClusterStore({ host: "node", port: 1 }, time, undefined, {
      ...DEFAULT_LIMITS,
      ...lowered,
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

Deno.test("the watches of all tokens together leave connections to reads, writes and other clients", async () => {
  for (const lowered of [{ connectionsPerAddress: 8 }, { clientConnections: 8 }]) {
    const time = new FakeTime();
    let connectionCount = 0;
    time.connect = () => new Promise<never>(() => connectionCount++);
    const limits = { ...DEFAULT_LIMITS, subscriptions: 1, ...lowered };
    const further = { count: 0 };
    const refusals: unknown[] = [];
    const watching = async (token: string, count: number) => {
      const store = new ClusterStore({ host: "node", port: 1 }, time, token, limits, further);
      const { signal } = new AbortController();
      const watches = Array.from({ length: count }, (_, key) => {
        return store.watch("default", [Uint8Array.of(key)], signal).next().catch((error) =>
          refusals.push(error)
        );
      });
      await time.pass(1);
      return () => (store.close(), Promise.all(watches));
    };
    const ends = [await watching("a", 4), await watching("b", 4)];
    assertEquals([connectionCount, refusals.length], [6, 2]);
    assertInstanceOf(refusals[0], Refusal);
    assertStringIncludes(refusals[0].message, "limits.subscriptions");
    for (const end of ends) await end();
    // Those that have ended have made room.
    const end = await watching("c", 5);
    assertEquals(connectionCount, 11);
    await end();
  }
});
