/** The phases of a delivery. The worker's other tests cover the transitions that are allowed. */
import { assertEquals, assertThrows } from "@std/assert";
import type { Job } from "../../../src/client/mod.ts";
import { ClaimedJob } from "../../../src/client/store/worker/claimed_job.ts";
import { virtualTest } from "../../support/client/virtual_store.ts";

virtualTest("a delivery that has ended cannot start again", async (client, _, store) => {
  const jobs: Job[] = [];
  await client.queue().enqueue("job");
  void client.queue().listen((_, job) => void jobs.push(job));
  await store.pass(1_000);
  const delivery = ClaimedJob.open(jobs[0] as ClaimedJob<unknown>);
  assertThrows(() => delivery.start(jobs[0]!), Error, "a delivery cannot go from ended to running");
  assertEquals(delivery.phase, "ended");
  await client.close();
});
