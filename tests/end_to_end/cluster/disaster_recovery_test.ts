/** Recovery from copied data directories and from quorum loss: `drafty resume`, `adopt` and `recover`. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { RpcClient } from "../../../src/client/mod.ts";
import { type NodeCluster, withCluster } from "../../support/processes/cluster.ts";
import { runDrafty } from "../../support/processes/supervised_node.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { eventually } from "../../support/waiting.ts";
import { readAll } from "../../support/client/raw_reads.ts";

const TIMEOUT_MS = 20_000;

async function fill(cluster: NodeCluster, count: number): Promise<void> {
  using client = cluster.client();
  for (let i = 0; i < count; i++) await client.put(`k${i}`, `v${i}`);
}

/** Replaces every file with a copy, as a restore on another host would. */
function copyInPlace(directory: string): void {
  const { success } = new Deno.Command("cp", { args: ["-a", directory, `${directory}-copy`] }).outputSync();
  assert(success);
  Deno.removeSync(directory, { recursive: true });
  Deno.renameSync(`${directory}-copy`, directory);
}

async function resume({ nodes }: NodeCluster): Promise<void> {
  const servers = nodes.map(({ address }) => `${address.host}:${address.clientPort}`).join();
  const { code, output } = await runDrafty(["resume", "--yes", "--server", servers, "--timeout", "1m"]);
  assertEquals(code, 0, output);
  assertMatch(output, /resumed the cluster/);
}

testOnProcesses(
  "a cluster copied to new disks restarts with all its data, and a single node does so unaided",
  async () => {
    for (const nodeCount of [1, 3]) {
      await withCluster({ nodeCount }, async (cluster) => {
        await fill(cluster, 20);
        await cluster.terminateAll();
        copyInPlace(cluster.dataDirectory);
        await cluster.startAll();
        if (nodeCount > 1) await resume(cluster);
        await cluster.waitForEqualApplied();
        using client = cluster.client();
        assertEquals((await readAll(client)).length, 20);
      });
    }
  },
);

testOnProcesses(
  "a cluster can be restored from live backups of its nodes taken at different times",
  async () => {
    await withCluster({}, async (cluster) => {
      using client = cluster.client();
      const saved = `${cluster.directory}/saved`;
      Deno.mkdirSync(saved, { mode: 0o700 });
      for (const { id } of cluster.nodes) {
        await client.put(`before the backup of node ${id}`, "yes");
        await cluster.waitForEqualApplied();
        await new Promise((resolve) => setTimeout(resolve, 1_200)); // let the commit index reach every disk
        const args = ["-a", `${cluster.dataDirectory}/${id}`, saved];
        assert(new Deno.Command("cp", { args }).outputSync().success);
      }
      await cluster.killAll();
      Deno.removeSync(cluster.dataDirectory, { recursive: true });
      Deno.renameSync(saved, cluster.dataDirectory);
      await cluster.startAll();
      await resume(cluster);
      await cluster.waitForEqualApplied();
      assertEquals((await readAll(client)).length, 3);
    });
  },
);

testOnProcesses("a cluster copied without one of its nodes resumes after drafty adopt", async () => {
  await withCluster({}, async (cluster) => {
    await fill(cluster, 20);
    await cluster.terminateAll();
    copyInPlace(cluster.dataDirectory);
    const running = [1, 2].map((id) => cluster.node(id));
    await Promise.all(running.map((node) => node.start()));
    await new Promise((resolve) => setTimeout(resolve, 1_000));
    assertEquals(await cluster.leader(), undefined, "no leader may be elected: node 3 could have newer data");
    await Promise.all(running.map((node) => node.kill()));
    for (const id of [1, 2]) {
      const { code, output } = await runDrafty(["adopt", `${cluster.dataDirectory}/${id}`, "--yes"]);
      assertEquals(code, 0, output);
      assertMatch(output, new RegExp(`adopted.*node ${id}`));
    }
    await Promise.all(running.map((node) => node.start()));
    await eventually("a leader", TIMEOUT_MS, () => cluster.leader());
    using client = cluster.client();
    assertEquals((await readAll(client)).length, 20);
    await cluster.node(3).start();
    await cluster.waitForEqualApplied();
  });
});

testOnProcesses("drafty recover forces a new cluster from one node, which other nodes can join", async () => {
  await withCluster({}, async (cluster) => {
    await fill(cluster, 20);
    await cluster.waitForEqualApplied();
    // The commit index is persisted only with the next write, and a slow follower batches several writes.
    await fill(cluster, 1);
    await cluster.waitForEqualApplied();
    const before = await cluster.waitForStatus(1);
    await cluster.killAll();
    const first = cluster.node(1);
    const second = cluster.node(2);
    const directory = `${cluster.dataDirectory}/1`;

    // Without a quorum the node still serves stale reads.
    await first.start();
    const { host, clientPort } = first.address;
    using survivor = new RpcClient({ servers: [{ host, port: clientPort }] });
    await eventually(
      "all keys to be readable",
      TIMEOUT_MS,
      async () => (await readAll(survivor, { stale: true })).length === 20,
    );
    await first.kill();

    const { code, output } = await runDrafty(["recover", directory, "--yes"]);
    assertEquals(code, 0, output);
    assertMatch(output, /node 1\b.*"chaos".*[0-9a-f]{32}/);
    assertMatch(output, /term \d+.*commit/);
    assertMatch(output, /\b20 (pairs|keys)/);
    assertMatch(output, /before-recovery-/);
    await first.start();
    await eventually("node 1 to lead", TIMEOUT_MS, async () => (await cluster.status(1))?.role === "leader");
    using client = new RpcClient({ servers: [{ host, port: clientPort }] });
    assertEquals((await readAll(client)).length, 20);
    const { index } = await client.put("more", "yes");
    assert(index > 2 ** 32 + 10_000, `the skip grows with the time since the last entry: ${index}`);

    // Nodes of the old cluster are rejected.
    const after = await cluster.waitForStatus(1);
    assert(before.clusterUid !== after.clusterUid);
    await second.start();
    await eventually(
      "node 1 to reject node 2",
      TIMEOUT_MS,
      () => first.countLogged({ warning: "peer identity", text: /"chaos".*uid.*"chaos"/ }) > 0,
    );
    await second.kill();

    // With an empty data directory, node 2 can join.
    Deno.renameSync(`${cluster.dataDirectory}/2`, `${cluster.directory}/old-2`);
    const { host: secondHost, peerPort, clientPort: secondClientPort } = second.address;
    await client.register(2, { host: secondHost, peerPort, clientPort: secondClientPort });
    const joining = cluster.addNode(second.address, ["--join", `${host}:${clientPort}`]);
    await joining.start();
    cluster.removeNode(3);
    await cluster.waitForEqualApplied();
  });
});
