/** What dropping a database leaves of its queues. */
import { assertEquals, assertGreater } from "@std/assert";
import { LEVEL, QUEUE_DATABASE, SUSPECT_LAPSES } from "../../packraft/mod.ts";
import {
  createEnqueue,
  createQueueCalls,
  encodeConfiguration,
  type EnqueueOptions,
} from "../../src/calls/mod.ts";
import {
  encodeTupleKey,
  formatJobId,
  queueKeyPrefix,
  QueueKeys,
  type QueuePart,
  type TupleKey,
  tuplePrefixRange,
} from "../../src/encodings/mod.ts";
import { DirectQueue, textPayload } from "../support/kv/direct_queue.ts";

const HOUR_MS = 3_600_000;

/** Every kind of key. A new kind does not compile until it is here, and then `addEveryKind` must create it. */
const KINDS: Record<QueuePart, true> = {
  in: true,
  ready: true,
  ordinary: true,
  subqueued: true,
  suspect: true,
  delayed: true,
  claimed: true,
  failed: true,
  index: true,
  idle: true,
  wake: true,
  totals: true,
  activity: true,
  member: true,
  subqueue: true,
  ordinaryTurn: true,
  suspectTurn: true,
  subqueues: true,
  deduplication: true,
  settings: true,
  starts: true,
  retention: true,
  tenant: true,
  ordinaryTenantTurn: true,
  suspectTenantTurn: true,
  tenants: true,
  pause: true,
  offer: true,
  precedence: true,
  purge: true,
  purged: true,
  refresh: true,
  sweep: true,
  after: true,
  again: true,
  waiter: true,
  ended: true,
};

class Store extends DirectQueue {
  /** Adds `count` jobs to a queue, and returns the queue. */
  async addTo(database: string, name: string, options: (number: number) => EnqueueOptions, count = 1) {
    const create = (_: unknown, number: number) =>
      createEnqueue(database, name, textPayload(""), options(number));
    await this.write({ database, checks: [], mutations: Array.from({ length: count }, create) });
    return createQueueCalls(this, database, name);
  }

  /** Adds a child, and `count` jobs that wait for it. Returns the child's queue. */
  async addFlow(database: string, key: string, count: number) {
    const children = await this.addTo(database, key, () => ({ outcome: { key: [key], ttlMs: HOUR_MS } }));
    await this.addTo(database, "parents", () => ({ after: { keys: [[key]], timeoutMs: HOUR_MS } }), count);
    return children;
  }

  /** Sends the two commands of `client.dropDatabase()`. */
  async drop(database: string): Promise<void> {
    await this.submit("dropDatabase", { database });
    await this.submit("deleteRange", {
      database: QUEUE_DATABASE,
      ...tuplePrefixRange(queueKeyPrefix(database)),
    });
  }

  countKeys(database: string): number {
    return this.listKeys().filter(([owner]) => owner === database).length;
  }
}

async function addEveryKind(store: Store): Promise<void> {
  const add = store.addTo.bind(store, "shop");
  const failing = await add("failing", () => ({}), 2);
  await failing.configure(
    encodeConfiguration({ failedRetentionMs: 10, rateLimit: { max: 9, windowMs: HOUR_MS } }),
  );
  const fail = async () => {
    const { version: claim } = await failing.consume({ limit: 1, ttlMs: HOUR_MS });
    await failing.update({
      action: "failPermanently",
      id: (await failing.readClaimed(claim))[0]!.id,
      claim,
      error: "",
    });
  };
  await fail();
  const places = (number: number) => [{}, {}, { group: "g" }, { tenant: "t" }, { tenant: "u" }][number]!;
  const suspects = await add("suspects", places, 5);
  const offered = await add("offered", () => ({ group: "g" }));
  for (let lapse = 0; lapse < SUSPECT_LAPSES; lapse++) {
    for (const queue of [suspects, offered]) await queue.consume({ limit: 5, ttlMs: 10 });
    store.pass(10);
  }
  await fail();
  await suspects.consume({ limit: 1, acceptsSuspect: true, ttlMs: HOUR_MS });
  await add("offered", () => ({ deduplication: { id: "d", until: "finished" } }));
  await offered.consume({ limit: 1, consumer: 1, idleMs: HOUR_MS });
  const idle = createQueueCalls(store, "shop", "idle");
  for (const consumer of [1, 2]) await idle.consume({ limit: 1, consumer, idleMs: HOUR_MS });
  await add("idle", () => ({}));
  const busy = await add(
    "busy",
    (number) => ({ group: `${number}`, tenant: number % 2 ? "t" : undefined }),
    900,
  );
  await busy.pause(HOUR_MS);
  await busy.configure(encodeConfiguration({ groupConcurrency: 2 }));
  const [tenant, group] = [new TextEncoder().encode("t"), new Uint8Array()];
  await add("tenants", () => ({ tenant: "t" }));
  await store.submit("purge", { database: "shop", queue: busy.keys.queue, tenant, group, state: "any" });
  // More jobs wait for this child than one command releases.
  const children = await store.addFlow("shop", "child", 150);
  await children.changeOne("delete", formatJobId((await Array.fromAsync(children.list("ready")))[0]!.id));
}

Deno.test("dropping a database deletes every kind of key of its queues, and none of another's", async () => {
  const store = new Store();
  await store.addFlow("shops", "child", 3);
  await addEveryKind(store);
  const keys = store.listKeys().filter(([owner]) => owner === "shop").map((key) =>
    encodeTupleKey(key as TupleKey)
  );
  const kinds = Object.keys(KINDS) as QueuePart[];
  assertEquals(kinds.filter((kind) => !keys.some((key) => QueueKeys.parse(key).isIn(kind, key))), []);
  const otherCount = store.countKeys("shops");
  await store.drop("shop");
  store.pass(0); // an "ended" key expires at once
  assertEquals([store.countKeys("shop"), store.countKeys("shops")], [0, otherCount]);
});

Deno.test("the new feature level deletes what earlier drops have left in the index, and nothing else", async () => {
  const store = new Store();
  store.machine.getFeatureLevel = () => LEVEL.orphanedWaiters - 1;
  for (const database of ["a", "b", "c"]) await store.addFlow(database, "old", 5);
  for (const database of ["a", "c"]) await store.drop(database);
  const otherCount = store.countKeys("b");
  await store.addFlow("c", "new", 2);
  const reusedCount = store.countKeys("c");
  assertEquals(store.countKeys("a"), 5);
  assertGreater(store.machine.nextDeadline!.timeMs, store.timeMs);
  store.machine.getFeatureLevel = () => LEVEL.orphanedWaiters;
  assertEquals(store.machine.nextDeadline!.timeMs, 0, "an idle cluster must write an entry for this");
  store.pass(0);
  assertEquals(["a", "b", "c"].map((name) => store.countKeys(name)), [0, otherCount, reusedCount - 5]);
  assertGreater(store.machine.nextDeadline!.timeMs, store.timeMs);
});
