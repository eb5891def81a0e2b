/**
 * The last release's worker and CLI, on a cluster at the working tree's feature level.
 *
 * @module
 */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import type { Client } from "../../../src/client/public.ts";
import { eventually } from "../../support/waiting.ts";
import { TIMEOUT_MS } from "./workload.ts";

const DAY_MS = 86_400_000;

/**
 * Checks that the last release's worker obeys groups through retries, with or without a tenant, and that
 * its CLI shows their jobs.
 *
 * @param runOld runs a command of the last release
 */
export async function assertOldClientsObeyGroups(
  client: Client,
  oldClient: Client,
  runOld: (...args: string[]) => Promise<string>,
): Promise<void> {
  const jobs = ["a", "b"].flatMap((group) => [1, 2, 3].map((n) => `${group}${n}`));
  for (const job of jobs) {
    const tenant = job.startsWith("b") ? "b" : undefined;
    await client.queue("grouped").enqueue(job, { tenant, group: "same", backoffScheduleMs: [50] });
  }
  assertStringIncludes(await runOld("queue", "list", "grouped"), "b3");
  assertStringIncludes(await runOld("queue", "stats", "grouped"), "6");

  const starts: string[] = [];
  const stop = new AbortController();
  const worker = oldClient.queue<string>("grouped").listen((job) => {
    starts.push(job);
    assert(starts.indexOf(job) < starts.length - 1, "each first attempt fails");
  }, { concurrency: 10, signal: stop.signal, onError: () => {} });
  await eventually("two starts of each job", TIMEOUT_MS, () => starts.length >= 2 * jobs.length);
  stop.abort();
  await worker;
  const byGroup = starts.toSorted((a, b) => a[0]!.localeCompare(b[0]!));
  assertEquals(byGroup, jobs.flatMap((job) => [job, job]));
}

/**
 * Checks that the last release's worker obeys tenants' pauses and limits, and that its CLI can look up,
 * retry, cancel and purge their jobs.
 *
 * @param runOld runs a command of the last release
 */
export async function assertOldClientsObeyTenants(
  client: Client,
  oldClient: Client,
  runOld: (...args: string[]) => Promise<string>,
): Promise<void> {
  const queue = client.queue<string>("tenants");
  const enqueue = (job: string, delayMs = 0) => queue.enqueue(job, { tenant: job[0], delayMs });
  const runQueue = (command: string, ...args: string[]) => runOld("queue", command, queue.name, ...args);
  await queue.configure({ tenantConcurrency: 1 });
  await queue.tenant("c").pause();
  for (const job of ["a1", "a2", "b1", "b2", "c1"]) await enqueue(job);
  const [cancelled, retried] = [await enqueue("a3"), await enqueue("c2", DAY_MS)];
  assertStringIncludes(await runQueue("get", cancelled.id), "a3");
  await runQueue("cancel", cancelled.id, "--yes");
  await runQueue("retry", retried.id);
  await runQueue("configure", "--concurrency", "10");

  const starts: string[] = [];
  let finish = Promise.withResolvers<void>();
  const stop = new AbortController();
  const worker = oldClient.queue<string>(queue.name).listen((job) => {
    starts.push(job);
    return finish.promise;
  }, { concurrency: 10, claimTtlMs: TIMEOUT_MS, signal: stop.signal });
  const expectRunning = async (...jobs: string[]) => {
    await eventually(`${jobs} to start`, TIMEOUT_MS, () => starts.length >= jobs.length);
    assertEquals([starts.splice(0).sort(), (await queue.stats()).claimed], [jobs, jobs.length]);
    const running = finish;
    finish = Promise.withResolvers();
    running.resolve();
  };
  try {
    await expectRunning("a1", "b1");
    await expectRunning("a2", "b2");
    await eventually("the jobs to end", TIMEOUT_MS, async () => (await queue.stats()).claimed === 0);
    await queue.tenant("c").resume();
    await expectRunning("c1");
    await expectRunning("c2");
  } finally {
    finish.resolve();
    stop.abort();
    await worker;
  }
  for (const job of ["a4", "b4"]) await enqueue(job);
  await runQueue("purge", "--yes");
  assertEquals(await queue.tenants(), []);
}
