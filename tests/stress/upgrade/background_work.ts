/**
 * Work that the store spreads over many entries, and that starts below the working tree's feature level and
 * ends above it: purges, and a change of settings.
 *
 * @module
 */
import { assertEquals, assertRejects } from "@std/assert";
import { MAX_MUTATIONS } from "../../../packraft/mod.ts";
import type { Client, EnqueueOptions, Queue } from "../../../src/client/public.ts";
import { eventually } from "../../support/waiting.ts";
import { drain, JsonWorker } from "./workers.ts";
import { TIMEOUT_MS } from "./workload.ts";

const OTHER_JOBS = ["other/1", "other/2"];
/** More than a queue without jobs uses, and less than one step of a purge frees. */
const EMPTY_QUEUE_BYTES = 10_000;

export interface BackgroundWork {
  /** Resolves once the work has taken effect. */
  start(): Promise<void>;
  /** Whether the store still has some of it to do. */
  isInProgress(): Promise<boolean>;
  /** Waits for its end, and checks the outcome. */
  finish(): Promise<void>;
}

export interface WorkOptions {
  /** The client that starts the work, of either build. */
  readonly client: Client;
  /** Distinguishes the queues of the two builds. */
  readonly version: string;
  readonly httpUrl: string;
  /** How many jobs the store has to visit. */
  readonly backlog: number;
}

/** Fills a queue whose group "purged" is blocked, for a purge of `scope` that must delete just its own jobs. */
export async function preparePurge(
  scope: "group" | "tenant" | "queue",
  { client, version, httpUrl, backlog }: WorkOptions,
): Promise<BackgroundWork> {
  const queue = client.queue<string>(`purge-${scope}-${version}`);
  const worker = new JsonWorker(httpUrl, queue.name);
  const owner = { tenant: "a", group: "purged" };
  await queue.enqueue("purged/failed", owner);
  await worker.settle("fail", await worker.claim(), { error: "on purpose", retry: false });
  await queue.enqueue("purged/delayed", { ...owner, delayMs: 86_400_000 });
  await fill(client, queue, backlog, () => owner);
  for (const job of OTHER_JOBS) {
    await queue.enqueue(job, { tenant: scope === "group" ? "a" : "b", group: "other" });
  }
  // A second purge in the queue takes turns with the first. Its client gives up, so the store must finish it.
  if (scope === "tenant") await fill(client, queue, backlog, () => ({ tenant: "abandoned" }));

  let purge: Promise<number>;
  let hasEnded = false;
  return {
    async start() {
      const started = Promise.withResolvers<void>();
      const options = { timeoutMs: 10 * TIMEOUT_MS, onProgress: () => started.resolve() };
      const jobs = scope === "queue" ? queue : queue.tenant(owner.tenant);
      purge = jobs.purge({ ...options, ...scope === "group" && { group: owner.group } });
      purge.then(() => hasEnded = true, started.reject);
      await Promise.all([started.promise, scope === "tenant" && abandonPurge(queue)]);
    },
    isInProgress: () => Promise.resolve(!hasEnded),
    async finish() {
      const spared = scope === "queue" ? [] : OTHER_JOBS;
      assertEquals(await purge, backlog + 2 + OTHER_JOBS.length - spared.length, queue.name);
      await queue.enqueue("purged/later", owner);
      assertEquals(await drain(queue), {
        ...spared.length > 0 && { other: spared },
        purged: ["purged/later"],
      });
      const isFreed = async () => (await queue.stats()).usedBytes < EMPTY_QUEUE_BYTES;
      await eventually(`the space of ${queue.name} to be freed`, TIMEOUT_MS, isFreed);
    },
  };
}

async function abandonPurge(queue: Queue<string>): Promise<void> {
  const stop = new AbortController();
  const purge = queue.tenant("abandoned").purge({ signal: stop.signal, onProgress: () => stop.abort() });
  await assertRejects(() => purge, Error, "abort");
}

/**
 * Fills a queue with groups of two jobs, for a higher `groupConcurrency` and new limits that must reach every
 * group and tenant. They change again above the level, during the pass that the old rules started.
 */
export async function prepareNewSettings({ client, version, backlog }: WorkOptions): Promise<BackgroundWork> {
  const queue = client.queue<string>(`settings-${version}`);
  const [groupCount, tenantCount] = [backlog, 50];
  await fill(
    client,
    queue,
    2 * groupCount,
    (n) => ({ tenant: `${n % tenantCount}`, group: `${n % groupCount}` }),
  );
  assertEquals((await queue.stats()).waiting, groupCount);
  return {
    start: () => queue.configure({ groupConcurrency: 2 }),
    isInProgress: async () => (await queue.stats()).waiting > 0,
    async finish() {
      await queue.configure({ groupConcurrency: 3, tenantMaxJobs: 1 });
      await eventually("the settings to reach every group and tenant", TIMEOUT_MS, async () => {
        const { waiting, fullTenants } = await queue.stats();
        return waiting === 0 && fullTenants === tenantCount;
      });
      assertEquals(await queue.purge(), 2 * groupCount);
    },
  };
}

async function fill(
  client: Client,
  queue: Queue<string>,
  count: number,
  getOptions: (n: number) => EnqueueOptions,
): Promise<void> {
  for (let n = 0; n < count;) {
    const transaction = client.atomic();
    for (const end = Math.min(count, n + MAX_MUTATIONS); n < end; n++) {
      transaction.enqueue(queue, `${n}`, getOptions(n));
    }
    await transaction.commit();
  }
}
