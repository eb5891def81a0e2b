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
