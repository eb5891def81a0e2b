/** When a job was enqueued and started, and how the oldest running job shows. */
import { assertEquals, assertLessOrEqual } from "@std/assert";
import {
  ByteReader,
  DELIVERIES,
  LEVEL,
  MESSAGE_CONTROLS,
  MESSAGE_EXTRAS,
  OPTIONAL_NAME,
  QUEUE_DATABASE,
  QUEUE_MESSAGE,
} from "../../packraft/mod.ts";
import { createEnqueue, createQueueCalls, describeJob, QuotaExceededError } from "../../src/calls/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { DirectQueue, textPayload } from "../support/kv/direct_queue.ts";

class Store extends DirectQueue {
  set featureLevel(level: number) {
    this.machine.getFeatureLevel = () => level;
  }

  /** A job's state, `enqueuedAt` and `time`. */
  async readTimes(id: string): Promise<unknown[]> {
    const { state, record } = (await this.queue.find(id))!;
    const { enqueuedAt, time } = describeJob(state, record);
    return [state, enqueuedAt?.getTime(), time?.getTime()];
  }

  async readClaimedSinceMs(tenant?: string): Promise<number | undefined> {
    const stats = tenant ? (await this.queue.forTenant(tenant).readTenant()).stats : await this.queue.stats();
    return stats.claimedSince?.getTime();
  }
}

for (const options of [{}, { tenant: "t", group: "g" }, { outcome: { key: "outcome", ttlMs: 1 } }]) {
  Deno.test(`a job with ${JSON.stringify(options)} keeps its times through its life`, async () => {
    const store = new Store();
    const id = await store.add("job", { ...options, backoffScheduleMs: [] });
    store.pass(10);
    const [first] = await store.claim(1, 100);
    store.pass(90);
    await first!.settle("extend");
    assertEquals(await store.readTimes(id), ["claimed", 1_000, 1_010]);
    store.pass(100);
    await first!.settle("extend"); // after its lapse
    assertEquals(await store.readTimes(id), ["claimed", 1_000, 1_010]);
    await first!.settle("fail");
    await store.queue.replace(id, textPayload("repaired"));
    await store.queue.changeOne("retry", id);
    const follower = store.follower = new KeyValueMachine();
    follower.restore(Array.from(store.machine.snapshot(), (page) => page.slice()));
    store.pass(50);
    await store.claim();
    assertEquals(
      [await store.readTimes(id), follower.digest],
      [["claimed", 1_000, 1_250], store.machine.digest],
    );
  });
}

Deno.test("a debounced job keeps the time of its first enqueue", async () => {
  const store = new Store();
  const options = { deduplication: { id: "page", until: "started", replace: true }, delayMs: 100 } as const;
  const id = await store.add("old", options);
  store.pass(50);
  await store.add("new", options);
  assertEquals(await store.readTimes(id), ["delayed", 1_000, 1_150]);
});

Deno.test("a job of the level before gets no time of enqueue, and its claim hides no other", async () => {
  const store = new Store();
  store.featureLevel = LEVEL.jobTimes - 1;
  const [old, later] = [await store.add("old", { tenant: "t" }), await store.add("later", { tenant: "t" })];
  const [claimed] = await store.claim();
  store.featureLevel = LEVEL.jobTimes;
  store.pass(10);
  await claimed!.settle("extend");
  assertEquals(
    [await store.readTimes(old), await store.readClaimedSinceMs()],
    [["claimed", undefined, undefined], undefined],
  );
  await store.claim();
  assertEquals(await store.readTimes(later), ["claimed", undefined, 1_010]);
  assertEquals([await store.readClaimedSinceMs(), await store.readClaimedSinceMs("t")], [1_010, 1_010]);
});

Deno.test("the oldest running delivery of a queue or a tenant is not one that is purged", async () => {
  const store = new Store();
  for (const tenant of ["a", "b", "c"]) {
    await store.addEach(tenant === "a" ? 300 : 1, () => ["job", { tenant }]);
    while ((await store.claim(100)).length > 0);
    store.pass(10);
  }
  assertEquals([await store.readClaimedSinceMs(), await store.readClaimedSinceMs("c")], [1_000, 1_020]);
  await store.purge("claimed", { tenant: "a" });
  assertEquals([await store.readClaimedSinceMs(), await store.readClaimedSinceMs("a")], [1_010, undefined]);
});

Deno.test("the metrics cover the queue with the oldest claim, among many that are larger", async () => {
  const store = new Store();
  const start = async (name: string, text: string) => {
    const queue = createQueueCalls(store, "", name);
    await queue.enqueue(createEnqueue("", name, textPayload(text)));
    await queue.consume({ limit: 1, ttlMs: 3_600_000 });
    store.pass(1);
  };
  await store.add("x");
  const [ended] = await store.claim();
  await start("zz-hung", "");
  for (let number = 0; number < 150; number++) await start(`busy-${number}`, "x".repeat(100));
  await ended!.settle("acknowledge");
  const hung = store.machine.reportQueues().queues.find(({ name }) => name === "zz-hung");
  assertEquals(hung?.claimedSinceMs, 1_000);
});

Deno.test("claiming the jobs of a full queue takes no more space than their enqueues have set aside", async () => {
  const store = new Store();
  store.timeMs = Date.UTC(2027, 0);
  store.machine.quota = { effectiveBytes: 100_000 };
  const isFull = (error: unknown) => error instanceof QuotaExceededError || Promise.reject(error);
  while (await store.add("job").then(() => false, isFull) === false);
  const { ready, usedBytes, limitBytes } = await store.queue.stats();
  assertLessOrEqual(usedBytes, limitBytes!);
  const [first] = await Array.fromAsync(store.queue.list("ready"));
  const sizeOf = (key: Uint8Array) => store.machine.view(QUEUE_DATABASE, key)!.value.length;
  const readyBytes = sizeOf(first!.key);
  const claimed = await store.claim(100);
  assertEquals([claimed.length, sizeOf(claimed[0]!.record.key)], [Math.min(ready, 100), readyBytes]);
});

Deno.test("a reader that knows no times finds the default controls before them", async () => {
  const store = new Store();
  await store.add("job");
  const reader = new ByteReader(
    store.machine.view(QUEUE_DATABASE, (await store.claim())[0]!.record.key)!.value,
  );
  DELIVERIES.read(reader);
  QUEUE_MESSAGE.read(reader);
  const none = new Uint8Array();
  assertEquals(
    [MESSAGE_CONTROLS.read(reader), OPTIONAL_NAME.read(reader), MESSAGE_EXTRAS.read(reader)],
    [{ group: none, rank: 1_000, deduplicationId: none, until: "finished", sequence: 0 }, none, {
      debounce: "none",
      outcomes: [],
    }],
  );
});
