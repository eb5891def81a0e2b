/** Jobs that wait for the outcomes of other jobs. */
import { assert, assertEquals, assertLessOrEqual, assertRejects } from "@std/assert";
import {
  type ClaimUpdate,
  encodeQueueMessage,
  LEVEL,
  MAX_AFTER_KEYS,
  MAX_LAPSES,
  NO_JOB_RESULT,
} from "../../packraft/mod.ts";
import {
  createEnqueue,
  createQueueCalls,
  encodeCommand,
  encodeConfiguration,
  type EnqueueOptions,
  findQueues,
  QuotaExceededError,
  RejectedError,
} from "../../src/calls/mod.ts";
import { NO_CONTROLS } from "../../src/calls/queue_controls.ts";
import { KeyValueMachine, requiredCommandLevel } from "../../src/kv/mod.ts";
import { weighCommand } from "../../src/kv/command_table.ts";
import { EXPIRY_OVERHEAD_BYTES } from "../../src/kv/quota.ts";
import { bytes } from "../support/kv/commands.ts";
import { type ClaimedJob, DirectQueue, textPayload } from "../support/kv/direct_queue.ts";
import { mutation } from "../support/kv/store_commands.ts";
import { slowTest } from "../support/slow.ts";

const TIMEOUT_MS = 60_000;
const outcome = (key: string) => ({ outcome: { key, ttlMs: 600_000 } });
const after = (...keys: string[]) => ({ after: { keys, timeoutMs: TIMEOUT_MS } });
const create = (queue: string, options: EnqueueOptions) =>
  createEnqueue("", queue, textPayload(queue), options);

/** The children are in the queue "jobs", and the jobs that wait for them in "parents". */
class Store extends DirectQueue {
  readonly parents = createQueueCalls(this, "", "parents");

  async startChild(key: string, options: EnqueueOptions = {}): Promise<ClaimedJob & { id: string }> {
    const id = await this.add(key, { ...outcome(key), ...options });
    return { ...(await this.claim())[0]!, id };
  }

  async addParent(options: EnqueueOptions): Promise<string> {
    return (await this.parents.enqueue(create("parents", options))).id;
  }

  async countReady(): Promise<number> {
    return (await this.parents.stats()).ready;
  }

  commit(...mutations: ReturnType<typeof mutation>[]) {
    return this.write({ database: "", checks: [], mutations });
  }

  assertNoIndex(): void {
    assertEquals(
      this.listParts().filter((part) => ["after", "waiter", "ended"].includes(part as string)),
      [],
    );
  }

  async settleParent(action: ClaimUpdate["action"], delayMs = 0): Promise<void> {
    const { version: claim } = await this.parents.consume({ limit: 1, ttlMs: TIMEOUT_MS });
    const [record] = await this.parents.readClaimed(claim);
    await this.parents.update({ action, id: record!.id, claim, error: "", delayMs });
  }

  /** Lets the child "key" fail, and then its parent. Retries the child, and resolves to the parent's id. */
  async failFlow(options: EnqueueOptions = {}): Promise<string> {
    await (await this.startChild("key")).settle("failPermanently");
    const id = await this.addParent({ ...after("key"), ...options });
    await this.settleParent("failPermanently");
    await this.queue.retryAll();
    return id;
  }

  async findReason(id: string): Promise<unknown> {
    return (await this.parents.find(id))?.waitsFor?.reason;
  }
}

const ENDINGS: Record<string, (store: Store, child: ClaimedJob & { id: string }) => Promise<unknown>> = {
  "is acknowledged": (_, child) => child.settle("acknowledge"),
  "fails": (_, child) => child.settle("failPermanently"),
  "is cancelled": (store, { id }) => store.queue.changeOne("delete", id),
  "is completed in a transaction": (store, { record: { id }, claim }) =>
    store.write({
      database: "",
      checks: [],
      mutations: [],
      claims: [{ queue: bytes("jobs"), id, claim, completes: true, ...NO_JOB_RESULT }],
    }),
};

for (const [name, end] of Object.entries(ENDINGS)) {
  Deno.test(`a job is ready in the entry in which its last child ${name}`, async () => {
    for (const order of [[0, 1, 2], [2, 1, 0], [1, 2, 0]]) {
      const store = new Store();
      const children = [
        await store.startChild("a"),
        await store.startChild("b"),
        await store.startChild("c"),
      ];
      await store.addParent(after("a", "b", "c"));
      const counts = [];
      for (const at of order) counts.push((await end(store, children[at]!), await store.countReady()));
      assertEquals(counts, [0, 0, 1]);
      store.assertNoIndex();
    }
  });
}

Deno.test("a job is released when its child is purged, or fails by lapsing", async () => {
  const store = new Store();
  await store.add("child", outcome("purged"));
  await store.addParent(after("purged"));
  await store.purge("any");
  store.pass(0);
  assertEquals(await store.countReady(), 1);
  await store.add("child", outcome("lapsing"));
  await store.addParent(after("lapsing"));
  for (let count = 0; count < MAX_LAPSES; count++, store.pass(10)) await store.claim(1, 10, true);
  assertEquals(await store.countReady(), 2);
});

Deno.test("a job whose children have ended is ready at once, and otherwise at its timeout", async () => {
  const store = new Store();
  await (await store.startChild("ended")).settle("acknowledge");
  await store.startChild("pending");
  await store.addParent(after("ended"));
  await store.addParent(after());
  await store.addParent(after("pending", "ended"));
  assertEquals(store.machine.nextDeadline?.timeMs, store.timeMs + TIMEOUT_MS);
  assert(
    store.machine.nextDeadline!.elapsedMs > store.timeMs + TIMEOUT_MS,
    "nothing is due before the timeout",
  );
  store.pass(TIMEOUT_MS - 1);
  assertEquals(await store.countReady(), 2);
  store.pass(1);
  assertEquals(await store.countReady(), 3);
  store.assertNoIndex();
});

Deno.test("a job follows whichever job has its key, and takes a deleted key as ended", async () => {
  const store = new Store();
  const first = await store.startChild("key");
  await store.addParent(after("key"));
  const second = await store.startChild("key");
  await first.settle("acknowledge");
  assertEquals(await store.countReady(), 0);
  await store.commit(mutation("delete", "key"));
  await second.settle("acknowledge");
  assertEquals(await store.countReady(), 1);
});

Deno.test("a retried child is waited for again, but takes no release back", async () => {
  const store = new Store();
  const [a, b] = [await store.startChild("a"), await store.startChild("b")];
  await store.addParent(after("a", "b"));
  await b.settle("failPermanently");
  await store.queue.retryAll();
  await a.settle("failPermanently");
  assertEquals(await store.countReady(), 0);
  await store.drain();
  await store.queue.retryAll();
  assertEquals(await store.countReady(), 1);
});

Deno.test("a wait needs an outcome in each key, or an earlier enqueue of its transaction", async () => {
  const store = new Store();
  await store.commit(mutation("set", "text", "1"));
  const [child, parent] = [create("z", outcome("key")), create("parents", after("key"))];
  for (const mutations of [[parent], [parent, child], [child, create("parents", after("key", "text"))]]) {
    const error = await assertRejects(() => store.commit(...mutations), RejectedError);
    assertEquals([error.reason, store.listParts()], ["notOutcome", []]);
    assert(error.message.includes(mutations[0] === child ? '"text"' : '"key"'), error.message);
  }
  await store.commit(child, parent);
  store.pass(1);
  assertEquals((await store.parents.stats()).delayed, 1);
});

Deno.test("the store refuses a wait without keys or a timeout, for its own key, or for too many", () => {
  const message = { ...textPayload(""), backoffScheduleMs: [], keysIfUndelivered: [] };
  const findLevel = (keys: string[], ttlMs: number, count = 1) => {
    const controls = { ...NO_CONTROLS, outcome: { key: bytes("own"), ttlMs: 1 } };
    const value = encodeQueueMessage(message, controls, undefined, keys.map((key) => bytes(key)));
    const mutations = Array(count).fill({ ...mutation("enqueue", "jobs"), value, ttlMs });
    return requiredCommandLevel(encodeCommand("atomic", { database: "", checks: [], mutations }));
  };
  const most = Array(MAX_AFTER_KEYS).fill("key");
  assertEquals([findLevel(["key"], 1), findLevel(most, 1, 10)], [LEVEL.after, LEVEL.after]);
  const invalid = [findLevel([], 1), findLevel(["key"], 0), findLevel(["own"], 1), findLevel(most, 1, 11)];
  assertEquals(new Set(invalid), new Set([Infinity]));
});

Deno.test("a waiting job is retried, cancelled, purged and counted like any delayed one", async () => {
  const store = new Store();
  const child = await store.startChild("key");
  await store.parents.configure(encodeConfiguration({ tenantMaxJobs: 3 }));
  const options = { ...after("key"), tenant: "t", group: "g" };
  const [retried, cancelled] = [await store.addParent(options), await store.addParent(options)];
  await store.addParent(options);
  await assertRejects(() => store.addParent(options), QuotaExceededError);
  assert(
    await store.parents.changeOne("retry", retried) && await store.parents.changeOne("delete", cancelled),
  );
  assertEquals([await store.countReady(), await store.parents.purge("delayed")], [1, 1]);
  store.assertNoIndex();
  await child.settle("acknowledge");
  assertEquals(await store.countReady(), 1);
});

Deno.test("a duplicate's wait is ignored, and a change leaves the wait as it is", async () => {
  const store = new Store();
  const child = await store.startChild("key");
  const deduplication = { id: "d", until: "started" } as const;
  const id = await store.addParent({ ...after("key"), deduplication });
  assertEquals(await store.addParent({ ...after("unknown"), deduplication }), id);
  for (const delayMs of [0, 10]) {
    await store.addParent({ deduplication: { ...deduplication, replace: true }, delayMs });
  }
  assert(await store.parents.replace(id, textPayload("changed")));
  store.pass(100);
  assertEquals((await store.parents.find(id))?.waitsFor, { reason: "outcomes", keys: ["key"] });
  await child.settle("acknowledge");
  const { state, record } = (await store.parents.find(id))!;
  assertEquals([state, record.message.value], ["ready", bytes("changed")]);
});

Deno.test("the index is no queue, and survives a snapshot", async () => {
  const store = new Store();
  const child = await store.startChild("key");
  await store.addParent(after("key"));
  const names = await Array.fromAsync(findQueues(store), ({ keys }) => keys.name);
  assertEquals(
    [names, store.machine.reportQueues().queues.map(({ name }) => name)],
    [["jobs", "parents"], names],
  );
  store.follower = new KeyValueMachine(7);
  store.follower.restore(Array.from(store.machine.snapshot(), (page) => page.slice()));
  await child.settle("acknowledge");
  assertEquals([await store.countReady(), store.follower.digest], [1, store.machine.digest]);
});

Deno.test("jobs that have filled their queue move to longer keys and are released within the quota", async () => {
  const store = new Store();
  const long = "\0".repeat(512);
  const children = [await store.startChild("short"), await store.startChild(long)];
  const quotaBytes = 500_000;
  store.machine.quota = { effectiveBytes: quotaBytes };
  let count = 0;
  for (let queue = 0; queue < 8; queue++) {
    const add = () => store.commit(create(queue ? `${queue}` : "parents", after(long, "short")));
    while (await add().then(() => true, () => false)) if (queue === 0) count++;
  }
  await children[0]!.settle("acknowledge");
  store.pass(0);
  assertLessOrEqual(store.machine.usedBytes, quotaBytes * 7 / 8);
  store.machine.quota = { effectiveBytes: 1 };
  await children[1]!.settle("acknowledge");
  store.pass(0);
  assertEquals(await store.countReady(), count);
});

slowTest("many waiters are released in bounded steps, beside other queues' due jobs and waits", async () => {
  const store = new Store();
  const [popular, other] = [await store.startChild("popular"), await store.startChild("unrelated")];
  for (let count = 0; count < 5; count++) {
    await store.commit(...Array(1_000).fill(create("parents", after("popular"))));
  }
  await store.add("waiter", after("unrelated"));
  await store.add("due", { delayMs: 1 });
  await popular.settle("acknowledge");
  await other.settle("acknowledge");
  store.pass(1);
  assertEquals((await store.drain()).split(" ").sort(), ["due", "waiter"]);
  for (let before; (before = await store.countReady()) < 5_000;) {
    store.pass(1);
    const count = await store.countReady() - before;
    assert(count > 0 && count <= 500, `${count}`);
  }
  store.pass(1);
  store.assertNoIndex();
});

Deno.test("a job with many keys counts as many steps of a log entry", async () => {
  const store = new Store();
  const child = await store.startChild("key");
  await store.commit(...Array(10).fill(create("parents", after(...Array(MAX_AFTER_KEYS).fill("key")))));
  await child.settle("acknowledge");
  const first = await store.countReady();
  store.pass(1);
  assertEquals([first, await store.countReady()], [0, 4]);
});

Deno.test("a job moves to another key only a few times, even if its children end in reverse", async () => {
  const store = new Store();
  const keys = Array.from({ length: 64 }, (_, at) => `key${at}`);
  const children = [];
  for (const key of keys) children.push(await store.startChild(key));
  await store.addParent(after(...keys));
  const waiterKeys = new Set<string>();
  for (const child of children.toReversed()) {
    waiterKeys.add(store.listKeys().filter((key) => key[2] === "waiter").join());
    await child.settle("acknowledge");
  }
  assertEquals([waiterKeys.size, await store.countReady()], [7, 1]);
});

Deno.test("a small transaction releases few waiters, since one log entry can have many such", async () => {
  const store = new Store();
  const child = await store.startChild("key");
  await store.commit(...Array(200).fill(create("parents", after("key"))));
  await ENDINGS["is completed in a transaction"]!(store, child);
  const first = await store.countReady();
  await store.add("unrelated");
  assertEquals([first, await store.countReady()], [4, 8]);
});

Deno.test("the keys that a job waits for count towards the size of a batch", () => {
  const mutations = [create("parents", after(...Array(MAX_AFTER_KEYS).fill("key")))];
  assertEquals(
    weighCommand(encodeCommand("atomic", { database: "", checks: [], mutations })),
    MAX_AFTER_KEYS,
  );
});

Deno.test("a retried parent waits for its retried child in its group's place, also in a full store", async () => {
  const store = new Store();
  const id = await store.failFlow({ group: "g" });
  const next = await store.addParent({ group: "g" });
  store.machine.quota = { effectiveBytes: 1 };
  const { usedBytes } = await store.parents.stats();
  await store.parents.retryAll();
  assertEquals([await store.findReason(id), await store.findReason(next)], ["outcomes", "group"]);
  // Only the expiry of its delay is new, which was set aside.
  assertLessOrEqual((await store.parents.stats()).usedBytes, usedBytes + EXPIRY_OVERHEAD_BYTES);
  assertEquals(await store.drain(), "key");
  await store.settleParent("acknowledge");
  assertEquals([await store.parents.find(id), store.listParts().includes("again")], [undefined, false]);
});

Deno.test("a retried parent has a fresh timeout, and a second retry starts it now", async () => {
  for (const isRetriedTwice of [false, true]) {
    const store = new Store();
    const id = await store.failFlow();
    store.pass(2 * TIMEOUT_MS);
    await store.parents.changeOne("retry", id);
    store.pass(TIMEOUT_MS - 1);
    assertEquals(await store.countReady(), 0);
    if (isRetriedTwice) await store.parents.changeOne("retry", id);
    else store.pass(1);
    assertEquals(await store.countReady(), 1);
    store.assertNoIndex();
  }
});

Deno.test("no backoff, postponement or lapse makes a parent wait again", async () => {
  const store = new Store();
  await (await store.startChild("key")).settle("failPermanently");
  await store.addParent({ ...after("key"), backoffScheduleMs: [10] });
  await store.queue.retryAll();
  const interruptions = [
    () => store.settleParent("fail"),
    () => store.settleParent("postpone", 10),
    () => store.parents.consume({ limit: 1, ttlMs: 10 }),
  ];
  for (const interrupt of interruptions) {
    await interrupt();
    store.pass(10);
    assertEquals(await store.countReady(), 1);
  }
});

Deno.test("retryAll() runs a chain of three in order, even if the last has failed first", async () => {
  const store = new Store();
  const jobs = [await store.startChild("a")];
  for (const [key, earlier] of [["b", "a"], ["c", "b"]] as const) {
    await store.add(key, { ...outcome(key), ...after(earlier) });
    store.pass(TIMEOUT_MS);
    jobs.push({ ...(await store.claim())[0]!, id: "" });
  }
  for (const job of jobs.reverse()) {
    await job.settle("failPermanently");
    store.pass(1);
  }
  assertEquals([await store.queue.retryAll(), (await store.queue.stats()).ready], [3, 1]);
  assertEquals(await store.drain(), "a b c");
});

Deno.test("one command retries only a few parents that have many keys", async () => {
  const store = new Store();
  await (await store.startChild("key")).settle("acknowledge");
  for (let count = 0; count < 10; count++) {
    await store.addParent(after(...Array(MAX_AFTER_KEYS).fill("key")));
    store.pass(0);
    await store.settleParent("failPermanently");
  }
  const batchEnds: number[] = [];
  await store.parents.retryAll(undefined, (done) => batchEnds.push(done));
  assertEquals(batchEnds, [4, 8, 10]);
});

Deno.test("a parent from the level before waits only once", async () => {
  const store = new Store();
  store.machine.getFeatureLevel = () => LEVEL.repeatedWaits - 1;
  const child = await store.startChild("key");
  await store.addParent(after("key"));
  store.machine.getFeatureLevel = () => LEVEL.repeatedWaits;
  await child.settle("failPermanently");
  await store.settleParent("failPermanently");
  await store.queue.retryAll();
  await store.parents.retryAll();
  assertEquals(await store.countReady(), 1);
});
