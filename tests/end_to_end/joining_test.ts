/**
 * `--join` waits for whatever will come right by itself or by an operator: services are started in any order.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import { TestCluster } from "../chaos/cluster.ts";
import { testOnProcesses } from "../chaos/registration.ts";
import { eventually } from "../chaos/waiting.ts";
import { assertAllAgree } from "./agreement.ts";
import type { LogFilter } from "../node/recorded_log.ts";

const LIMIT_MS = 30_000;

/** A cluster of which no node runs yet; what the nodes said last is printed if the test fails. */
async function withNodesToStart(use: (cluster: TestCluster) => Promise<void>): Promise<void> {
  await using cluster = new TestCluster();
  try {
    await use(cluster);
  } catch (error) {
    console.error(cluster.lastLines());
    throw error;
  }
}

function seedOf(cluster: TestCluster, host = "127.0.0.1"): string {
  return `${host}:${cluster.node(1).address.clientPort}`;
}

testOnProcesses(
  "a node that is to join waits while its seed is down, then until it is registered",
  async () => {
    await withNodesToStart(async (cluster) => {
      const fourth = cluster.nodeAt(cluster.freshAddress(4), ["--join", seedOf(cluster)]);
      const hasSaid = (filter: LogFilter) =>
        eventually(`node 4 to log ${filter.event}`, LIMIT_MS, () => fourth.countLogged(filter) === 1);
      const started = fourth.start();
      await hasSaid({ event: "join_retry", text: /refused/ });
      await Promise.all([1, 2, 3].map((id) => cluster.node(id).start()));
      await hasSaid({ event: "awaiting_registration", text: /1, 2, 3/ });
      using operator = cluster.client();
      await operator.register(4, fourth.address);
      await started;
      await cluster.waitUntilFollows(4);
      await assertAllAgree(cluster, []);
    });
  },
);

testOnProcesses("a node that is to join waits for the name of its seed", async () => {
  await withNodesToStart(async (cluster) => {
    const fourth = cluster.nodeAt(cluster.freshAddress(4), ["--join", seedOf(cluster, "later.invalid")]);
    const started = fourth.start().catch(() => "it was ended");
    await eventually(
      "node 4 to say that it waits",
      LIMIT_MS,
      () => fourth.countLogged({ event: "join_retry" }) === 1,
    );
    assertEquals(fourth.isRunning, true);
    assertEquals(await fourth.terminate(), 0);
    await started;
  });
});

testOnProcesses(
  "a new cluster whose later nodes are told to join the first begins all the same",
  async () => {
    await withNodesToStart(async (cluster) => {
      for (const id of [2, 3]) cluster.nodeAt(cluster.node(id).address, ["--join", seedOf(cluster)]);
      await cluster.startAll();
      await cluster.waitForLeader();
      // All of them stop, and are started in the same way: nobody leads until they have begun.
      await cluster.terminateAll();
      await cluster.startAll();
      await cluster.waitForLeader();
      await assertAllAgree(cluster, []);
    });
  },
);
