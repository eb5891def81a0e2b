/**
 * Suspects and delayed grouped jobs, which are stored below the working tree's feature level, and run above it.
 *
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { SUSPECT_LAPSES } from "../../../packraft/mod.ts";
import type { Client, EnqueueOptions, Job } from "../../../src/client/public.ts";
import { drain, JsonWorker, lapseAll } from "./workers.ts";

const DAY_MS = 86_400_000;
/** Each queue's suspects. Their groups also get ordinary jobs, before and after the upgrade. */
const SUSPECTS: Readonly<Record<string, { groupConcurrency: number; jobs: readonly EnqueueOptions[] }>> = {
  "suspects": {
    groupConcurrency: 1,
    jobs: [{}, { priority: 5 }, { group: "a" }, { group: "b", priority: -5 }],
  },
  "concurrent-suspects": { groupConcurrency: 3, jobs: [{ group: "a" }, { group: "a" }, { group: "b" }] },
};
/** The delays of the jobs that fall due while the level rises. */
const SHORT_DELAYS_MS = Array.from({ length: 20 }, (_, position) => 1 + 250 * position);

export async function storeHeldJobs(client: Client, httpUrl: string): Promise<void> {
  await Promise.all(
    Object.entries(SUSPECTS).map(async ([name, { groupConcurrency, jobs }]) => {
      const queue = client.queue<string>(name);
      await queue.configure({ groupConcurrency });
      for (const options of jobs) await queue.enqueue("suspect", options);
      for (let lapse = 0; lapse < SUSPECT_LAPSES; lapse++) {
        await lapseAll(queue, new JsonWorker(httpUrl, name));
      }
      for (const options of jobs) await queue.enqueue("before", options);
    }),
  );
  // A job that is put off holds its group back. One with `delayMs` has yet to join its group.
  const queue = client.queue<string>("delayed");
  const worker = new JsonWorker(httpUrl, queue.name);
  await queue.enqueue("put off", { group: "a" });
  await worker.settle("postpone", await worker.claim(), { delay_ms: DAY_MS });
  await queue.enqueue("delayed", { group: "b", delayMs: DAY_MS });
  for (const group of ["a", "b"]) await queue.enqueue("before", { group });
}

export async function verifyHeldJobs(client: Client): Promise<void> {
  for (const [name, { groupConcurrency, jobs }] of Object.entries(SUSPECTS)) {
    const queue = client.queue<string>(name);
    for (const options of jobs) await queue.enqueue("after", options);
    const starts = await drain(queue, (running) => checkOverlap(running, groupConcurrency));
    for (const [group, members] of Object.entries(Object.groupBy(jobs, ({ group = "none" }) => group))) {
      const expected = ["suspect", "before", "after"].flatMap((message) => members!.map(() => message));
      const isOrdered = group !== "none" && groupConcurrency === 1;
      if (isOrdered) assertEquals(starts[group], expected, `${name}, ${group}`);
      else assertEquals(starts[group]?.toSorted(), expected.toSorted(), `${name}, ${group}`);
    }
  }
  const queue = client.queue<string>("delayed");
  for (const group of ["a", "b"]) await queue.enqueue("after", { group });
  for await (const { id } of queue.list("delayed")) assert(await queue.retry(id));
  assertEquals(await drain(queue), { a: ["put off", "before", "after"], b: ["before", "after", "delayed"] });
}

function checkOverlap(running: readonly Job<string>[], groupConcurrency: number): void {
  assert(running.filter(({ message }) => message === "suspect").length <= 1, "two suspects ran together");
  const { group } = running.at(-1)!;
  const count = running.filter((job) => job.group === group).length;
  assert(group === undefined || count <= groupConcurrency, `${count} jobs of group ${group} ran together`);
}

/** Enqueues a group's jobs that fall due over the next seconds, the last one first. */
export async function storeJobsDueSoon(client: Client): Promise<void> {
  const transaction = client.atomic();
  for (const delayMs of SHORT_DELAYS_MS.toReversed()) {
    transaction.enqueue("due-soon", `${delayMs}`, { group: "a", delayMs });
  }
  await transaction.commit();
}

export async function verifyJobsDueSoon(client: Client): Promise<void> {
  assertEquals(await drain(client.queue<string>("due-soon")), { a: SHORT_DELAYS_MS.map(String) });
}
