/** Jobs' outcomes on real nodes, through a crash in the middle of a purge, a snapshot and a backup. */
import { assert, assertEquals, assertObjectMatch, assertRejects } from "@std/assert";
import { main } from "../../../src/cli/main.ts";
import { type Client, connect, NonRetryableError } from "../../../src/client/mod.ts";
import { SILENT_IO } from "../../support/cli/capture.ts";
import { NodeCluster, withCluster } from "../../support/processes/cluster.ts";
import { testOnProcesses } from "../../support/registration.ts";

const timeoutMs = 60_000;
const ttlMs = 3_600_000;
const BATCH_SIZE = 500;

const range = (length: number) => Array.from({ length }, (_, at) => at);
const open = ({ servers }: NodeCluster) => connect({ servers, timeoutMs });

async function drafty({ directory }: NodeCluster, ...args: string[]): Promise<void> {
  assertEquals(await main([...args, "--config", `${directory}/node-1.toml`], SILENT_IO), 0, args[0]);
}

/** Runs the jobs of a queue until they have these outcomes. A job fails if its message says so. */
async function runJobs(client: Client, queue: string, keys: string[]) {
  const stop = new AbortController();
  const worker = client.queue<string>(queue).listen((message) => {
    if (message === "failed") throw new NonRetryableError("on purpose");
    return { message };
  }, { signal: stop.signal, onError() {} });
  const outcomes = await Promise.all(keys.map((key) => client.waitForOutcome(key, { timeoutMs })));
  stop.abort();
  await worker;
  return outcomes;
}

/** Resolves to false, without a crash, if the purge of that many jobs ends before the snapshot is taken. */
async function crashInPurge(batchCount: number): Promise<boolean> {
  let wasInProgress = false;
  await withCluster({ nodeCount: 1 }, async (cluster) => {
    await using client = await open(cluster);
    const enqueue = (queue: string, name: string) =>
      client.queue(queue).enqueue(name, { outcome: { key: name, ttlMs } });
    const endedKeys = ["completed", "failed"];
    for (const name of endedKeys) await enqueue("ended", name);
    const ended = await runJobs(client, "ended", endedKeys);
    assertEquals(ended.map(({ state }) => state), endedKeys);
    await enqueue("waiting", "pending");
    const purgedKeys = range(batchCount * BATCH_SIZE).map((n) => `purged/${n}`);
    for (const batch of range(batchCount)) {
      const transaction = client.atomic();
      for (const key of purgedKeys.slice(batch * BATCH_SIZE).slice(0, BATCH_SIZE)) {
        transaction.enqueue("purged", "job", { outcome: { key, ttlMs } });
      }
      await transaction.commit();
    }
    const waitForPurge = (client: Client) =>
      Promise.all(purgedKeys.map(async (key) => (await client.waitForOutcome(key, { timeoutMs })).state));
    const waitingThroughCrash = waitForPurge(client);

    // The purge's client gives up after the first step, so the store goes on at its own, slower pace.
    const stop = new AbortController();
    const purge = client.queue("purged").purge({ signal: stop.signal, onProgress: () => stop.abort() });
    await assertRejects(() => purge, Error, "abort");
    const backup = `${cluster.directory}/mid-purge.backup`;
    await drafty(cluster, "backup", backup);
    await drafty(cluster, "snapshot", "--node", "1");
    const entries = await client.list<{ state: string }>({ prefix: "purged/" }).toArray();
    wasInProgress = entries.some((entry) => entry.json().state === "pending");
    if (!wasInProgress) return void await waitingThroughCrash;
    await cluster.killAll();

    await using restored = new NodeCluster({ nodeCount: 1 });
    await drafty(restored, "restore", backup, `${restored.dataDirectory}/1`);
    for (const each of [cluster, restored]) {
      await each.startAll();
      await using client = await open(each);
      assertEquals(await Promise.all(endedKeys.map((key) => client.waitForOutcome(key))), ended);
      assertEquals(new Set(await waitForPurge(client)), new Set(["cancelled"]));
      const [outcome] = await runJobs(client, "waiting", ["pending"]);
      assertObjectMatch(outcome!, { state: "completed", result: { message: "pending" } });
      for (const key of [...endedKeys, "pending", purgedKeys.at(-1)!]) {
        assertEquals(Math.ceil((await client.get(key))!.ttlMs! / ttlMs), 1, `the TTL of ${key}`);
      }
    }
    assertEquals(new Set(await waitingThroughCrash), new Set(["cancelled"]));
  });
  return wasInProgress;
}

testOnProcesses("outcomes survive a snapshot, a backup and a crash in the middle of a purge", async () => {
  assert(
    await crashInPurge(12) || await crashInPurge(48) || await crashInPurge(192),
    "each purge ended too early",
  );
});
