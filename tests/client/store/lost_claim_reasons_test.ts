/** Why a worker says that it has lost a claim, with the real client and state machine on virtual time. */
import { assertEquals, assertInstanceOf } from "@std/assert";
import { ClaimLostError, type Client, type Job, pause } from "../../../src/client/mod.ts";
import { VirtualHost, type VirtualStore, virtualTest } from "../../support/client/virtual_store.ts";

const GONE = { reason: "jobGone", fault: "caller", hasAdvice: false };
const LAPSED = { reason: "mayHaveLapsed", fault: "cluster", hasAdvice: true };

function summarize(error: unknown) {
  assertInstanceOf(error, ClaimLostError);
  return { reason: error.reason, fault: error.fault, hasAdvice: error.message.includes("raise claimTtlMs") };
}

/** Starts a job whose handler runs for `durationMs`, and lets it run for three of its claim's TTLs. */
async function startJob(client: Client, store: VirtualStore, durationMs = 500_000) {
  const worker = new VirtualHost(store);
  const errors: unknown[] = [];
  const started = Promise.withResolvers<Job>();
  await client.queue().enqueue("job");
  void worker.client.queue().listen((_, job) => (started.resolve(job), pause(worker, durationMs)), {
    concurrency: 1,
    onError: (error) => errors.push(error),
  });
  const job = await started.promise;
  await store.pass(30_500);
  return { worker, job, errors };
}

for (const [what, durationMs] of [["renewal", undefined], ["acknowledgement", 31_000]] as const) {
  virtualTest(`a cancelled job whose ${what} is rejected is gone`, async (client, _, store) => {
    const { worker, job, errors } = await startJob(client, store, durationMs);
    await client.queue().cancel(job.id);
    await store.pass(3_500);
    assertEquals([errors.map(summarize), job.signal.reason], [[GONE], errors[0]]);
    await worker.client.close();
  });
}

virtualTest("the writes for a cancelled job say that it is gone", async (client, _, store) => {
  const { worker, job } = await startJob(client, store);
  await client.queue().cancel(job.id);
  // The cluster rejects the first write, and the client the second.
  for (let count = 0; count < 2; count++) {
    assertEquals(summarize(await worker.client.put("key", "", { fence: job }).catch((error) => error)), GONE);
  }
  await worker.client.close();
});

virtualTest("a claim that was not renewed in time may have lapsed", async (client, _, store) => {
  const { worker, errors } = await startJob(client, store);
  void client.queue().listen(() => {});
  worker.requestDelayMs = 12_000;
  await store.pass(12_000);
  worker.requestDelayMs = 1;
  await store.pass(12_000);
  assertEquals(errors.map(summarize), [LAPSED]);
  await Promise.all([worker.client.close(), client.close()]);
});

for (const stepMs of [10_000, -20_000]) {
  virtualTest(
    `a claim may have lapsed if the wall clock has moved by ${stepMs} ms`,
    async (client, _, store) => {
      const { worker, job, errors } = await startJob(client, store);
      await client.queue().cancel(job.id);
      worker.wallClockStepMs = stepMs;
      await store.pass(3_500);
      assertEquals(errors.map(summarize), [LAPSED]);
      await worker.client.close();
    },
  );
}
