/**
 * KV Connect watches: frames, limits and termination.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { NoLeaderError } from "../../../src/client/mod.ts";
import { KeyValueMachine } from "../../../src/kv/mod.ts";
import { FALLBACK_LIMITS } from "../../support/listeners.ts";
import { createAccessPolicy, fromHex, SET_A, TestGateway, WATCH_A } from "../../support/api/test_gateway.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/watches.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const SET_B = "1216 0a03026200 120d 0a09ff0f220568656c6c6f 1001 1801";
const PING = "00000000";

async function openWatch(server: TestGateway, request = WATCH_A) {
  const response = await server.respond("/kv/watch", fromHex(request));
  assertEquals(response.headers.get("content-type"), "application/octet-stream");
  const reader = response.body?.getReader();
  if (reader === undefined) throw new Error("watch response has no body");
  return {
    cancel: () => reader.cancel(),
    next: async () => (await reader.read()).value?.toHex(),
  };
}

/** Waits for all work that does not depend on the manual clock. */
function settled(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 20));
}

/** Extracts the version of `a` from a frame. */
function parseVersion(frame: string | undefined): number {
  return Number.parseInt(/220a([0-9a-f]{16})0000$/.exec(frame ?? "")?.[1] ?? "0", 16);
}

Deno.test("a watch sends an initial frame, then one per change to its keys", async () => {
  const server = new TestGateway();
  const watch = await openWatch(server);
  assertEquals(await watch.next(), "06000000" + "080112020801");
  await server.send("/kv/atomic_write", SET_A);
  assertEquals(parseVersion(await watch.next()), 1);
  // Another key changes, so the next frame is only a keepalive.
  await server.send("/kv/atomic_write", SET_B);
  const next = watch.next();
  await settled();
  for (let tick = 0; tick < 2; tick++) server.clock.advance(2_500);
  assertEquals(await next, PING);
  await watch.cancel();
  assertEquals(server.store.watchCount, 0);
});

Deno.test("watches of keys with the same version each get them in their own order", async () => {
  const server = new TestGateway();
  await server.send("/kv/atomic_write", SET_A + SET_B);
  for (const keys of [["026100", "026200"], ["026200", "026100"]]) {
    const watch = await openWatch(server, keys.map((key) => `0a05 0a03${key}`).join(""));
    assertEquals((await watch.next())?.match(/026[12]00/g)?.slice(), keys);
    await watch.cancel();
  }
});

Deno.test("a watch closes with its connection, even if its body was never read or cancelled", async () => {
  const server = new TestGateway();
  await openWatch(server);
  assertEquals(server.store.watchCount, 1);
  server.disconnectAll();
  await settled();
  assertEquals(server.store.watchCount, 0);
});

Deno.test("a watch retains only its keys, not the request buffer", async () => {
  const server = new TestGateway();
  const retainedBytes: number[] = [];
  const watchInStore = server.store.watch.bind(server.store);
  server.store.watch = (watch, ...rest) => {
    retainedBytes.push(...watch.keys.map(({ buffer }) => buffer.byteLength));
    return watchInStore(watch, ...rest);
  };
  await (await openWatch(server)).cancel();
  assertEquals(retainedBytes, [3]);
});

Deno.test("a slow watcher skips to the latest state", async () => {
  const server = new TestGateway();
  const watch = await openWatch(server);
  await watch.next();
  for (let i = 0; i < 100; i++) await server.send("/kv/atomic_write", SET_A);
  assertEquals(parseVersion(await watch.next()), 100);
  await watch.cancel();
});

Deno.test("a watch body ends cleanly on shutdown and on a store failure", async () => {
  const server = new TestGateway();
  const first = await openWatch(server);
  await first.next();
  server.store.failure = new NoLeaderError("no leader");
  await server.store.write({ database: "default", checks: [], mutations: [] }).catch(() => {});
  const second = await openWatch(server);
  Object.assign(server.store.node, { isStopped: true });
  assertEquals(await second.next(), undefined);
  Object.assign(server.store.node, { isStopped: false });
  const waiting = first.next();
  server.gateway.close();
  assertEquals(await waiting, undefined);
  assertEquals(server.store.watchCount, 0);
  assertEquals((await server.send("/kv/watch", WATCH_A)).status, 503);
});

Deno.test("a partitioned node closes its watches", async () => {
  const server = new TestGateway();
  const watch = await openWatch(server);
  await watch.next();
  const next = watch.next();
  await settled();
  server.store.node.isolate();
  assertEquals([PING, undefined].includes(await next), true);
  assertEquals(await watch.next(), undefined);
  assertEquals(server.store.watchCount, 0);
});

Deno.test("a watch that fails before it starts gets a retryable 503", async () => {
  const server = new TestGateway();
  server.store.failure = new NoLeaderError("no leader");
  const response = server.send("/kv/watch", WATCH_A);
  assertEquals([(await response).status, watchPoolBytes(server)], [503, 0]);
});

function watchPoolBytes(server: TestGateway): number | undefined {
  return server.watches.used;
}

Deno.test("all tokens share one watch limit, and none can take all of it", async () => {
  const server = new TestGateway(createAccessPolicy({ first: "read", second: "write" }), {
    watchBytes: 1024 * 1024,
  });
  const send = (token: string) =>
    server.respond("/kv/watch", fromHex(WATCH_A), { authorization: `Bearer ${token}` });
  const countUntilRejected = async (token: string) => {
    let count = 0;
    while (count < 1_000 && (await send(token)).ok) count++;
    return count;
  };
  const first = await countUntilRejected("first");
  const second = await countUntilRejected("second");
  assertEquals(Math.round(first / second), 4);
  const rejection = await send("first");
  assertEquals(rejection.status, 503);
  golden("watch-limit", await rejection.text());
  server.disconnectAll();
  await settled();
  assertEquals([watchPoolBytes(server), (await send("first")).status], [0, 200]);
});

Deno.test("a watch closed by the node stays charged until its response is sent", async () => {
  const server = new TestGateway();
  await openWatch(server);
  server.gateway.close();
  await settled();
  assertEquals([server.store.watchCount, server.watches.used > 0], [0, true]);
  server.disconnectAll();
  await settled();
  assertEquals(watchPoolBytes(server), 0);
});

/** Opens a watch whose client never reads, then revokes its token. */
async function watchWithRevokedToken() {
  const server = new TestGateway(createAccessPolicy({ gone: "read", writer: "write" }));
  await server.respond("/kv/watch", fromHex(WATCH_A), { authorization: "Bearer gone" });
  server.access.replace(createAccessPolicy({ writer: "write" }).grants ?? []);
  return server;
}

Deno.test("a revoked token's undrained watch is cancelled", async () => {
  const { clock, requests: [request] } = await watchWithRevokedToken();
  while (clock.now() < FALLBACK_LIMITS.idleTimeoutMs) clock.advance(1_000);
  assertEquals(request?.isClosed, false);
  clock.advance(1_000);
  golden("revoked-token", request?.abortReason ?? "");
});

Deno.test("a revoked token's drained watch is not cancelled", async () => {
  const server = await watchWithRevokedToken();
  server.disconnectAll();
  while (server.clock.now() < 2 * FALLBACK_LIMITS.idleTimeoutMs) server.clock.advance(1_000);
  assertEquals(server.requests[0]?.abortReason, undefined);
});

Deno.test("a watch that falls out of the watch buffer continues with the current state", async () => {
  const server = new TestGateway();
  server.store.node.store.machine = new KeyValueMachine(1, 64);
  const watch = await openWatch(server);
  await watch.next();
  for (const version of [100, 101]) {
    while (server.store.written.length < version) await server.send("/kv/atomic_write", SET_A);
    assertEquals(parseVersion(await watch.next()), version);
  }
  await watch.cancel();
  assertEquals(server.store.watchCount, 0);
});
