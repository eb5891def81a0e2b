/** Which calls of the library are ordered writes. `tests/client/session` tests how the order is kept. */
import { assertEquals } from "@std/assert";
import { Kv, RpcCalls } from "../../../src/client/mod.ts";
import { type VirtualStore, virtualTest } from "../../support/client/virtual_store.ts";

interface SeenWrite {
  readonly id: string;
  readonly sequence: number;
  readonly after: number | undefined;
  readonly isPut: boolean;
}

/** Collects the writes that reach the store from now on. */
function recordWrites(store: VirtualStore): SeenWrite[] {
  const writes: SeenWrite[] = [];
  store.onRequest = (request, after) => {
    if (!("sequence" in request)) return;
    const { clientId, sequence, type } = request;
    writes.push({ id: clientId.toHex(), sequence, after, isPut: type === "PutRequest" });
  };
  return writes;
}

virtualTest("each call that is one write takes its place when it is made", async (client, host, store) => {
  const kv = new Kv(new RpcCalls(host.rpc, host), "default");
  const lock = await client.lock("leader");
  const queue = client.queue("jobs");
  const { id } = await queue.enqueue("job");
  const calls = [
    () => client.put("a", "1", { ttlMs: 1_000 }),
    () => client.put("a", "1", { fence: lock }),
    () => client.database("other").put("a", { b: 1 }),
    () => client.touch("a", { ttlMs: 1_000 }),
    () => client.delete("a"),
    () => client.deleteRange({ prefix: "a" }),
    () => client.increment("n"),
    () => client.atomic().set("a", "1").commit(),
    () => queue.enqueue("job", { group: "g" }),
    () => queue.cancel(id),
    () => queue.pause(),
    () => kv.set(["a"], new Map()),
    () => kv.delete(["a"]),
    () => kv.enqueue("job"),
    () => kv.atomic().sum(["n"], 1n).commit(),
    () => lock.release(),
  ];
  for (const call of calls) {
    const writes = recordWrites(store);
    await Promise.all([client.put("first", ""), call(), client.put("last", "")]);
    const [first, second] = writes.map(({ sequence }) => sequence);
    assertEquals(writes.map(({ after }) => after), [0, first, second], String(call));
    assertEquals(writes.map(({ isPut }) => isPut), [true, false, true], String(call));
  }
});

virtualTest("update(), lock(), renewals and a worker's commands are unordered", async (client, _, store) => {
  await client.queue("jobs").enqueue("job");
  const writes = recordWrites(store);
  const fence = await client.lock("leader", { ttlMs: 300 });
  await client.update("n", (n = 0) => n + 1);
  await client.update("n", (n = 0) => n + 1, { fence });
  const stop = new AbortController();
  await client.queue("jobs").listen(() => store.pass(500).then(() => stop.abort()), { signal: stop.signal });
  assertEquals(new Set(writes.map(({ after }) => after)), new Set([undefined]));
});

virtualTest("close() releases a lock behind the writes that it abandons", async (client, _, store) => {
  await client.lock("leader");
  const writes = recordWrites(store);
  const put = client.put("a", "1").catch(() => {});
  await store.pass(1);
  await Promise.all([client.close(), put]);
  const [abandoned, release] = writes;
  assertEquals(release, { id: abandoned!.id, sequence: abandoned!.sequence + 1, after: 0, isPut: false });
});
