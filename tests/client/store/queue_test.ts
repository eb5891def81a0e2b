/**
 * Queues, with the real client and state machine on virtual time.
 */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { QUEUE_DATABASE } from "../../../packraft/mod.ts";
import { coversKey, coversRange, type Identity } from "../../../src/auth/identity.ts";
import { type Client, Kv, pause, RejectedError, RequestError, StoreCalls } from "../../../src/client/mod.ts";
import { encodeQueueName, QueueKeys } from "../../../src/encodings/mod.ts";
import { checkQuotaResult, KeyValueMachine } from "../../../src/kv/mod.ts";
import { atomic, mutation, queueMessage } from "../../kv/store_commands.ts";
import { VirtualHost, VirtualStore } from "../virtual_store.ts";

interface Context {
  readonly store: VirtualStore;
  readonly host: VirtualHost;
  readonly client: Client;
  readonly wait: (ms: number) => Promise<void>;
}

function queueTest(name: string, scenario: (context: Context) => Promise<void>): void {
  Deno.test(name, async () => {
    const store = new VirtualStore();
    const host = new VirtualHost(store);
    await using client = host.client;
    let isDone = false;
    const result = scenario({ store, host, client, wait: (ms) => pause(host, ms) }).finally(() =>
      isDone = true
    );
    result.catch(() => {});
    while (!isDone && store.events.nowMs < 200_000) await store.run(100, () => {});
    assert(isDone, "the scenario did not finish");
    await result;
  });
}

const fail = () => Promise.reject(new Error("expected"));
const QUIET = { onError: () => {} };

queueTest("both APIs share a queue, and enqueue only if the checks pass", async ({ host, client, wait }) => {
  const db = client.database();
  const kv = new Kv(new StoreCalls(host.rpc, host), db.databaseName);
  for (const n of [1, 2]) await db.atomic().check(["a"], null).set(["a"], "").enqueue("default", n).commit();
  await kv.atomic().check({ key: ["a"], versionstamp: null }).enqueue(3).commit();
  await kv.atomic().enqueue(4).enqueue(5).commit();
  await client.queue().enqueue("another database");
  assertEquals([await db.count(), await client.count(), (await client.databases()).length], [1, 0, 1]);
  const seen: number[] = [];
  const listening = kv.listenQueue((n) => void seen.push(n));
  await wait(100);
  kv.close();
  await listening;
  assertEquals(seen, [1, 4, 5]);
});

queueTest(
  "a message follows its delay and the default backoff, then is dead-lettered",
  async ({ host, client, wait }) => {
    const seconds: number[] = [];
    void client.queue().listen(() => (seconds.push(Math.floor(host.now() / 1_000)), fail()), QUIET);
    await client.queue().enqueue({ id: 1 }, { delayMs: 2_000, keysIfUndelivered: ["dead"] });
    await wait(100_000);
    assertEquals(seconds, [2, 2, 3, 8, 38, 98]);
    assertEquals((await client.get("dead"))?.data, { id: 1 });
    assertEquals(await client.database(QUEUE_DATABASE).count(), 0);
  },
);

queueTest(
  "a claim is renewed while its handler runs, and lapses with its consumer",
  async ({ store, client, wait }) => {
    const other = new VirtualHost(store);
    await client.queue().enqueue("job", { backoffScheduleMs: [] });
    void other.client.queue().listen(() => new Promise(() => {}), { claimTtlMs: 300 });
    await wait(100);
    const seen: unknown[] = [];
    void client.queue().listen((job) => seen.push(job));
    await wait(2_000);
    assertEquals(seen, []);
    other.partitioned = true;
    await wait(500);
    assertEquals(seen, ["job"]);
    await other.client.close();
  },
);

queueTest("an idle consumer neither reads nor writes", async ({ store, client, wait }) => {
  void client.queue().listen(() => {}, { claimTtlMs: 100 });
  await client.queue().enqueue("job");
  await wait(100);
  let count = 0;
  store.onRequest = ({ type }) => count += Number(type === "SubmitRequest" || type === "QueryRequest");
  await wait(5_000);
  assertEquals(count, 0);
});

queueTest("a stopped consumer finishes its messages and claims no more", async ({ client, wait }) => {
  const queue = client.queue();
  for (let i = 0; i < 5; i++) await queue.enqueue(i);
  const stop = new AbortController();
  await queue.listen(() => (stop.abort(), wait(100)), { concurrency: 2, signal: stop.signal });
  const { ready, claimed } = await queue.stats();
  assertEquals([ready, claimed], [3, 0]);
});

queueTest(
  "over the quota, enqueues fail but consumers drain the queue",
  async ({ store: { machine }, client, wait }) => {
    const queue = client.queue<string>();
    await queue.enqueue("good");
    await queue.enqueue("bad", { backoffScheduleMs: [10], keysIfUndelivered: ["dead"] });
    await queue.enqueue("x".repeat(1_000), { backoffScheduleMs: [], keysIfUndelivered: ["a", "b"] });
    machine.quota = { effectiveBytes: 1 };
    void queue.listen((job) => job === "good" ? wait(300) : fail(), { ...QUIET, claimTtlMs: 100 });
    await wait(1_000);
    assertEquals((await client.get("dead"))?.data, "bad");
    // Two copies would grow the store, so that message is kept.
    assertEquals(await queue.stats(), { ready: 0, delayed: 1, claimed: 0, readySince: undefined });
    const command = atomic([mutation("enqueue", "q", queueMessage())]);
    assert(checkQuotaResult(machine.apply(command, { index: 1e6, digest: 0, timeMs: 0, elapsedMs: 0 })));
  },
);

queueTest("a snapshot preserves messages in every state", async ({ store: { machine }, client, wait }) => {
  for (const delayMs of [0, 0, 60_000]) await client.queue().enqueue("job", { delayMs });
  void client.queue().listen(() => new Promise(() => {}), { concurrency: 1 });
  await wait(100);
  const copy = new KeyValueMachine();
  copy.restore(machine.snapshot());
  const counts = () => copy.reportQueues().map(({ ready, delayed, claimed }) => [ready, delayed, claimed]);
  assertEquals(counts(), [[1, 1, 1]]);
  for (const each of [machine, copy]) each.advanceTime({ index: 1e6, timeMs: 1e9, elapsedMs: 1e9 });
  assertEquals([counts(), copy.digest], [[[3, 0, 0]], machine.digest]);
});

queueTest(
  "an initial watch sees every dead letter that one command writes to a key",
  async ({ client, wait }) => {
    using watcher = client.watch({ keys: ["dead"] }, { initial: true });
    const seen: unknown[] = [];
    void Array.fromAsync(watcher, ({ data }) => seen.push(data));
    for (const n of [1, 2, 3]) {
      await client.queue().enqueue(n, {
        backoffScheduleMs: [],
        keysIfUndelivered: ["dead"],
      });
    }
    void client.queue().listen(fail, QUIET);
    await wait(1_000);
    assertEquals(seen, [1, 2, 3]);
  },
);

Deno.test("a delayed message stays in its queue, whatever the names", () => {
  const machine = new KeyValueMachine();
  const name = "\ufeffa\0";
  const command = atomic([mutation("enqueue", name, queueMessage(), { ttlMs: 1 })], { database: name });
  machine.apply(command, { index: 1, digest: 0, timeMs: 0, elapsedMs: 0 });
  machine.advanceTime({ index: 2, timeMs: 9, elapsedMs: 9 });
  assertEquals(machine.reportQueues().map(({ database, ready }) => [database, ready]), [[name, 1]]);
});

queueTest("dropping a database deletes only its own queues", async ({ store, client }) => {
  for (const name of ["a", "ab"]) await client.database(name).queue().enqueue(1);
  await client.dropDatabase("a");
  assertEquals(store.machine.reportQueues().map(({ database }) => database), ["ab"]);
});

queueTest("invalid messages and direct writes are rejected", async ({ client }) => {
  for (
    const options of [{ delayMs: 31 * 86_400_000 }, { backoffScheduleMs: [-1] }, { keysIfUndelivered: [""] }]
  ) {
    await assertRejects(() => client.queue().enqueue(1, options), RequestError);
  }
  await assertRejects(() => client.queue().enqueue("x".repeat(65_536)), RequestError);
  await assertRejects(() => client.database(QUEUE_DATABASE).put(["a"], ""), RejectedError);
});

Deno.test("a token can read a queue exactly if its scope covers the key of the same name", () => {
  const queues = ["", "db", "db2"].flatMap((database) =>
    ["a", "ab", "a\0", "b"].map((name) => new QueueKeys(database, encodeQueueName(database, name)))
  );
  for (const { database, queue: prefix } of [...queues, { database: "db", queue: new Uint8Array() }]) {
    const identity: Identity = { name: "app", role: "write", scopes: [{ database, prefix }] };
    for (const keys of queues) {
      const expected = coversKey(identity, keys.database, keys.queue);
      assertEquals(coversKey(identity, QUEUE_DATABASE, keys.marker), expected);
      assertEquals(coversRange(identity, QUEUE_DATABASE, keys.range("claimed", 1)), expected);
    }
  }
});
