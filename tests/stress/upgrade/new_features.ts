/**
 * What the last release lacks. Add each feature of the working tree's feature level here.
 *
 * @module
 */
import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { type Client, ClientError } from "../../../src/client/public.ts";
import { eventually } from "../../support/waiting.ts";
import { TIMEOUT_MS } from "./workload.ts";

const QUEUE = "controlled";
const DAY_MS = 86_400_000;

type Features = Readonly<Record<string, (client: Client) => Promise<unknown>>>;

/** Each needs every node to be upgraded. */
const COMMANDS: Features = {
  "a tenant's job": (client) => client.queue(QUEUE).enqueue("job", { tenant: "a" }),
  "a limit for each tenant": (client) => client.queue(QUEUE).configure({ tenantConcurrency: 1 }),
  "a limit for one tenant": (client) => client.queue(QUEUE).tenant("a").configure({ concurrency: 2 }),
  "pausing a tenant": (client) => client.queue(QUEUE).tenant("a").pause(),
  "purging a tenant": (client) => client.queue(QUEUE).tenant("a").purge(),
  "a timed pause": (client) => client.queue(QUEUE).pause({ forMs: 100 }),
  "updating a job": (client) => client.queue(QUEUE).update("00000000000000010000", "job"),
  "a conditional update": (client) =>
    client.queue(QUEUE).update("00000000000000010000", "job", { ifChecksum: "00000000" }),
  "replacing a duplicate": (client) =>
    client.queue(QUEUE).enqueue("job", { deduplication: { id: "a", until: "started", replace: true } }),
};
/** Each needs the node that serves it to be upgraded. */
const QUERIES: Features = {
  "listing tenants": (client) => client.queue(QUEUE).tenants(),
  "a tenant's counts": (client) => client.queue(QUEUE).tenant("a").stats(),
  "a tenant's groups": (client) => client.queue(QUEUE).tenant("a").groups(),
  "a tenant's jobs": (client) => Array.fromAsync(client.queue(QUEUE).tenant("a").list("ready")),
};

export async function assertRefused(client: Client): Promise<void> {
  for (const [name, use] of Object.entries(COMMANDS)) {
    const { reason } = await assertRejects(() => use(client), ClientError, "upgrade", name);
    assertEquals(reason, "levelTooLow", name);
  }
}

/** @param client of a cluster whose nodes all run the last release */
export async function assertQueriesRefused(client: Client): Promise<void> {
  for (const [name, use] of Object.entries(QUERIES)) {
    await assertRejects(() => use(client), ClientError, "upgrade the nodes", name);
  }
}

export async function assertAvailable(client: Client): Promise<void> {
  for (const use of Object.values({ ...COMMANDS, ...QUERIES })) await use(client);
}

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
  // The last release writes only the settings that it knows.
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
