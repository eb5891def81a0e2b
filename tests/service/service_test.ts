/** Deadlines, queues and sharing. The simulator checks the service's consistency. */
import { assertEquals } from "@std/assert";
import { setImmediate } from "node:timers/promises";
import { EtcdService, EventCache, WatchSession } from "../../src/service/mod.ts";
import { FakeTime } from "../support/client/fake_time.ts";
import { bytes } from "../support/kv/commands.ts";
import { atomic, mutation } from "../support/kv/store_commands.ts";
import { FakeNode } from "../support/service/fake_node.ts";

function createNode() {
  const time = new FakeTime();
  const node = new FakeNode(time);
  const outcomes: string[] = [];
  const track = (name: string, call: Promise<unknown>) =>
    void call.then(() => outcomes.push(name), ({ code }) => outcomes.push(`${name} ${code}`));
  /** Resolves to the calls that ended meanwhile. */
  const pass = (ms: number) => time.pass(ms).then(() => setImmediate()).then(() => outcomes.splice(0));
  const put = (key: string, value = "") =>
    node.apply(atomic([mutation("set", key, value)], { database: "etcd" }));
  return { node, store: node.createService(), track, pass, put };
}

Deno.test("reads share a barrier, and time out after 20 s whether they are queued or in flight", async () => {
  const { node, store, track, pass } = createNode();
  let barrierCount = 0;
  node.onBarrier = () => barrierCount++;
  for (let i = 0; i < 5; i++) track("read", store.version());
  assertEquals([await pass(19_000), barrierCount], [[], 1]);
  assertEquals(await pass(1_100), Array(5).fill("read timeout"));
});

Deno.test("a read joins a barrier only until its confirmation starts, and does not wait for earlier ones", async () => {
  const { node, store, track, pass } = createNode();
  const barriers: (() => void)[] = [];
  node.onBarrier = (confirm) => barriers.push(confirm);
  for (const name of ["first", "second", "third"]) {
    node.isBarrierWaiting = name === "third";
    track(name, store.version());
    await pass(0);
  }
  assertEquals(barriers.length, 2);
  barriers[0]!();
  assertEquals(await pass(0), ["first"]);
  barriers[1]!();
  assertEquals(await pass(0), ["second", "third"]);
});

Deno.test("the reads of a rejected barrier get another one after a pause", async () => {
  const { node, store, track, pass } = createNode();
  const barriers: (() => void)[] = [];
  node.onBarrier = (end) => barriers.push(end);
  track("read", store.version());
  await pass(0);
  node.barrierFailure = "no leader";
  barriers[0]!();
  assertEquals([await pass(0), barriers.length], [[], 1]);
  assertEquals([await pass(20), barriers.length], [[], 2]);
  node.barrierFailure = undefined;
  barriers[1]!();
  assertEquals(await pass(0), ["read"]);
});

Deno.test("a node that lags keeps a bounded number of barriers, and then serves every read", async () => {
  const { node, store, track, pass } = createNode();
  const barriers: (() => void)[] = [];
  node.onBarrier = (confirm) => barriers.push(confirm);
  for (let i = 0; i < 50; i++) {
    track("read", store.version());
    await pass(0);
  }
  assertEquals(barriers.length, 32);
  node.onBarrier = (confirm) => confirm();
  for (const confirm of barriers) confirm();
  assertEquals(await pass(0), Array(50).fill("read"));
});

Deno.test("a lagging node acknowledges a write only if it has a leader, and stale reads then wait for it", async () => {
  const { node, track, pass, put } = createNode();
  const read = () => track("read", node.reader.read({ stale: true }, () => {}));
  Object.assign(node.view, { role: "follower", leader: 0 });
  track("short", node.reader.whenApplied(1, 1_000));
  track("long", node.reader.whenApplied(1, Infinity));
  assertEquals(await pass(2_000), ["short outcomeUnknown"]);
  read();
  node.view.leader = 2;
  assertEquals(await pass(100), ["read", "long"]);
  read();
  assertEquals(await pass(100), []);
  put("k");
  assertEquals(await pass(0), ["read"]);
});

Deno.test("a large sorted range waits for a permit and is encoded once, and a small one overtakes it", async () => {
  const { store, track, pass, put } = createNode();
  for (let i = 0; i < 10; i++) put(`k${i}`, "x".repeat(5_000));
  let encodedCount = 0;
  const etcd = new EtcdService(store, ({ length }) => [encodedCount += length]);
  const { promise: turn, resolve: release } = Promise.withResolvers<void>();
  for (const [name, end] of [["cancelled", "l"], ["large", "l"], ["small", "k1"]] as const) {
    const permit = {
      acquire: () => turn.then(() => name === "cancelled" ? Promise.reject({ code: "timeout" }) : undefined),
    };
    track(name, etcd.range({ key: bytes("k"), rangeEnd: bytes(end), sortTarget: "modRevision" }, { permit }));
  }
  assertEquals(await pass(0), ["small"]);
  release();
  assertEquals([(await pass(0)).sort(), encodedCount], [["cancelled timeout", "large"], 11]);
});

Deno.test("a trickle of events does not accumulate in the event cache", () => {
  let nowMs = 0;
  const cache = new EventCache<string>(() => nowMs);
  const ids = [1, 2, 3, 4, 5];
  for (const id of ids) {
    nowMs += 1_000;
    cache.add(id, "event");
  }
  assertEquals(ids.filter((id) => cache.get(id) !== undefined), [4, 5]);
});

Deno.test("an event is encoded once for 100 watches, and their progress request takes one barrier", async () => {
  const { node, store, put } = createNode();
  const counts = { encoded: 0, barriers: 0 };
  const session = new WatchSession(store, {
    cache: new EventCache(() => 0),
    encode: () => [counts.encoded++],
    measure: () => 1,
    wake() {},
    tryCharge: () => true,
    shouldFlush: () => false,
  });
  const takeAll = async (_request: Promise<void>) => {
    await setImmediate();
    const ids = [];
    for (let next = session.take(); next; next = session.take()) {
      if (next !== "paused") ids.push(next.watchId);
    }
    return ids;
  };
  for (let i = 0; i < 100; i++) await takeAll(session.create({ key: bytes("k") }));
  node.onBarrier = (confirm) => (counts.barriers++, confirm());
  put("k");
  assertEquals((await takeAll(session.requestProgress())).indexOf(-1n), 100);
  session.close();
  assertEquals([counts, node.watchCount], [{ encoded: 1, barriers: 1 }, 0]);
});

Deno.test("a replay's events are cached for a second watch, and later watches encode none", async () => {
  const { store, put } = createNode();
  for (const key of "abcde") put(key);
  const cache = new EventCache<string>(() => 0);
  const encodedCounts = [];
  for (let watch = 0; watch < 3; watch++) {
    let encodedCount = 0;
    const session = new WatchSession(store, {
      cache,
      encode: ({ kv }) => (encodedCount++, String.fromCharCode(...kv.key)),
      measure: () => 1,
      wake() {},
      tryCharge: () => true,
      shouldFlush: () => false,
    });
    void session.create({ key: bytes("a"), rangeEnd: bytes("z"), startRevision: 1 });
    await setImmediate();
    const events = [];
    for (let next = session.take(); next; next = session.take()) {
      if (next !== "paused") events.push(...next.events ?? []);
    }
    session.close();
    assertEquals(events, [..."abcde"]);
    encodedCounts.push(encodedCount);
  }
  assertEquals(encodedCounts, [5, 4, 0]);
});

Deno.test("a watch starts from the node's own state, unless that may lack its acknowledged writes", async () => {
  const { node, store, put } = createNode();
  const sink = {
    encode: () => [],
    measure: () => 1,
    wake() {},
    tryCharge: () => true,
    shouldFlush: () => false,
  };
  const session = new WatchSession(store, { ...sink, cache: new EventCache(() => 0) });
  node.onBarrier = (confirm) => (put("k"), confirm()); // as when the node replays its log meanwhile
  const create = async (view: Partial<typeof node.view>) => {
    Object.assign(node.view, view);
    const before = store.machine.etcdRevision;
    void session.create({ key: bytes("other") });
    await setImmediate();
    return (session.take() as { revision: number }).revision - before;
  };
  assertEquals(await create({}), 0);
  assertEquals(await create({ ageMs: undefined }), 1, "it has not caught up since it started");
  assertEquals(await create({ isCutOff: true }), 1, "nor has it now");
  assertEquals(await create({ ageMs: 60_000 }), 0);
  session.close();
});

Deno.test("a read that was waiting when its token was revoked returns nothing", async () => {
  const { node, store, track, pass, put } = createNode();
  node.onBarrier = (confirm) => (store.close(), put("k", "secret"), confirm());
  track("range", new EtcdService(store, () => []).range({ key: bytes("k") }));
  track("query", store.version());
  assertEquals((await pass(0)).sort(), ["query clientClosed", "range clientClosed"]);
});

Deno.test("only a write to etcd's database waits for a node that is cut off; elsewhere stale reads do", async () => {
  const { node, store, track, pass } = createNode();
  Object.assign(node.view, { role: "follower", leader: 0 });
  node.store.versionAt = () => 0;
  for (const database of ["etcd", "default"]) {
    track(database, store.write({ database, checks: [], mutations: [mutation("set", "k", "v")] }));
  }
  assertEquals(await pass(100), ["default"]);
  for (const database of ["etcd", "default"]) {
    track(`read ${database}`, store.read({ database, ranges: [] }, { stale: true }));
  }
  assertEquals(await pass(100), ["read etcd"]);
  node.store.versionAt = (index) => index;
  assertEquals((await pass(100)).sort(), ["etcd", "read default"]);
});

Deno.test("read-only transactions and lease queries do not wait behind large reads", async () => {
  const { store, track, pass } = createNode();
  const etcd = new EtcdService(store, () => []);
  const options = { timeoutMs: 1_000, permit: { acquire: () => new Promise<void>(() => {}) } };
  track("txn", etcd.txn({ success: [{ range: { key: bytes("k") } }] }, options));
  track("ttl", etcd.timeToLive(1n, false, options));
  assertEquals((await pass(0)).sort(), ["ttl", "txn"]);
});

Deno.test("leases are listed by expiry across pages", async () => {
  const etcd = new EtcdService(createNode().store, () => []);
  const ids = Array.from({ length: 1_100 }, (_, at) => BigInt(at + 1));
  for (const id of ids) await etcd.grantLease(id, 10_000 - Number(id));
  assertEquals((await etcd.leases()).ids, ids.toReversed());
});

Deno.test("a rejoining node without a leader refuses an export as soon as it is out of sync", async () => {
  const { node, store, track, pass } = createNode();
  Object.assign(node.view, { role: "rejoining", leader: 0, isStateComplete: false });
  node.onBarrier = () => {};
  const etcd = new EtcdService(store, () => []);
  track("export", etcd.exportState(() => [].values(), new AbortController().signal, () => Promise.resolve()));
  assertEquals(await pass(5_000), []);
  node.view.hasLostLeader = true;
  assertEquals(await pass(100), ["export noLeader"]);
});

/** Fills the session's window, so that further writes are queued until the returned function is called. */
function fillWindow({ node, store }: ReturnType<typeof createNode>): () => void {
  const write = node.write.bind(node);
  const held: Parameters<typeof write>[] = [];
  node.write = (...args) => void held.push(args);
  for (let count = 0; held.length === count; count++) store.submit("recordBackup", {}).catch(() => {});
  node.write = write;
  return () => held.forEach((args) => write(...args));
}

Deno.test("a write that was queued during an election is dropped if its caller has left", async () => {
  const fixture = createNode();
  const { node, store, track, pass } = fixture;
  const release = fillWindow(fixture);
  const presence = { isClosed: false, onHangUp() {} };
  track("stayed", store.submit("recordBackup", {}, { presence: { ...presence } }));
  track("left", store.submit("recordBackup", {}, { presence }));
  presence.isClosed = true;
  node.view.currentTerm++;
  release();
  assertEquals((await pass(0)).sort(), ["left timeout", "stayed"]);
});

Deno.test("a queued write is dropped if its token is revoked", async () => {
  const fixture = createNode();
  const release = fillWindow(fixture);
  fixture.track("write", fixture.store.submit("recordBackup", {}));
  fixture.store.close();
  release();
  assertEquals(await fixture.pass(0), ["write clientClosed"]);
});
