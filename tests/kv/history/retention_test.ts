/** Reads and watches that compaction overtakes. The harness checks that retention leaves the digest alone. */
import { assert, assertEquals, assertLess } from "@std/assert";
import { ByteReader, DEFAULT_RETENTION, type Watch, WATCH_EVENTS } from "../../../packraft/mod.ts";
import { MAX_RETAINED_BYTES, MAX_UNREAD_MS } from "../../../src/kv/history/retention.ts";
import { KeyValueMachine } from "../../../src/kv/mod.ts";
import { EventBatch } from "../../../src/service/etcd/event_batch.ts";
import { EventCache } from "../../../src/service/store_watch.ts";
import { Random } from "../../../sim/platform/mod.ts";
import { format } from "../../../sim/etcd/checker.ts";
import { bytes } from "../../support/kv/commands.ts";
import { atomic, encodeStoreCommand, encodeStoreQuery, mutation } from "../../support/kv/store_commands.ts";
import { ALL, drain, Harness, outcome } from "../../support/kv/history_harness.ts";
import { slowTest } from "../../support/slow.ts";

const database = "etcd";
const name = (n: number) => `${n}`.padStart(5, "0");

function fill(store: Pick<Harness, "apply">, count: number, value = ""): void {
  for (let i = 0; i < count; i++) store.apply(atomic([mutation("set", name(i), value)], { database }));
}

/** Trims every change so far. */
function compact(store: Harness): void {
  store.apply(atomic([mutation("set", "~")], { database }));
  store.apply(encodeStoreCommand("compact", { database, revision: store.machine.etcdRevision }));
  store.pass(2_000);
  store.machine.releaseRetained(store.elapsedMs);
}

function countRetained({ machine }: Harness): number {
  const { log } = machine.histories.get(database)!;
  return log.start - log.readableStart;
}

slowTest("a range keeps its revision through writes and compactions, and then retains nothing", async () => {
  const store = new Harness();
  const variants = [{}, { sortOrder: "descend" }, { limit: 700 }, { sortTarget: "modRevision" }] as const;
  for (const [seed, variant] of variants.entries()) {
    const random = new Random(seed, "retention");
    fill(store, 1_200);
    const expected = await store.etcd.range({ ...ALL, ...variant });
    let sliceCount = 0;
    store.interleave = () => {
      if (sliceCount++ === 0) return;
      for (let i = 0; i < 200; i++) {
        const kind = random.pick(["set", "delete"] as const);
        store.apply(atomic([mutation(kind, name(random.below(300) * 5), `${i}`)], { database }));
        if (i === 150) compact(store);
      }
    };
    assert(format(await store.etcd.range({ ...ALL, ...variant })) === format(expected), `seed ${seed}`);
    store.interleave = () => {};
    assert(countRetained(store) > 0);
    assertEquals(await outcome(store.etcd.range({ ...ALL, revision: expected.revision })), "compacted");
    store.machine.releaseRetained(store.elapsedMs += 1_000);
    assertEquals(countRetained(store), 0);
  }
});

Deno.test("a comparison of a large range sees one revision", async () => {
  const store = new Harness();
  fill(store, 1_000);
  const compare = [{ ...ALL, target: "writeCount", operator: "equal", operand: 1n }] as const;
  let sliceCount = 0;
  store.interleave = () =>
    void (++sliceCount === 3 && store.apply(atomic([mutation("set", name(999))], { database })));
  assertEquals(await store.etcd.txn({ compare }), { revision: 1_001, succeeded: true, responses: [] });
  assertEquals((await store.etcd.txn({ compare, success: [{ deleteRange: ALL }] })).succeeded, false);
});

for (const [when, expected] of [["before", undefined], ["after", bytes("old")]] as const) {
  Deno.test(`compaction ${when} an event is measured exposes no value from within its transaction`, async () => {
    const store = new Harness();
    const key = bytes("k");
    const { revision } = await store.etcd.put({ key, value: bytes("old") });
    await store.etcd.txn({ success: [{ put: { key, value: bytes("within") } }, { deleteRange: ALL }] });
    const spec = { database, from: key, before: bytes("l"), afterRevision: revision, includePrevious: true };
    const cursor = store.machine.watchHistory(spec, () => {});
    const sink = {
      cache: new EventCache<string>(() => 0),
      encode: () => "x",
      measure: () => 1,
      tryCharge: () => false,
      shouldFlush: () => false,
    };
    const batch = new EventBatch(store.calls, sink, cursor.source, { noPut: true });
    const addNext = () => {
      const change = cursor.peek();
      assert(typeof change !== "string");
      batch.add(change);
      cursor.advance(change);
    };
    addNext();
    if (when === "before") compact(store);
    addNext();
    using events = batch.finish()!.streamed![0]!;
    if (when === "after") compact(store);
    assertEquals(events.take()!.map(({ prevKv }) => prevKv?.value), [expected]);
  });
}

slowTest("a watcher gets a trimmed revision of any size, unless it stops reading", async () => {
  const store = new Harness();
  const count = MAX_RETAINED_BYTES / 2 ** 20 + 2;
  fill(store, count, "x".repeat(2 ** 20));
  const prompt = store.watch(count + 1);
  const stalled = store.watch(count + 1);
  assertEquals([prompt(), stalled()], [[], []]);
  await store.etcd.deleteRange(ALL);
  compact(store);
  assertEquals(countRetained(store), count);
  assertEquals(prompt().filter(({ previous }) => previous?.[0]?.value.length === 2 ** 20).length, count);
  for (let ms = 0; ms <= MAX_UNREAD_MS; ms += 1_000) store.machine.releaseRetained(store.elapsedMs += 1_000);
  assertEquals([countRetained(store), stalled()[0]!.compactedVersion > 0], [0, true]);
});

slowTest(
  "a version beyond the watch buffer is delivered whole, with pauses, and not to a watch that began within it",
  () => {
    const machine = new KeyValueMachine(1, 16 * 1024);
    let index = 1;
    const apply = (command: Uint8Array) =>
      machine.apply(command, { index: ++index, timeMs: 1, elapsedMs: 1, digest: 0 });
    const subscribe = (before: string, previous = false) => {
      const ranges = [{ from: bytes(""), before: bytes(before) }];
      return machine.subscribe(
        encodeStoreQuery("watch", { database, keys: [], ranges, afterVersion: 0, previous }),
        () => {},
      );
    };
    fill({ apply }, 20_000);
    const watchers = [subscribe(""), subscribe(name(1)), subscribe(name(1), true)];
    let stepCount = 0;
    machine.slicer.shouldPause = () => ++stepCount === 100;
    apply(atomic([mutation("deleteRange", "")], { database }));
    watchers.push(subscribe(""), subscribe("", true));
    machine.slicer.resume();
    fill({ apply }, 1);
    const countsByVersion = watchers.map((watcher) => {
      const counts = [0];
      for (
        const { changes, more } of drain(watcher).map((record) => WATCH_EVENTS.read(new ByteReader(record)))
      ) {
        counts[counts.length - 1]! += changes.length;
        if (!more) counts.push(0);
      }
      return counts.slice(0, -1);
    });
    assertEquals(countsByVersion, [[20_000, 1], [1, 1], [1, 1], [1], [1]]);
  },
);

function watchKey({ machine }: Harness, key: string, fields: Partial<Watch>): () => (number | string)[] {
  const watch = { database, keys: [bytes(key)], ranges: [], afterVersion: 0, ...fields };
  const subscription = machine.subscribe(encodeStoreQuery("watch", watch), () => {});
  return () =>
    drain(subscription).map((record) => WATCH_EVENTS.read(new ByteReader(record)))
      .map(({ compactedVersion, changes }) =>
        compactedVersion ? "compacted" : changes[0]?.modRevision ?? "previous"
      );
}

Deno.test("a watch resumes before the start of history, unless it needs something that was trimmed", () => {
  const store = new Harness();
  fill(store, 3);
  const afterVersion = store.index;
  fill(store, 1);
  compact(store);
  fill(store, 2);
  const resume = (n: number, fields: Partial<Watch>) => watchKey(store, name(n), { afterVersion, ...fields });
  const watchers = [0, 1, 2].map((n) => resume(n, { previous: true }))
    .concat([5, 6].map((minRevision) => resume(0, { minRevision })));
  assertEquals(watchers.map((take) => take()), [["compacted"], ["previous", 8], [], [5, 7], [7]]);
  fill(store, 3);
  assertEquals(watchers.map((take) => take()), [[], ["previous", 10], ["previous", 11], [9], [9]]);
  const overtaken = resume(2, { previous: true });
  store.installSnapshot();
  assertEquals([overtaken(), resume(2, { previous: true })()], [["compacted"], ["compacted"]]);
});

Deno.test("a node without a database's history reports it as compacted only once it has reached the watch", () => {
  const store = new Harness();
  fill(store, 1);
  const watch = { database: "other", keys: [], ranges: [], previous: true, afterVersion: store.index + 1 };
  const early = store.machine.subscribe(encodeStoreQuery("watch", watch), () => {});
  assertEquals([early.next(), early.done], [undefined, true]);
  fill(store, 1);
  assertEquals(watchKey(store, "k", watch)(), ["compacted"]);
});

Deno.test("stalled watchers of several databases share one bound", () => {
  const store = new Harness();
  const logs = ["a", "b", "c"].map((database) => {
    const retention = { ...DEFAULT_RETENTION, maxRevisions: 1 };
    store.apply(encodeStoreCommand("setHistory", { database, enabled: true, retention }));
    watchKey(store, "k", { database, previous: true })();
    const put = atomic([mutation("set", "k", "x".repeat(2 ** 20))], { database });
    for (let i = 0; i < 16; i++) store.apply(put);
    return store.machine.histories.get(database)!.log;
  });
  store.pass(2_000);
  store.machine.releaseRetained(store.elapsedMs);
  for (const log of logs) assertLess(log.start - log.readableStart, 1 + MAX_RETAINED_BYTES / 2 ** 20 / 3);
});
