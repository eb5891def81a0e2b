import { assert, assertEquals, assertLess, assertLessOrEqual } from "@std/assert";
import {
  ByteReader,
  DEFAULT_RETENTION,
  MAX_KEY_BYTES,
  MAX_QUERY_RESULT_BYTES,
  MAX_VALUE_BYTES,
  NO_CONFIGURATION,
  RESTORE_VERSION_MARGIN,
  WATCH_EVENTS,
  type WatchEvents,
} from "../../../packraft/mod.ts";
import { findMissingPermission } from "../../../src/auth/authorization.ts";
import { toHistoryRead } from "../../../src/calls/history/requests.ts";
import { HistoryClient } from "../../../src/calls/history/history_client.ts";
import { HOLD_MS, REVERT_WINDOW_MS } from "../../../src/kv/history/history.ts";
import { KeyValueMachine, Store } from "../../../src/kv/mod.ts";
import { copyEntries, EtcdService, type RequestOp } from "../../../src/service/mod.ts";
import { hashBytes } from "../../../src/state_machine/mod.ts";
import { VirtualHost, VirtualStore } from "../../support/client/virtual_store.ts";
import { bytes } from "../../support/kv/commands.ts";
import { atomic, encodeStoreCommand, encodeStoreQuery, mutation } from "../../support/kv/store_commands.ts";
import { ALL, drain, Harness, outcome } from "../../support/kv/history_harness.ts";
import { slowTest } from "../../support/slow.ts";

const key = bytes("k");
const database = "etcd";
const numbered = (number: number) => `n${String(number).padStart(5, "0")}`;

const toKind = ({ previous, compactedVersion, changes }: WatchEvents) =>
  previous ? "previous" : compactedVersion > 0 ? "compacted" : changes[0]?.kind;

async function fill({ etcd }: Harness, count: number, lease = 0n): Promise<void> {
  for (let at = 0; at < count; at += 100) {
    await etcd.txn({
      success: Array.from({ length: 100 }, (_, i) => ({ put: { key: bytes(numbered(at + i)), lease } })),
    });
  }
}

Deno.test("a sliced read and a snapshot see one revision while keys change", async () => {
  const store = new Harness();
  await fill(store, 1_500);
  const expected = await store.etcd.range(ALL);
  const { revision } = expected;
  const { digest } = store.replica;
  const snapshot = store.replica.snapshot();
  const first = snapshot.next().value;
  for (let i = 0; i < 600; i++) await store.etcd.put({ key: bytes(numbered(700)) });
  let step = 0;
  store.interleave = () => {
    const at = ++step * 377 % 1_500;
    store.apply(
      atomic([
        mutation("deleteRange", numbered(at), "", { before: bytes(numbered(at + 90)) }),
        mutation("set", `${numbered(at)}x`),
      ], { database }),
    );
    if (step === 3) store.installSnapshot();
  };
  assertEquals((await store.etcd.range({ ...ALL, revision })).kvs, expected.kvs);
  const { kvs, count, more } = await store.etcd.range({
    ...ALL,
    revision,
    sortOrder: "descend",
    limit: 1_000,
  });
  assertEquals([kvs, count, more], [expected.kvs.slice(500).reverse(), 1_500, true]);
  await store.etcd.history.compact(revision + 600);
  store.pass(2_000);
  const copy = new KeyValueMachine();
  copy.restore([first, ...snapshot]);
  assertEquals(copy.digest, digest);
});

Deno.test("a transaction gets its response despite a compaction in between, until its hold ends", async () => {
  for (const delayMs of [HOLD_MS - 1, 2 * HOLD_MS]) {
    const store = new Harness();
    for (const value of ["1", "2"]) await store.etcd.put({ key, value: bytes(value) });
    store.interleave = () => {
      store.interleave = () => {};
      store.apply(atomic([mutation("delete", "k")], { database }));
      store.apply(encodeStoreCommand("compact", { database, revision: 5 }));
      store.pass(delayMs);
      store.installSnapshot();
    };
    const call = store.etcd.txn({
      success: [{ put: { key, prevKv: true } }, { range: { key, revision: 2 } }],
    });
    if (delayMs > HOLD_MS) assertEquals(await outcome(call), "responseLost");
    else {
      assertEquals(
        (await call).responses.map(({ put, range }) => (put?.prevKv ?? range?.kvs[0])?.value),
        [bytes("2"), bytes("1")],
      );
    }
  }
});

Deno.test("a transaction without writes takes no log entry", async () => {
  const store = new Harness();
  await store.etcd.put({ key });
  const { responses } = await store.etcd.txn({ success: [{ txn: { success: [{ range: ALL }] } }] });
  assertEquals([responses[0]?.txn?.responses[0]?.range?.count, store.index], [1, 2]);
});

Deno.test("the largest key and value survive history, snapshots and watches", async () => {
  const store = new Harness();
  const put = {
    key: new Uint8Array(MAX_KEY_BYTES),
    value: new Uint8Array(MAX_VALUE_BYTES).fill(7),
    prevKv: true,
  };
  await store.etcd.put(put);
  assertEquals(hashBytes((await store.etcd.put(put)).prevKv!.value), hashBytes(put.value));
  await store.etcd.put({ ...put, key });
  store.installSnapshot();
  assertEquals((await store.etcd.range(ALL)).count, 2);
  const { results } = await store.calls.query("readHistory", toHistoryRead(database, ALL, 0));
  for (const { length } of results) assertLessOrEqual(length, MAX_QUERY_RESULT_BYTES);
  assertEquals(
    store.watch(2)().map(({ previous, changes }) => (previous ?? changes)[0]?.value.length),
    new Array(3).fill(MAX_VALUE_BYTES),
  );
});

Deno.test("history without a size limit counts against the quota, and a full store can delete and compact", async () => {
  const { etcd, machine, client } = new Harness(1e6);
  await etcd.history.configure({ maxAgeMs: 0, maxRevisions: 0, maxQuotaPercent: 0 });
  const put = { key, value: new Uint8Array(400_000) };
  for (const expected of ["ok", "ok", "storeFull"]) assertEquals(await outcome(etcd.put(put)), expected);
  assertEquals(await outcome(client.database(database).put(key, put.value)), "storeFull");
  assertLessOrEqual(machine.usedBytes, 1e6);
  await etcd.history.compact((await etcd.deleteRange(ALL)).revision);
  assertEquals(await outcome(etcd.put(put)), "ok");
});

for (const percent of [30, 90]) {
  Deno.test(`a delete of ${percent}% of the quota stays readable for ten minutes`, async () => {
    const store = new Harness(4e6);
    for (let i = 0; i < percent; i++) {
      await store.etcd.put({ key: bytes(`k${i}`), value: new Uint8Array(40_000) });
    }
    store.pass(2 * REVERT_WINDOW_MS);
    const { revision } = await store.etcd.deleteRange(ALL);
    const read = () => store.etcd.range({ ...ALL, revision: revision - 1, countOnly: true });
    store.pass(REVERT_WINDOW_MS - 1_000);
    await store.etcd.put({ key, value: bytes("a write that fits") });
    assertEquals((await read()).count, percent);
    store.pass(2_000);
    assertEquals(await outcome(read()), "compacted");
  });
}

Deno.test("a delete at a full store stays readable, and shrinking overwrites stay bounded", async () => {
  const store = new Harness(4e5);
  const { etcd, machine } = store;
  const range = { key: bytes("k"), rangeEnd: bytes("l") };
  await etcd.put({ key: bytes("stays"), value: bytes("v") });
  let count = 0;
  while (await outcome(etcd.put({ key: bytes(`k${count}`), value: bytes("v") })) === "ok") count++;
  const { revision } = await etcd.deleteRange(range);
  assertLess(0, machine.histories.excessBytes);
  store.installSnapshot();
  store.pass(5_000);
  await etcd.deleteRange(range);
  assertEquals((await etcd.range({ ...range, revision: revision - 1, countOnly: true })).count, count);
  for (let i = 0; i < 100; i++) await etcd.put({ key, value: new Uint8Array(20_000 - 10 * i) });
  assertLessOrEqual(machine.histories.excessBytes, 1e5);
  await etcd.put({ key, value: new Uint8Array(20_000) });
  assertEquals(machine.histories.excessBytes, 0);
});

Deno.test("recent history gives way to writes to any database, oldest first and only as needed", async () => {
  const store = new Harness(4e6);
  const { etcd, client, machine } = store;
  const value = new Uint8Array(100_000);
  const measureTotal = () =>
    machine.usedBytes + machine.histories.inUse.reduce((sum, { log }) => sum + log.usedBytes, 0);
  const other = client.database("a");
  await other.history.enable();
  for (let i = 0; i < 100; i++) {
    await etcd.put({ key, value, prevKv: true }); // holds its position
    assertLessOrEqual(measureTotal(), 4e6);
  }
  assertLess(3.8e6, measureTotal());
  assertLess(machine.usedBytes, 0.3e6, "alerts and alarms go by this");
  store.pass(1);
  for (let i = 0; i < 10; i++) await other.put(["k"], value);
  assertEquals((await other.history.status())?.compactedRevision, 0);
  store.installSnapshot();
  let count = 0;
  while (await outcome(client.database("b").put([count], value)) === "ok") count++;
  assertEquals(count, 34, "as many as fit without any history");
  assertLessOrEqual(measureTotal(), 4e6);
});

Deno.test("a transaction gets its response from a store that has no space for its history", async () => {
  const { etcd, machine, replica } = new Harness();
  await etcd.put({ key, value: bytes("old") });
  machine.quota = replica.quota = { effectiveBytes: 0 };
  const { prevKvs, revision } = await etcd.deleteRange({ key, prevKv: true });
  assertEquals(prevKvs.map(({ value }) => value), [bytes("old")]);
  assertEquals((await etcd.history.status())?.compactedRevision, revision);
});

Deno.test("history is compacted automatically by size, count and age", async () => {
  const store = new Harness(4e6);
  for (let i = 0; i < 500; i++) {
    await store.etcd.put({ key, value: new Uint8Array(20_000) });
    store.pass(20_000);
  }
  assertLess((await store.etcd.history.status())!.usedBytes, 1.2e6);
  assertEquals((await store.etcd.history.status())?.compactedRevision, 501 - 49);
  await store.etcd.history.configure({ ...DEFAULT_RETENTION, maxRevisions: 10 });
  store.pass(1_000);
  assertEquals((await store.etcd.history.status())?.compactedRevision, 491);
  store.pass(DEFAULT_RETENTION.maxAgeMs);
  assertEquals((await store.etcd.history.status())?.compactedRevision, 500);
  assertEquals(store.watch(500)().map(toKind).at(-1), "set", "a watch can start at the current revision");
  assertEquals((await store.etcd.range({ key })).kvs[0]?.writeCount, 500);
});

slowTest("a lease of any size lists its keys and expires in one revision", async () => {
  const keyCount = 10_500;
  const store = new Harness();
  const { etcd } = store;
  const { id } = await etcd.grantLease(2n ** 63n - 1n, 10);
  assertEquals(await outcome(etcd.grantLease(id, 10)), "leaseExists");
  await fill(store, keyCount, id);
  const { revision } = await etcd.put({ key });
  store.pass(9_000);
  assertEquals((await etcd.keepAlive(id)).ttlSeconds, 10);
  store.pass(4_500);
  const { ttlSeconds, keys } = await etcd.timeToLive(id, true);
  assertEquals([ttlSeconds, keys.length, (await etcd.leases()).ids], [5, keyCount, [id]]);
  store.pass(5_500);
  assertEquals(await etcd.range({ ...ALL, countOnly: true }), {
    revision: revision + 1,
    kvs: [],
    more: false,
    count: 1,
  });
  assertEquals((await etcd.range({ ...ALL, countOnly: true, revision })).count, keyCount + 1);
  assertEquals(
    [(await etcd.keepAlive(id)).ttlSeconds, (await etcd.timeToLive(id, true)).ttlSeconds],
    [0, -1],
  );
});

Deno.test("history can be enabled on existing keys, and serves ordinary watches after a restart", async () => {
  for (const database of ["", "shop"]) {
    const store = new Harness();
    const shop = new HistoryClient(store.calls, database);
    store.apply(atomic([mutation("set", "k", "old")], { database }));
    assertEquals(await outcome(shop.keyHistory({ key })), "noHistory");
    await shop.configure(DEFAULT_RETENTION);
    const watch = encodeStoreQuery("watch", { database, keys: [key], ranges: [], afterVersion: store.index });
    const before = store.machine.subscribe(watch, () => {});
    store.apply(atomic([mutation("set", "k", "new", { ttlMs: 5 })], { database }));
    store.pass(5);
    const events = drain(before);
    assertEquals(events.map((event) => WATCH_EVENTS.read(new ByteReader(event)).changes[0]?.kind), [
      "set",
      "expired",
    ]);
    store.installSnapshot();
    assertEquals(drain(store.machine.subscribe(watch, () => {})), events);
    assertEquals(
      (await shop.keyHistory({ key })).kvs.map(({ value }) => value),
      ["", "new", "old"].map(bytes),
    );
    await shop.configure(false);
    store.installSnapshot();
    assertEquals(store.machine.usedBytes, 0);
    await shop.configure(DEFAULT_RETENTION);
    assertEquals(await outcome(shop.keyHistory({ key, revision: 3 })), "compacted");
  }
});

Deno.test("a watch continues across a snapshot that skips entries, and ends when the database is dropped", async () => {
  const store = new Harness();
  await store.etcd.put({ key });
  const older = [...store.machine.snapshot()];
  await store.etcd.deleteRange({ key });
  store.machine.restore(older, 2);
  const take = store.watch(2);
  assertEquals(take(), []);
  store.installSnapshot();
  assertEquals(take().map(toKind), ["previous", "deleted"]);
  await store.client.dropDatabase(database);
  assertEquals(take().map(toKind), ["compacted"]);
  assertEquals((await store.etcd.put({ key })).revision, 5);
  assertEquals((await store.etcd.range({ key })).kvs[0]?.version, store.index);
});

Deno.test("a recovered cluster skips revisions and compacts its history", async () => {
  const store = new Harness();
  await store.etcd.put({ key });
  const recovered = new Store();
  recovered.machine.restore(store.machine.snapshot());
  recovered.continueAfter({ ...NO_CONFIGURATION, index: RESTORE_VERSION_MARGIN }, RESTORE_VERSION_MARGIN);
  store.machine.restore(recovered.machine.snapshot());
  const { revision, kvs } = await store.etcd.range({ key });
  assertEquals([revision, kvs[0]?.modRevision], [2 + RESTORE_VERSION_MARGIN, 2]);
  assertEquals(await outcome(store.etcd.range({ key, revision: 1_000 })), "compacted");
  assertEquals(store.watch(1_000)().map(toKind)[0], "compacted");
  assertEquals(store.watch(revision - 1)(), [], "a watch can start at the current revision");
});

Deno.test("scopes apply to every key and range, in every branch", async () => {
  const identity = { name: "app", role: "write", scopes: [{ database, prefix: key }] } as const;
  const etcd = new EtcdService(new Harness().node.createService(identity), copyEntries);
  for (const [end, single, expected] of [["l", "k1", "ok"], ["m", "l", "forbidden"]] as const) {
    const span = { key, rangeEnd: bytes(end) };
    const range = { from: key, before: span.rangeEnd };
    const operations: RequestOp[] = [
      { range: span },
      { deleteRange: span },
      { put: { key: bytes(single) } },
      { txn: { compare: [{ ...span, target: "value", operator: "less" }] } },
    ];
    const calls = [
      ...operations.map((each) => etcd.txn({ failure: [{ txn: { failure: [each] } }] })),
      etcd.range(span),
      etcd.history.keyHistory({ key: bytes(single) }),
      etcd.timeToLive(1n, [range]),
    ];
    assertEquals(await Promise.all(calls.map(outcome)), calls.map(() => expected));
    const watch = encodeStoreQuery("watch", {
      database,
      keys: [],
      ranges: [range],
      afterVersion: 0,
      minRevision: 1,
    });
    assertEquals(
      findMissingPermission(identity, { type: "SubscribeRequest", query: watch }, true) === undefined,
      expected === "ok",
    );
  }
  const wide = [
    etcd.history.compact(1),
    etcd.history.configure(DEFAULT_RETENTION),
    etcd.leases(),
    etcd.timeToLive(1n, true),
  ];
  assertEquals(await Promise.all(wide.map(outcome)), wide.map(() => "forbidden"));
});

Deno.test("a client's watch resumes after a partition and reports progress", async () => {
  const store = new VirtualStore();
  const reader = new VirtualHost(store);
  const writer = new VirtualHost(store).client.database(database);
  const run = (ms: number) => store.run(ms, () => {});
  const watch = reader.client.database(database).watch({ keys: [key] }, { previous: true });
  await run(50);
  let lastVersion = "";
  const batches = Array.fromAsync(watch.batches());
  for (
    const [name, partitioned, ms] of [
      ["k", false, 50],
      ["k", true, 50],
      ["k", false, 30_000],
      ["x", true, 30_000],
    ] as const
  ) {
    reader.partitioned = partitioned;
    [{ version: lastVersion }] = await Promise.all([writer.put(name, "v"), run(ms)]);
  }
  reader.partitioned = false;
  await run(30_000);
  watch.close();
  const events = (await batches).flatMap(({ events }) => events);
  assertEquals(events.map(({ modRevision, previous }) => [modRevision, previous?.modRevision]), [
    [2, undefined],
    [3, 2],
    [4, 3],
  ]);
  assert(watch.resumeAfter >= lastVersion);
});

Deno.test("a page at a recent revision examines no older history, and a hot key is found at every revision", async () => {
  const store = new Harness();
  const { etcd } = store;
  await fill(store, 3_000);
  const { revision: first } = await etcd.deleteRange({ ...ALL, rangeEnd: bytes(numbered(2_990)) });
  for (let i = 0; i < 600; i++) await etcd.put({ key });
  await etcd.deleteRange({ key: bytes(numbered(2_995)) });
  let sliceCount = 0;
  store.interleave = () => sliceCount++;
  assertEquals([(await etcd.range({ ...ALL, revision: first + 600 })).kvs.length, sliceCount], [11, 1]);
  await etcd.history.compact(first + 77);
  store.pass(2_000);
  for (let count = 77; count <= 600; count++) {
    if (count === 300) store.installSnapshot();
    assertEquals((await etcd.range({ key, revision: first + count })).kvs[0]?.writeCount, count);
  }
});

Deno.test("a page skips older deletions however many changes follow it, and finds all later ones", async () => {
  const store = new Harness();
  const { etcd } = store;
  await fill(store, 3_000);
  await etcd.deleteRange(ALL);
  const keys = Array.from({ length: 8 }, (_, i) => bytes(`${numbered(i * 400)}x`));
  const { revision } = await etcd.txn({ success: keys.map((key) => ({ put: { key } })) });
  await etcd.deleteRange(ALL);
  const overwrites = Array.from({ length: 100 }, (_, i) => ({ put: { key: bytes(`z${i}`) } }));
  for (let i = 0; i < 25; i++) await etcd.txn({ success: overwrites });
  const check = async () => {
    for (const [sortOrder, expected] of [["ascend", keys], ["descend", keys.toReversed()]] as const) {
      let sliceCount = 0;
      store.interleave = () => sliceCount++;
      const { kvs } = await etcd.range({ ...ALL, revision, sortOrder });
      assertEquals([kvs.map(({ key }) => key), sliceCount], [expected, 1]);
    }
  };
  await check();
  store.installSnapshot();
  await check();
  await etcd.history.compact(revision);
  store.pass(2_000);
  await check();
});

Deno.test("a version that spans an expiry and a write is two revisions", async () => {
  const store = new VirtualStore();
  const db = new VirtualHost(store).client.database(database);
  const scenario = async () => {
    await db.put("a", "1", { ttlMs: 60_000 });
    // As in a cluster, where the time advances at the first command of a batch.
    const apply = store.machine.apply.bind(store.machine);
    store.machine.apply = (command, context) => {
      const later = { ...context, elapsedMs: context.elapsedMs + 60_000 };
      store.machine.advanceTime(later);
      return apply(command, later);
    };
    const { version } = await db.put("b", "2");
    assertEquals(
      [await db.count({}, { at: { revision: 3 } }), (await db.get("b", { at: version }))?.modRevision],
      [0, 4],
    );
    for (const [after, kind] of [[2, "expired"], [3, "set"]] as const) {
      await using batches = db.watch({}, { after: { revision: after } }).batches();
      const { value } = await batches.next();
      assertEquals(
        [value?.version, value?.revision, value?.events.map(({ kind }) => kind)],
        [version, after + 1, [kind]],
      );
    }
  };
  await Promise.all([scenario(), store.run(1_000, () => {})]);
});

Deno.test("a long read reports the revisions that its keys had when it started", async () => {
  const store = new Harness();
  const large = new Uint8Array(70_000);
  const db = store.client.database("shop");
  for (const key of "ac") await db.put(key, large);
  await db.history.enable();
  for (const key of "bdd") await db.put(key, large);
  const seen = [];
  for await (const { modRevision, writeCount } of db.list({}, { consistent: true })) {
    seen.push([modRevision, writeCount]);
    for (const key of "cd") await db.put(key, "later");
  }
  assertEquals(seen, [[1, 1], [2, 1], [1, 1], [4, 2]]);
});
