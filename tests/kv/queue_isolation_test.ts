/** When a queue's statistics and the status say that suspects make workers run one job at a time. */
import { assertEquals } from "@std/assert";
import { SUSPECT_LAPSES } from "../../packraft/mod.ts";
import { encodeConfiguration, type EnqueueOptions } from "../../src/calls/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { type ClaimedJob, DirectQueue } from "../support/kv/direct_queue.ts";

class Store extends DirectQueue {
  /** Adds a job, and lets its claims lapse. It must be the only one that can start. */
  async addSuspect(options: EnqueueOptions = {}, lapses = SUSPECT_LAPSES): Promise<string> {
    const id = await this.add("suspect", options);
    for (let count = 0; count < lapses; count++) {
      await this.claim(1, 100, true);
      this.pass(100);
    }
    return id;
  }

  /** Starts an ordinary job. Its worker learns of any suspect that can start. */
  async startOther(): Promise<ClaimedJob> {
    await this.add("other");
    return (await this.claim())[0]!;
  }

  async startSuspect(): Promise<ClaimedJob> {
    return (await this.claim(1, 3_600_000, true))[0]!;
  }

  async assertIsolating(expected: boolean): Promise<void> {
    assertEquals(
      [(await this.queue.stats()).isIsolatingSuspects, this.machine.assessQueues().isolatingQueues],
      [expected, Number(expected)],
    );
  }
}

for (const options of [{}, { group: "g" }, { tenant: "t" }]) {
  Deno.test(`a suspect with ${JSON.stringify(options)} isolates from when a worker makes way until it ends`, async () => {
    const store = new Store();
    await store.addSuspect(options);
    await store.assertIsolating(false);
    await store.queue.consume({}); // a worker that learns of it, and stops
    await store.assertIsolating(false);
    const other = await store.startOther();
    await store.assertIsolating(true);
    await other.settle("acknowledge");
    const suspect = await store.startSuspect();
    await suspect.settle("extend");
    await store.assertIsolating(true);
    await suspect.settle("acknowledge");
    await store.assertIsolating(false);
  });
}

Deno.test("a running suspect isolates only for as long as its worker runs it alone", async () => {
  for (const [lapses, durationMs] of [[2, 30_000], [4, 600_000]] as const) {
    const store = new Store();
    await store.addSuspect({}, lapses);
    await store.startSuspect();
    store.pass(durationMs - 1);
    await store.assertIsolating(true);
    store.pass(1);
    await store.assertIsolating(false);
  }
});

Deno.test("a suspect that a pause or a limit holds back isolates nothing", async () => {
  const holds: ((store: Store) => Promise<unknown>)[] = [
    ({ queue }) => queue.pause(),
    ({ queue }) => queue.forTenant("t").pause(),
    ({ queue }) => queue.configure(encodeConfiguration({ concurrency: 1 })),
    (store) => store.purge("ready"),
  ];
  for (const hold of holds) {
    const store = new Store();
    await store.addSuspect({ tenant: "t" });
    await store.startOther();
    await store.assertIsolating(true);
    await hold(store);
    await store.assertIsolating(false);
  }
});

Deno.test("a suspect that its group holds back isolates nothing", async () => {
  const store = new Store();
  await store.queue.configure(encodeConfiguration({ groupConcurrency: 2 }));
  await store.addSuspect({ group: "g" });
  await store.add("other", { group: "g" });
  await store.claim();
  await store.assertIsolating(true);
  await store.queue.configure(encodeConfiguration({ groupConcurrency: 1 }));
  await store.assertIsolating(false);
});

Deno.test("a node that has loaded a snapshot keeps the same state, and learns of a suspect again", async () => {
  const store = new Store();
  await store.addSuspect();
  await store.startOther();
  const follower = store.follower = new KeyValueMachine();
  follower.restore(Array.from(store.machine.snapshot(), (page) => page.slice()));
  await store.startOther();
  assertEquals(follower.assessQueues(), store.machine.assessQueues());
  await store.startSuspect();
  assertEquals(follower.digest, store.machine.digest);
});

Deno.test("a job that a claim gets as a suspect says so, even if a lapse has been withdrawn", async () => {
  for (const options of [{}, { group: "g" }]) {
    const store = new Store();
    const id = await store.add("job", options);
    const [first] = await store.claim(1, 100);
    store.pass(100);
    await store.claim(1, 100);
    store.pass(100);
    await first!.settle("release");
    const { record, waitsFor } = (await store.queue.find(id))!;
    assertEquals(
      [record.deliveries.lapsedClaims.length, waitsFor, await store.claim()],
      [1, { reason: "suspect" }, []],
    );
  }
});

Deno.test("a job that a suspect holds back says so", async () => {
  const store = new Store();
  await store.addSuspect();
  const suspect = await store.startSuspect();
  const id = await store.add("new");
  assertEquals((await store.queue.find(id))?.waitsFor, { reason: "isolation" });
  await suspect.settle("acknowledge");
  assertEquals((await store.queue.find(id))?.waitsFor, { reason: "worker" });
});
