/**
 * Tenants that reach their limits below the working tree's feature level. Above it, each limit must still hold,
 * and must still let go.
 *
 * @module
 */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { type Client, QuotaExceededError } from "../../../src/client/public.ts";
import { drain, JsonWorker } from "./workers.ts";

const DAY_MS = 86_400_000;

/**
 * @param oldClient brings the tenants to their limits
 * @returns the check to make above the level
 */
export async function bringTenantsToLimits(
  oldClient: Client,
  httpUrl: string,
): Promise<(client: Client) => Promise<void>> {
  const queue = oldClient.queue<string>("limited");
  const worker = new JsonWorker(httpUrl, queue.name);
  const enqueue = async (tenant: string, count: number) => {
    for (let n = 0; n < count; n++) await queue.enqueue("job", { tenant });
  };
  const assertClaimed = async (tenants: string[]) =>
    assertEquals((await worker.claimAll(tenants.length)).map(({ tenant }) => tenant).sort(), tenants);
  await queue.configure({ tenantRateLimit: { max: 3, windowMs: DAY_MS } });
  await queue.tenant("busy").configure({ concurrency: 1 });
  await queue.tenant("full").configure({ maxJobs: 1 });
  await queue.tenant("paused").pause();
  await Promise.all([
    enqueue("busy", 3),
    enqueue("throttled", 4),
    enqueue("nearly", 2),
    enqueue("paused", 1),
  ]);
  const filler = await queue.enqueue("job", { tenant: "full", delayMs: DAY_MS });
  const claims = Object.groupBy(await worker.claimAll(6), ({ tenant }) => `${tenant}`);
  assertEquals([claims.busy?.length, claims.throttled?.length, claims.nearly?.length], [1, 3, 2]);
  for (const { receipt } of [...claims.throttled!, ...claims.nearly!]) {
    await worker.settle("acknowledge", receipt);
  }

  // This tenant's start leaves its window while the nodes are being upgraded, or soon after.
  const paced = oldClient.queue<string>("paced");
  const pacedWorker = new JsonWorker(httpUrl, paced.name);
  await paced.configure({ tenantRateLimit: { max: 1, windowMs: 5_000 } });
  for (const job of ["first", "second"]) await paced.enqueue(job, { tenant: "a" });
  await pacedWorker.settle("acknowledge", await pacedWorker.claim());

  return async (client) => {
    const jobs = client.queue<string>(queue.name);
    const held = await jobs.tenants({ held: true });
    assertEquals(held.map(({ name }) => name).sort(), ["busy", "full", "paused", "throttled"]);
    await assertClaimed([]);
    const { reason } = await assertRejects(() => jobs.enqueue("job", { tenant: "full" }), QuotaExceededError);
    assertEquals(reason, "tenantFull");

    await worker.settle("acknowledge", claims.busy![0]!.receipt);
    assert(await jobs.cancel(filler.id));
    await jobs.tenant("paused").resume();
    await Promise.all([enqueue("full", 1), enqueue("nearly", 2)]);
    await assertClaimed(["busy", "full", "nearly", "paused"]);
    assertEquals(await drain(client.queue<string>(paced.name)), { none: ["second"] });
  };
}
