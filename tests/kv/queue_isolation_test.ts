/** When suspects start, and when the statistics and the status say that one makes a worker run a single job. */
import { assertEquals } from "@std/assert";
import { MAX_LAPSES, SUSPECT_LAPSES } from "../../packraft/mod.ts";
import { encodeConfiguration, type EnqueueOptions } from "../../src/calls/mod.ts";
import { formatJobId } from "../../src/encodings/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { type ClaimedJob, DirectQueue } from "../support/kv/direct_queue.ts";

const LAST_LAPSE = MAX_LAPSES - 1;
const PLACES = [{}, { group: "g" }, { tenant: "t" }];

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

  /** Claims a job that must run alone as a worker that has another, and returns it. Resolves to the other. */
  async returnSuspect(): Promise<ClaimedJob> {
    const other = await this.startOther();
    await (await this.startSuspect()).settle("releaseToFront");
    return other;
  }

  /** Adds suspects, which lapse together. */
  async addSuspects(count: number, options: EnqueueOptions = {}): Promise<void> {
    await this.addEach(count, () => ["suspect", options]);
    for (let lapse = 0; lapse < SUSPECT_LAPSES; lapse++) {
      await this.claim(count, 100);
      this.pass(100);
    }
  }

  async assertIsolating(expected: boolean): Promise<void> {
    assertEquals(
      [(await this.queue.stats()).isIsolatingSuspects, this.machine.assessQueues().isolatingQueues],
      [expected, Number(expected)],
    );
  }
}

for (const options of PLACES) {
  const place = JSON.stringify(options);

  Deno.test(`a job with ${place} on its last lapse isolates from when it is returned until it ends`, async () => {
    const store = new Store();
    await store.addSuspect(options, LAST_LAPSE);
    await store.assertIsolating(false);
    const other = await store.returnSuspect();
    await store.assertIsolating(true);
    await other.settle("acknowledge");
    await store.assertIsolating(false); // no worker has anything to drain
    const suspect = await store.startSuspect();
    await suspect.settle("extend");
    await store.assertIsolating(true);
    await suspect.settle("acknowledge");
    await store.assertIsolating(false);
  });

  Deno.test(`a job with ${place} that was returned to run alone is the next suspect`, async () => {
    const store = new Store();
    const id = await store.addSuspect(options, LAST_LAPSE);
    const lapsing = await store.startSuspect();
    await store.addSuspects(2);
    await store.addSuspects(2, { tenant: "u" });
    store.pass(100);
    await lapsing.settle("releaseToFront");
    const { record } = await store.startSuspect();
    assertEquals([formatJobId(record.id), record.deliveries.attempts], [id, LAST_LAPSE]);
  });
}

Deno.test("a suspect that is not on its last lapse isolates nothing", async () => {
  const store = new Store();
  await store.addSuspect({}, LAST_LAPSE - 1);
  await store.returnSuspect();
  await store.assertIsolating(false);
  await store.startSuspect();
  await store.assertIsolating(false);
});

Deno.test("a job isolates only for as long as its worker runs it alone", async () => {
  const store = new Store();
  await store.addSuspect({}, LAST_LAPSE);
  await store.startSuspect();
  store.pass(599_999);
  await store.assertIsolating(true);
  store.pass(1);
  await store.assertIsolating(false);
});

Deno.test("a returned job that a pause or a limit holds back neither isolates nor starts", async () => {
  const holds: ((store: Store) => Promise<unknown>)[] = [
    ({ queue }) => queue.pause(),
    ({ queue }) => queue.forTenant("t").pause(),
    ({ queue }) => queue.configure(encodeConfiguration({ concurrency: 1 })),
    (store) => store.purge("ready"),
  ];
  for (const hold of holds) {
    const store = new Store();
    await store.addSuspect({ tenant: "t" }, LAST_LAPSE);
    await store.returnSuspect();
    await store.assertIsolating(true);
    await hold(store);
    await store.assertIsolating(false);
    assertEquals(await store.startSuspect(), undefined);
  }
});

Deno.test("a returned job that its group holds back neither isolates nor starts", async () => {
  const store = new Store();
  await store.queue.configure(encodeConfiguration({ groupConcurrency: 2 }));
  await store.addSuspect({ group: "g" }, LAST_LAPSE);
  await store.add("other", { group: "g" });
  await store.claim();
  await (await store.startSuspect()).settle("releaseToFront");
  await store.assertIsolating(true);
  await store.queue.configure(encodeConfiguration({ groupConcurrency: 1 }));
  await store.assertIsolating(false);
  assertEquals(await store.startSuspect(), undefined);
});

Deno.test("a node that has loaded a snapshot keeps the same state, and learns of the next isolation", async () => {
  const store = new Store();
  await store.addSuspect({}, LAST_LAPSE);
  await store.returnSuspect();
  const follower = store.follower = new KeyValueMachine();
  follower.restore(Array.from(store.machine.snapshot(), (page) => page.slice()));
  await store.startSuspect();
  assertEquals(
    [follower.assessQueues(), follower.digest],
    [store.machine.assessQueues(), store.machine.digest],
  );
});

for (const options of [{}, { tenant: "t" }]) {
  Deno.test(`suspects with ${JSON.stringify(options)} alternate with other jobs`, async () => {
    const store = new Store();
    await store.addSuspects(4, options);
    await store.addEach(2, () => ["other", {}]);
    const texts = [];
    for (let job; (job = await store.startSuspect()); await job.settle("acknowledge")) texts.push(job.text);
    assertEquals(texts.join(" "), "suspect other suspect other suspect suspect");
    assertEquals(store.listParts(), ["activity"]);
  });
}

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
  await store.addSuspect({}, LAST_LAPSE);
  const suspect = await store.startSuspect();
  const id = await store.add("new");
  assertEquals((await store.queue.find(id))?.waitsFor, { reason: "isolation" });
  await suspect.settle("acknowledge");
  assertEquals((await store.queue.find(id))?.waitsFor, { reason: "worker" });
});
