/**
 * A rolling restart under write load.
 *
 * @module
 */
import { assertEquals, assertLess } from "@std/assert";
import { SteadyWriters } from "../../support/processes/steady_writers.ts";
import { type NodeCluster, withCluster } from "../../support/processes/cluster.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { sleep } from "../../support/waiting.ts";
import { assertAllAgree } from "../../support/processes/agreement.ts";

const WRITERS = 4;
const MAX_LATENCY_MS = 1_000;
const BEFORE_AND_AFTER_MS = 500;
const PROBE_EVERY_MS = 10;
/** Upper bound for an fsync plus timer delay on an idle host. */
const STALL_THRESHOLD_MS = 50;

testOnProcesses(
  `a rolling restart of all nodes fails no write, and none takes more than ${MAX_LATENCY_MS} ms`,
  async () => {
    await withCluster({}, async (cluster) => {
      const firstLeader = await cluster.waitForLeader();
      await using stalls = new HostStalls(`${cluster.directory}/probe`);
      await using writers = new SteadyWriters(cluster, WRITERS);
      await sleep(BEFORE_AND_AFTER_MS);
      assertEquals(await restartAll(cluster), [0, 0, 0]);
      await sleep(BEFORE_AND_AFTER_MS);
      await writers.stop();
      const slowestMs = writers.slowestMs();
      console.log(
        `${writers.acknowledged.length} writes, the slowest ${Math.round(slowestMs)} ms; ` +
          `initial leader: node ${firstLeader}; host stalled for ${Math.round(stalls.totalMs)} ms`,
      );
      assertEquals(writers.failures, []);
      assertLess(slowestMs, MAX_LATENCY_MS + stalls.totalMs);
      await assertAllAgree(cluster, writers.acknowledged);
    });
  },
);

/**
 * Measures host-wide disk and CPU stalls, which delay all nodes and are added to the latency limit. The total
 * is 0 on an idle host.
 */
class HostStalls implements AsyncDisposable {
  totalMs = 0;
  readonly #done: Promise<void>;
  #isStopped = false;

  constructor(path: string) {
    this.#done = this.#watch(path);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#done;
  }

  async #watch(path: string): Promise<void> {
    using file = await Deno.open(path, { write: true, create: true, append: true });
    const bytes = new Uint8Array(256);
    while (!this.#isStopped) {
      const startMs = performance.now();
      await file.write(bytes);
      await file.syncData();
      await sleep(PROBE_EVERY_MS);
      const tookMs = performance.now() - startMs - PROBE_EVERY_MS;
      if (tookMs > STALL_THRESHOLD_MS) this.totalMs += tookMs;
    }
  }
}

/** Restarts the nodes one at a time. Resolves to their exit codes. */
async function restartAll(cluster: NodeCluster): Promise<number[]> {
  const codes: number[] = [];
  for (const node of cluster.nodes) {
    codes.push(await node.terminate());
    await node.start();
    await cluster.waitUntilFollows(node.id);
  }
  return codes;
}
