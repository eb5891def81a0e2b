/**
 * What the last release lacks. Add each feature of the working tree's feature level here.
 *
 * @module
 */
import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { type Client, ClientError } from "../../../src/client/public.ts";
import type { RpcClient } from "../../../src/client/mod.ts";
import { encodeStoreCommand } from "../../support/kv/store_commands.ts";
import { eventually } from "../../support/waiting.ts";
import { TIMEOUT_MS } from "./workload.ts";

const QUEUE = "controlled";

/** Each needs every node to be upgraded. */
const COMMANDS: Readonly<Record<string, (client: Client, rpc: RpcClient) => Promise<unknown>>> = {
  "revoking a token": (_, rpc) =>
    rpc.submit(encodeStoreCommand("revokeCredentials", { credentials: ["gone"] })),
  "a group": (client) => client.queue(QUEUE).enqueue("job", { group: "a" }),
  "a priority": (client) => client.queue(QUEUE).enqueue("job", { priority: 1 }),
  "deduplication": (client) =>
    client.queue(QUEUE).enqueue("job", { deduplication: { id: "a", until: "finished" } }),
  "pausing": (client) => client.queue(QUEUE).pause(),
  "a limit": (client) => client.queue(QUEUE).configure({ concurrency: 1 }),
  "purging a group": (client) => client.queue(QUEUE).purge({ group: "a" }),
};

export async function assertRefused(client: Client, rpc: RpcClient): Promise<void> {
  for (const [name, use] of Object.entries(COMMANDS)) {
    const { reason } = await assertRejects(() => use(client, rpc), ClientError, "upgrade", name);
    if (name !== "revoking a token") assertEquals(reason, "levelTooLow", name);
  }
}

/** @param client of a cluster whose nodes all run the last release */
export async function assertQueriesRefused(client: Client): Promise<void> {
  const queries = [
    ...[11, 10_000].map((count) => () => client.getMany(Array(count).fill("some key"))),
    () => client.queue(QUEUE).settings(),
    () => client.queue(QUEUE).groups(),
  ];
  for (const query of queries) await assertRejects(query, ClientError, "upgrade the nodes", `${query}`);
}

export async function assertAvailable(client: Client, rpc: RpcClient): Promise<void> {
  for (const use of Object.values(COMMANDS)) await use(client, rpc);
  await client.getMany(Array(10_000).fill("some key"));
}

/**
 * Checks that the last release's worker obeys groups through retries, and that its CLI shows their jobs.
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
    await client.queue("grouped").enqueue(job, { group: job[0], backoffScheduleMs: [50] });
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
