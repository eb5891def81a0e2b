/**
 * A pending and a failed outcome that the last release has written, a job of that release that waits for both,
 * and a failed one that has waited. They all end at the working tree's level.
 *
 * @module
 */
import { assertEquals, assertObjectMatch, assertStringIncludes } from "@std/assert";
import type { Client } from "../../../src/client/public.ts";
import { drain, JsonWorker } from "./workers.ts";
import { TIMEOUT_MS } from "./workload.ts";

const KEYS = ["open/failed", "open/pending"];
const ttlMs = 86_400_000;

export async function storeOpenOutcomes(oldClient: Client, httpUrl: string): Promise<void> {
  const worker = new JsonWorker(httpUrl, "children");
  for (const key of KEYS) await oldClient.queue("children").enqueue(key, { outcome: { key, ttlMs } });
  await worker.settle("fail", await worker.claim(), { error: "on purpose", retry: false });
  await oldClient.queue("old-parents").enqueue("failed", { after: { keys: [KEYS[0]!], timeoutMs: ttlMs } });
  const parentWorker = new JsonWorker(httpUrl, "old-parents");
  await parentWorker.settle("fail", await parentWorker.claim(), { retry: false });
  await oldClient.queue("old-parents").enqueue("waiting", { after: { keys: KEYS, timeoutMs: ttlMs } });
}

/**
 * Enqueues a job that waits for both, and checks that the last release's CLI shows it.
 *
 * @param runOld runs a command of the last release
 */
export async function storeParent(
  client: Client,
  runOld: (...args: string[]) => Promise<string>,
): Promise<void> {
  const { id } = await client.queue("parents").enqueue("parent", { after: { keys: KEYS, timeoutMs: ttlMs } });
  for (const args of [["list", "parents"], ["get", "parents", id]]) {
    assertStringIncludes(await runOld("queue", ...args), "delayed");
  }
  assertStringIncludes(await runOld("queue", "stats"), "parents");
}

/** Ends both jobs with a client of either release, and checks that this releases a job from `storeParent`. */
export async function endOpenOutcomes(client: Client, { hasParent }: { hasParent: boolean }): Promise<void> {
  const [children, parents] = [client.queue<string>("children"), client.queue<string>("parents")];
  assertObjectMatch(await client.waitForOutcome(KEYS[0]!), { state: "failed", error: "on purpose" });
  assertEquals([await children.retryAll(), (await parents.stats()).delayed], [1, Number(hasParent)]);
  // A job from below the level does not wait again.
  const oldParents = client.queue<string>("old-parents");
  await oldParents.retryAll();
  assertObjectMatch(await oldParents.stats(), { ready: 1, delayed: 1 });
  const waits = Promise.all(KEYS.map((key) => client.waitForOutcome(key, { timeoutMs: TIMEOUT_MS })));
  await drain(children);
  assertEquals((await waits).map(({ state }) => state), ["completed", "completed"]);
  assertEquals(await drain(parents), hasParent ? { none: ["parent"] } : {});
  assertEquals(await drain(oldParents), { none: ["failed", "waiting"] });
}
