/**
 * Workers drain jobs of the largest size while producers keep the queue full. Each claim, renewal and retry copies a
 * job, and every worker reads its claims in one response, so the nodes handle several times what is enqueued.
 *
 * @module
 */
import { assertEquals, assertGreater, assertLess } from "@std/assert";
import { setTimeout as sleep } from "node:timers/promises";
import { MAX_CLAIMS, MAX_QUEUE_PAYLOAD_BYTES } from "../../../packraft/mod.ts";
import { QuotaExceededError, RetryLaterError } from "../../../src/client/mod.ts";
import type { LimitedCluster } from "./limited_cluster.ts";

const CLIENTS = 4;
const PRODUCERS_PER_CLIENT = 8;
const JSON_WORKERS = 8;
/** Serialization adds a few bytes. */
const JOB = "x".repeat(MAX_QUEUE_PAYLOAD_BYTES - 16);
/** Long enough for a renewal, and for the producers to get ahead. */
const SLOW_JOB_MS = 5_000;
const MAX_RUN_MS = 15 * 60_000;

export async function applyLargeJobs(cluster: LimitedCluster, jobCount: number): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const openQueue = async () => cleanup.use(await cluster.connect()).queue<string>("large");
  const url = `${cluster.url(await cluster.processes.waitForLeader())}/v1/queues/large`;
  const counts = { accepted: 0, rejected: 0, deliveries: 0, damaged: 0 };
  const startMs = performance.now();
  const checkProgress = () => {
    assertEquals(cluster.processes.unexpectedExits, []);
    assertLess(performance.now() - startMs, MAX_RUN_MS, `too little progress: ${JSON.stringify(counts)}`);
  };
  const repeat = (concurrency: number, step: () => Promise<unknown>) =>
    Array.from({ length: concurrency }, async () => {
      while (counts.accepted < jobCount) {
        checkProgress();
        await step();
      }
    });
  /** A job is held back until the queue has been full again, so that fast workers cannot keep it empty. */
  const work = async (job: string) => {
    if (job !== JOB) counts.damaged++;
    const { rejected } = counts;
    while (counts.rejected === rejected && counts.accepted < jobCount) await sleep(20);
  };
  const handle = async (job: string) => {
    const number = ++counts.deliveries;
    await work(job);
    if (number % 20 === 0) await sleep(SLOW_JOB_MS);
    if (number % 20 === 1) throw new RetryLaterError({ delayMs: 100 });
    if (number % 20 === 2) throw new Error("expected");
  };
  const post = async (action: string, body: object) =>
    (await fetch(`${url}/${action}`, { method: "POST", body: JSON.stringify(body) })).json();

  const stop = new AbortController();
  const listeners = [];
  const loops = [];
  for (let client = 0; client < CLIENTS; client++) {
    listeners.push(
      (await openQueue()).listen(handle, { concurrency: MAX_CLAIMS, signal: stop.signal, onError() {} }),
    );
    const queue = await openQueue();
    loops.push(...repeat(PRODUCERS_PER_CLIENT, async () => {
      try {
        await queue.enqueue(JOB);
        counts.accepted++;
      } catch (error) {
        if (!(error instanceof QuotaExceededError)) throw error;
        counts.rejected++;
        await sleep(100);
      }
    }));
  }
  loops.push(...repeat(JSON_WORKERS, async () => {
    const { message } = await post("claim", { wait_ms: 1_000 });
    if (!message) return;
    await work(message.json);
    await post("acknowledge", { receipt: message.receipt });
    await (await fetch(`${url}/messages?state=claimed`)).bytes(); // as a dashboard would
  }));
  await Promise.all(loops);
  const queue = await openQueue();
  for (let left = Infinity; left > 0; await sleep(200)) {
    checkProgress();
    const { ready, delayed, claimed } = await queue.stats();
    left = ready + delayed + claimed;
  }
  stop.abort();
  await Promise.all(listeners);
  assertGreater(counts.rejected, 0, "the queue was never full; raise --writes");
  assertEquals([(await queue.stats()).completed, counts.damaged], [counts.accepted, 0]);
  await cluster.report(
    `${counts.accepted} jobs completed, and ${counts.rejected} rejected by the full queue`,
  );
}
