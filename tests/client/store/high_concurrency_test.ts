/** A worker with more claims than one command can renew, with the real client and state machine on virtual time. */
import { assertEquals, assertRejects } from "@std/assert";
import { type Client, pause, RequestError } from "../../../src/client/mod.ts";
import {
  slowVirtualTest,
  VirtualHost,
  type VirtualStore,
  virtualTest,
} from "../../support/client/virtual_store.ts";

const JOB_COUNT = 1_000;

/** Runs 1,000 jobs at once, at a round trip of 200 ms, and checks that each runs and completes once. */
async function runAll(client: Client, store: VirtualStore, endMs: number, result?: string): Promise<void> {
  const batch = client.atomic();
  const outcome = result === undefined ? undefined : { prefix: "done/", ttlMs: 1 };
  for (let number = 0; number < JOB_COUNT; number++) batch.enqueue("default", number, { outcome });
  await batch.commit();
  const worker = new VirtualHost(store);
  worker.requestDelayMs = worker.responseDelayMs = 100;
  const errors: unknown[] = [];
  let startCount = 0;
  void worker.client.queue().listen(async () => {
    startCount++;
    await pause(worker, endMs - worker.now());
    return result;
  }, { concurrency: JOB_COUNT, onError: (error) => errors.push(error) });
  await store.pass(6_000);
  assertEquals(startCount, JOB_COUNT);
  for (let claimed = JOB_COUNT; claimed > 0; await store.pass(200)) {
    const stats = await client.queue().stats();
    assertEquals(stats.ready, 0, "a claim has lapsed");
    claimed = stats.claimed;
  }
  assertEquals([startCount, (await client.queue().stats()).completed, errors], [JOB_COUNT, JOB_COUNT, []]);
  await worker.client.close();
}

// A period of renewals lasts 3.3 s, so these end before, during and after one period's renewals.
for (const endMs of [16_500, 17_300, 18_100, 19_000]) {
  slowVirtualTest(
    `1,000 jobs keep their claims, and then all end at ${endMs} ms`,
    (client, _, store) => runAll(client, store, endMs),
  );
}

slowVirtualTest(
  "1,000 jobs keep their claims while their results take longer than a claim's TTL to send",
  (client, _, store) => runAll(client, store, 7_000, "x".repeat(40_000)),
);

virtualTest("a concurrency above 1,000 is refused", async (client) => {
  await assertRejects(() => client.queue().listen(() => {}, { concurrency: 1_001 }), RequestError, "1000");
});
