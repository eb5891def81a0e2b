/** Races and outages in the Lock and Election services. The comparison with etcd covers their ordinary behavior. */
import { assertEquals } from "@std/assert";
import { copyEntries, Elections, EtcdService } from "../../src/service/mod.ts";
import { FakeTime } from "../support/client/fake_time.ts";
import { ALL } from "../support/kv/history_harness.ts";
import { FakeNode } from "../support/service/fake_node.ts";

const encode = (text: string) => new TextEncoder().encode(text);
const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const name = encode("job");

async function setUp() {
  const time = new FakeTime();
  const node = new FakeNode(time);
  const store = node.createService();
  const etcd = new EtcdService(store, copyEntries);
  const elections = new Elections(store, etcd);
  for (const id of [1n, 2n, 3n]) await etcd.grantLease(id, 999);
  const join = async (lease: bigint) => {
    const controller = new AbortController();
    const call = { state: "waiting", cancel: () => (controller.abort(), time.pass(100)) };
    elections.campaign({ name, lease }, controller.signal).then(
      () => "won",
      (error) => error.reason || "cancelled",
    ).then((state) => call.state = state);
    await time.pass(0);
    return call;
  };
  const release = (lease: bigint) => etcd.revokeLease(lease).then(() => time.pass(0));
  const listQueue = async () =>
    (await etcd.range({ ...ALL, sortTarget: "createRevision" })).kvs.map(({ lease }) => lease);
  return { time, node, etcd, elections, join, release, listQueue };
}

Deno.test("a cancelled waiter leaves the queue, and the next one still waits for the holder", async () => {
  const { node, join, release, listQueue } = await setUp();
  const first = await join(3n);
  const second = await join(1n);
  const third = await join(2n);
  assertEquals(node.watchCount, 2);
  await second.cancel();
  assertEquals(
    [first.state, second.state, third.state, await listQueue()],
    ["won", "cancelled", "waiting", [
      3n,
      2n,
    ]],
  );
  await release(3n);
  assertEquals([third.state, node.watchCount], ["won", 0]);
});

Deno.test("a retry keeps its place, even if the call that it replaces is cancelled afterwards", async () => {
  const { join, listQueue } = await setUp();
  const [, original, , retry] = [await join(1n), await join(2n), await join(3n), await join(2n)];
  await original.cancel();
  assertEquals(await listQueue(), [1n, 2n, 3n]);
  await retry.cancel();
  assertEquals(await listQueue(), [1n, 3n]);
});

Deno.test("a call that is cancelled as it wins releases the lock, unless its lease held it already", async () => {
  const { elections, join, listQueue } = await setUp();
  for (const expected of [[], [1n]]) {
    const controller = new AbortController();
    const call = elections.campaign({ name, lease: 1n }, controller.signal);
    controller.abort();
    await call.catch(() => {});
    assertEquals(await listQueue(), expected);
    await join(1n);
  }
});

Deno.test("calls that were cancelled before their writes arrived neither evict a retry nor leave a key", async () => {
  const { elections, join, release, listQueue } = await setUp();
  const abandon = (lease: bigint) => {
    const controller = new AbortController();
    const call = elections.campaign({ name, lease }, controller.signal);
    controller.abort();
    return call.catch(() => {});
  };
  const [, retry] = [await join(1n), await join(2n)];
  await abandon(2n);
  await release(1n);
  const { state } = retry;
  await release(2n);
  await Promise.all([abandon(3n), abandon(3n)]);
  assertEquals([state, await listQueue()], ["won", []]);
});

Deno.test("a waiter whose lease has expired does not win", async () => {
  const { join, release } = await setUp();
  const [, expired, next] = [await join(1n), await join(2n), await join(3n)];
  await release(2n);
  await release(1n);
  assertEquals([expired.state, next.state], ["sessionExpired", "won"]);
});

Deno.test("waiters outlast a snapshot install and an hour without a quorum", async () => {
  const { time, node, join, release, listQueue } = await setUp();
  const [, waiter] = [await join(1n), await join(2n)];
  const { onBarrier, store: { machine, lastApplied } } = node;
  machine.restore([...machine.snapshot()], lastApplied);
  let recover = () => {};
  node.onBarrier = (confirm) => void (recover = confirm);
  await release(1n);
  node.view.leader = 0;
  await join(3n);
  await time.pass(3_600_000);
  assertEquals(waiter.state, "waiting");
  Object.assign(node, { onBarrier }).view.leader = 1;
  recover();
  await time.pass(100);
  assertEquals([waiter.state, await listQueue()], ["won", [2n, 3n]]);
});

Deno.test("a slow observer gets every leader and value, or the current one after a compaction", async () => {
  const { time, node, etcd, elections, release } = await setUp();
  const controller = new AbortController();
  const seen: string[] = [];
  let hasMemory = false;
  const observed = elections.observe(
    name,
    controller.signal,
    (_, { value }) => Promise.resolve(hasMemory && seen.push(decode(value)) > 0),
  );
  const put = (lease: bigint, value: string) =>
    etcd.put({ key: encode(`job/${lease}`), lease, value: encode(value) });
  const drain = async () => {
    await time.pass(0);
    hasMemory = true;
    await time.pass(100);
    hasMemory = false;
    return seen.splice(0).join("");
  };
  assertEquals(await drain(), "");
  for (const [lease, value] of [[1n, "a"], [2n, "c"], [1n, "b"], [3n, "d"]] as const) await put(lease, value);
  await release(1n);
  await release(2n);
  assertEquals(await drain(), "abcd");
  await put(3n, "e");
  await etcd.history.compact((await put(3n, "f")).revision);
  assertEquals(await drain(), "f");
  controller.abort();
  await observed.catch(() => {});
  assertEquals(node.watchCount, 0);
});

Deno.test("the delayed write of a cancelled campaign does not overwrite a later proclamation", async () => {
  const { node, etcd, elections } = await setUp();
  const request = { name, lease: 1n, value: encode("old") };
  const controller = new AbortController();
  const { leader } = await elections.campaign(request, controller.signal);
  let writeCount = 0;
  const delayed = new Elections(node.createService(), {
    grantLease: etcd.grantLease.bind(etcd),
    async txn(txn) {
      if (++writeCount === 2) {
        controller.abort();
        await elections.proclaim(leader, encode("new"));
      }
      return await etcd.txn(txn);
    },
  });
  await delayed.campaign(request, controller.signal).catch(() => {});
  assertEquals(decode((await elections.leader(name)).kv.value), "new");
});
