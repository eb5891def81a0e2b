/**
 * Watches: what is told, to whom it is told no more, and how they end.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { DEFAULT_LIMITS } from "../../../src/config/mod.ts";
import { NotDoneError } from "../../../src/http/kv_connect/mod.ts";
import { accessWith, bytesOf, Door, exchangeWith, SET_A, WATCH_A } from "../test_server.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/watches.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const SET_B = "1216 0a03026200 120d 0a09ff0f220568656c6c6f 1001 1801";
const PING = "00000000";

async function watching(door: Door) {
  const response = await door.respond("/kv/watch", Uint8Array.fromHex(WATCH_A.replaceAll(" ", "")));
  assertEquals(response.headers.get("content-type"), "application/octet-stream");
  const reader = response.body?.getReader();
  if (reader === undefined) throw new Error("a watch has no body");
  return {
    cancel: () => reader.cancel(),
    next: async () => (await reader.read()).value?.toHex(),
  };
}

/** Until everything that does not wait for time has happened. */
function settled(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 20));
}

/** The version of `a` that a frame tells. */
function versionIn(frame: string | undefined): number {
  return Number.parseInt(/220a([0-9a-f]{16})0000$/.exec(frame ?? "")?.[1] ?? "0", 16);
}

Deno.test("the first frame comes at once, then one for each change that can be seen", async () => {
  const door = new Door();
  const watch = await watching(door);
  assertEquals(await watch.next(), "06000000" + "080112020801");
  await door.send("/kv/atomic_write", SET_A);
  assertEquals(versionIn(await watch.next()), 1);
  // Another key changes: nothing is said, but that the watch goes on.
  await door.send("/kv/atomic_write", SET_B);
  const next = watch.next();
  await settled();
  door.clock.pass(5_000);
  assertEquals(await next, PING);
  await watch.cancel();
  assertEquals(door.store.watchCount, 0);
});

Deno.test("a watch ends with its connection, though nobody has read or cancelled its body", async () => {
  const door = new Door();
  await watching(door);
  assertEquals(door.store.watchCount, 1);
  door.watchersGone.resolve();
  await settled();
  assertEquals(door.store.watchCount, 0);
});

Deno.test("a watch keeps its keys, and not the request around them, which may be long", async () => {
  const door = new Door();
  const keptBytes: number[] = [];
  const watchInStore = door.store.watch.bind(door.store);
  door.store.watch = (space, keys, signal) => {
    keptBytes.push(...keys.map(({ buffer }) => buffer.byteLength));
    return watchInStore(space, keys, signal);
  };
  await (await watching(door)).cancel();
  assertEquals(keptBytes, [3]);
});

Deno.test("who is slow gets the newest, and costs one frame", async () => {
  const door = new Door();
  const watch = await watching(door);
  await watch.next();
  for (let i = 0; i < 100; i++) await door.send("/kv/atomic_write", SET_A);
  const readsBefore = door.store.reads.length;
  assertEquals(versionIn(await watch.next()), 100);
  assertEquals(door.store.reads.length, readsBefore + 1);
  await watch.cancel();
});

Deno.test("a watch ends as a whole body when the node does, and when it cannot go on", async () => {
  const door = new Door();
  const first = await watching(door);
  await first.next();
  door.store.failure = new NotDoneError("nobody leads");
  await door.store.write({ space: "default", checks: [], mutations: [] }).catch(() => {});
  const second = await watching(door);
  door.store.failure = new NotDoneError("nobody leads");
  assertEquals(await second.next(), undefined);
  const waiting = first.next();
  door.gateway.close();
  assertEquals(await waiting, undefined);
  assertEquals(door.store.watchCount, 0);
  assertEquals((await door.send("/kv/watch", WATCH_A)).status, 503);
});

Deno.test("a node that has lost the others lets go of those who watch", async () => {
  const door = new Door();
  const watch = await watching(door);
  await watch.next();
  const next = watch.next();
  await settled();
  door.store.failure = new NotDoneError("nobody leads");
  door.clock.pass(4_999);
  assertEquals(door.store.watchCount, 1);
  door.clock.pass(1);
  assertEquals([PING, undefined].includes(await next), true);
  assertEquals(await watch.next(), undefined);
  assertEquals(door.store.watchCount, 0);
});

Deno.test("a watch that is ended before it has begun gets an answer after which clients try again", async () => {
  const door = new Door();
  door.store.isOutOfTouch = true;
  const answer = door.send("/kv/watch", WATCH_A);
  await settled();
  door.store.failure = new NotDoneError("nobody leads");
  door.clock.pass(5_000);
  assertEquals([(await answer).status, countedBytesOf(door)], [503, 0]);
});

function countedBytesOf(door: Door): number | undefined {
  return door.gateway.memory.find(({ share }) => share === "http_watches")?.bytes;
}

Deno.test("the watches of all tokens have one room, and each token has a few beyond it", async () => {
  const door = new Door(accessWith({ first: "read", second: "read" }), { httpAnswerBytes: 1024 * 1024 });
  const ask = (token: string) =>
    door.respond("/kv/watch", bytesOf(WATCH_A), { authorization: `Bearer ${token}` });
  const countUntilRefused = async (token: string) => {
    let count = 0;
    while (count < 1_000 && (await ask(token)).ok) count++;
    return count;
  };
  assertEquals([await countUntilRefused("first"), await countUntilRefused("second")], [64 + 128, 64]);
  const refusal = await ask("first");
  assertEquals(refusal.status, 503);
  golden("watch-limit", await refusal.text());
  door.watchersGone.resolve();
  await settled();
  assertEquals([countedBytesOf(door), (await ask("first")).status], [0, 200]);
});

Deno.test("a watch that the node has ended counts until its answer has left", async () => {
  const door = new Door();
  await watching(door);
  door.gateway.close();
  await settled();
  assertEquals([door.store.watchCount, countedBytesOf(door)], [0, 64 * 1024]);
  door.watchersGone.resolve();
  await settled();
  assertEquals(countedBytesOf(door), 0);
});

/** A watch whose client never takes its end, and whose token has just been taken back. */
async function watchWithoutToken() {
  const door = new Door(accessWith({ gone: "read", writer: "write" }));
  const closings: string[] = [];
  const line = { closeAsStalled: (why: string) => void closings.push(why) };
  const ask = (token: string, path: string, hex: string) =>
    door.respond(path, bytesOf(hex), { authorization: `Bearer ${token}` }, {
      exchange: { ...exchangeWith("127.0.0.1"), line },
    });
  await ask("gone", "/kv/watch", WATCH_A);
  door.access.replace(accessWith({ writer: "write" }).grants ?? []);
  return { door, closings, write: () => ask("writer", "/kv/atomic_write", SET_B) };
}

Deno.test("a token that was taken back cannot keep the room of its watches", async () => {
  const { door, closings } = await watchWithoutToken();
  door.clock.pass(DEFAULT_LIMITS.idleTimeoutMs - 1);
  assertEquals(closings, []);
  door.clock.pass(1);
  golden("revoked-token", closings.join());
});

Deno.test("its connection stays if it takes the end of its watches", async () => {
  const { door, closings } = await watchWithoutToken();
  door.watchersGone.resolve();
  await settled();
  door.clock.pass(DEFAULT_LIMITS.idleTimeoutMs);
  assertEquals(closings, []);
});

Deno.test("its connection stays while another token writes on it, as behind a proxy", async () => {
  const { door, closings, write } = await watchWithoutToken();
  assertEquals((await write()).status, 200);
  door.clock.pass(DEFAULT_LIMITS.idleTimeoutMs);
  assertEquals(closings.length, 0);
  door.clock.pass(DEFAULT_LIMITS.idleTimeoutMs);
  assertEquals(closings.length, 1);
});

Deno.test("a new watch does not begin with a read that is older than itself", async () => {
  const door = new Door();
  const { store } = door;
  // As at a follower that lags: the news of a write, and the answer to a read from before it, are still on their way.
  const arrived = Promise.withResolvers<void>();
  const [read, watch] = [store.read.bind(store), store.watch.bind(store)];
  store.read = (question) => read(question).then((ranges) => arrived.promise.then(() => ranges));
  store.watch = async function* (space, keys, signal) {
    for await (const _ of watch(space, keys, signal)) {
      yield;
      await new Promise((resolve) => signal.addEventListener("abort", resolve));
    }
  };
  const first = await watching(door);
  const old = first.next();
  await settled();
  await door.send("/kv/atomic_write", SET_A);
  const second = await watching(door);
  const frame = second.next();
  await settled();
  arrived.resolve();
  assertEquals([versionIn(await old), versionIn(await frame)], [0, 1]);
  await Promise.all([first.cancel(), second.cancel()]);
});
