/**
 * `--join` retries on transient errors and waits for registration, so nodes can start in any order.
 *
 * @module
 */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { NodeCluster } from "../../support/processes/cluster.ts";
import { runDrafty } from "../../support/processes/supervised_node.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { eventually } from "../../support/waiting.ts";
import { assertAllAgree } from "../../support/processes/agreement.ts";
import type { LogFilter } from "../../support/recorded_log.ts";

const TIMEOUT_MS = 30_000;

/** Like `withCluster`, but does not start the nodes. */
async function withUnstartedCluster(use: (cluster: NodeCluster) => Promise<void>): Promise<void> {
  await using cluster = new NodeCluster();
  try {
    await use(cluster);
  } catch (error) {
    console.error(cluster.lastLines());
    throw error;
  }
}

function seedAddress(cluster: NodeCluster, host = "127.0.0.1"): string {
  return `${host}:${cluster.node(1).address.clientPort}`;
}

testOnProcesses(
  "a joining node waits for its seed to start, then for its registration",
  async () => {
    await withUnstartedCluster(async (cluster) => {
      const fourth = cluster.addNode(cluster.freshAddress(4), ["--join", seedAddress(cluster)]);
      const waitForLog = (filter: LogFilter) =>
        eventually(`node 4 to log ${filter.event}`, TIMEOUT_MS, () => fourth.countLogged(filter) === 1);
      // An earlier start, such as one that refused to bootstrap, has left files without a membership.
      const config = cluster.writeConfig("alone.toml", [fourth.address]);
      const pin = `cluster.expected_uid=${"ab".repeat(16)}`;
      const refused = await runDrafty([
        "--node",
        "4",
        "--config",
        config,
        "--data",
        cluster.dataDirectory,
        "--set",
        pin,
      ]);
      assertEquals(refused.code, 7, refused.output);
      const started = fourth.start();
      await waitForLog({ event: "join_retry", text: /refused/ });
      await Promise.all([1, 2, 3].map((id) => cluster.node(id).start()));
      await waitForLog({ event: "awaiting_registration", text: /1, 2, 3/ });
      using operator = cluster.client();
      await operator.register(4, fourth.address);
      await started;
      await cluster.waitUntilFollows(4);
      await assertAllAgree(cluster, []);
    });
  },
);

testOnProcesses(
  "a node that is only in the configuration file gives the command that adds it, as does explain",
  async () => {
    await withUnstartedCluster(async (cluster) => {
      await cluster.startAll();
      await cluster.waitForEqualApplied();
      const address = cluster.freshAddress(4);
      const fourth = cluster.addNode(address, []);
      const config = cluster.writeConfig("node-4.toml", [...cluster.config.nodes, address]);
      const command = `member add 4 ${address.host}:${address.peerPort}:${address.clientPort}`;
      const started = fourth.start();
      const advice = { event: "not_registered", text: new RegExp(`drafty ${command}$`) };
      await eventually("node 4 to log the command", TIMEOUT_MS, () => fourth.countLogged(advice) === 1);
      assertStringIncludes(
        (await runDrafty(["explain", "--json", "--config", config])).output,
        `drafty ${command}.`,
      );
      assertEquals((await runDrafty([...command.split(" "), "--config", config])).code, 0);
      await started;
      await cluster.waitUntilFollows(4);
    });
  },
);

testOnProcesses("a joining node retries while its seed's host name does not resolve", async () => {
  await withUnstartedCluster(async (cluster) => {
    const fourth = cluster.addNode(cluster.freshAddress(4), [
      "--join",
      seedAddress(cluster, "later.invalid"),
    ]);
    const started = fourth.start().catch(() => "terminated");
    await eventually(
      "node 4 to log a retry",
      TIMEOUT_MS,
      () => fourth.countLogged({ event: "join_retry" }) === 1,
    );
    assertEquals(fourth.isRunning, true);
    assertEquals(await fourth.terminate(), 0);
    await started;
  });
});

testOnProcesses(
  "a cluster bootstraps even if nodes 2 and 3 are started with --join",
  async () => {
    await withUnstartedCluster(async (cluster) => {
      for (const id of [2, 3]) cluster.addNode(cluster.node(id).address, ["--join", seedAddress(cluster)]);
      await cluster.startAll();
      await cluster.waitForLeader();
      // Restart with the same flags. --join must not wait for a leader, whose election needs these nodes.
      await cluster.terminateAll();
      await cluster.startAll();
      await cluster.waitForLeader();
      await assertAllAgree(cluster, []);
    });
  },
);
