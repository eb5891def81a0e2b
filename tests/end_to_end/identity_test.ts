/**
 * Nodes that start where they must not, and messages that come from where they must not: refused, and nothing
 * changes.
 *
 * @module
 */
import { assert, assertEquals, assertMatch, assertRejects, assertStringIncludes } from "@std/assert";
import { ClusterMismatchError } from "../../src/client/mod.ts";
import type { NodeAddress } from "../../src/config/mod.ts";
import { DenoFileSystem } from "../../src/platform/deno/mod.ts";
import { inspectDirectory } from "../../src/storage/inspect.ts";
import { segmentName } from "../../src/storage/wal/segment_format.ts";
import { type TestCluster, withCluster } from "../chaos/cluster.ts";
import { NodeProcess, type ProcessEnd, runDrafty } from "../chaos/node_process.ts";
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import { testOnProcesses } from "../chaos/registration.ts";
import type { Acknowledged } from "../chaos/stored_logs.ts";
import { eventually } from "../chaos/waiting.ts";
import { assertAllAgree, putNoted } from "./agreement.ts";
import type { LogFilter } from "../node/recorded_log.ts";

const LOGGED_LIMIT_MS = 20_000;

testOnProcesses("SIGTERM ends a node with 0, and it starts again with all that it had", async () => {
  await withCluster({}, async (cluster) => {
    using client = cluster.client();
    const acknowledged: Acknowledged[] = [];
    await putNoted(client, acknowledged, "key", "value");
    assertEquals(await cluster.terminateAll(), [0, 0, 0]);
    await cluster.startAll();
    await putNoted(client, acknowledged, "key", "another");
    await assertAllAgree(cluster, acknowledged);
  });
});

testOnProcesses("a second process of a node is refused: its ports with 3, its directory with 4", async () => {
  await withCluster({ nodeCount: 1 }, async (cluster) => {
    const { address, pid } = cluster.node(1);
    const config = `${cluster.directory}/node-1.toml`;
    const samePorts = await runNode(config, `${cluster.directory}/other`);
    assertRefusal(samePorts, 3, `peer_port ${address.peerPort}`);

    const sameDirectory = await runNode(elsewhere(cluster), cluster.dataDirectory);
    assertRefusal(sameDirectory, 4, `\\b${pid}\\b`);
    await assertAllAgree(cluster, []);
  });
});

testOnProcesses("a directory of another cluster or another node is refused with 7", async () => {
  await withCluster({ nodeCount: 1 }, async (cluster) => {
    await cluster.terminateAll();
    const log = `${cluster.dataDirectory}/1/${segmentName(1)}`;
    const before = Deno.readFileSync(log);
    const stranger = elsewhere(cluster, "another cluster");
    assertRefusal(await runNode(stranger, cluster.dataDirectory), 7, "another cluster");

    const copied = `${cluster.directory}/copied`;
    Deno.mkdirSync(`${copied}/2`, { recursive: true, mode: 0o700 });
    Deno.copyFileSync(log, `${copied}/2/${segmentName(1)}`);
    const [peerPort = 0, clientPort = 0] = freePorts("127.0.0.1", 2);
    const second = cluster.writeConfig("second.toml", [{ id: 2, host: "127.0.0.1", peerPort, clientPort }]);
    assertRefusal(await runDrafty(["--node", "2", "--config", second, "--data", copied]), 7, "node");
    assertEquals(Deno.readFileSync(log), before);
  });
});

testOnProcesses(
  "a node of another cluster that knows the addresses is refused, ends with 7, and changes nothing",
  async () => {
    await withCluster({}, async (cluster) => {
      using client = cluster.client();
      const acknowledged: Acknowledged[] = [];
      await putNoted(client, acknowledged, "key", "ours");
      // It takes itself for node 1, and reaches our nodes 2 and 3.
      const [peerPort = 0, clientPort = 0] = freePorts("127.0.0.1", 2);
      const [first, ...others] = cluster.config.nodes;
      assert(first !== undefined);
      const address = { ...first, peerPort, clientPort };
      const config = cluster.writeConfig("stranger.toml", [address, ...others], "theirs");
      await withNode(cluster, address, config, "strangers", async (stranger) => {
        const end = stranger.ended();
        for (const id of [2, 3]) {
          await untilLogged(
            cluster,
            id,
            { trouble: "peer identity", text: /"theirs".*"chaos"/ },
          );
        }
        assertEquals(await end, 7);
        await putNoted(client, acknowledged, "key", "still ours");
      });
      await assertAllAgree(cluster, acknowledged);
    });
  },
);

testOnProcesses("a node whose peers' addresses are swapped is told so, and changes nothing", async () => {
  await withCluster({}, async (cluster) => {
    using client = cluster.client();
    const acknowledged: Acknowledged[] = [];
    await putNoted(client, acknowledged, "key", "before");
    await cluster.node(3).terminate();
    const [first, second, third] = cluster.config.nodes;
    assert(first !== undefined && second !== undefined && third !== undefined);
    const swapped = [{ ...first, peerPort: second.peerPort }, { ...second, peerPort: first.peerPort }, third];
    const config = cluster.writeConfig("swapped.toml", swapped);
    await withNode(cluster, third, config, "data", async () => {
      // Whatever it tells the leader reaches the other one. A new election may change who that is.
      const refusal = { trouble: "peer identity", text: /node [12]\b.*node [12]\b/ };
      await eventually(
        "node 1 or 2 to refuse its messages",
        LOGGED_LIMIT_MS,
        () => cluster.nodes.some((node) => node.countLogged(refusal) > 0),
      );
      await putNoted(client, acknowledged, "key", "after");
    });
    await cluster.node(3).start();
    await assertAllAgree(cluster, acknowledged);
  });
});

/** Runs one more node beside the cluster, with a configuration of its own, and stops it in the end. */
async function withNode(
  cluster: TestCluster,
  address: NodeAddress,
  config: string,
  data: string,
  use: (node: NodeProcess) => Promise<void>,
): Promise<void> {
  const args = ["--node", `${address.id}`, "--config", config, "--data", `${cluster.directory}/${data}`];
  const node = new NodeProcess(address, args, (sentence) => cluster.surprises.push(sentence));
  await node.start();
  try {
    await use(node);
  } catch (error) {
    console.error(node.lastLines());
    throw error;
  } finally {
    await node.kill();
  }
}

async function untilLogged(cluster: TestCluster, id: number, filter: LogFilter): Promise<void> {
  const node = cluster.node(id);
  await eventually(
    `node ${id} to log ${Deno.inspect(filter)}`,
    LOGGED_LIMIT_MS,
    () => node.countLogged(filter) > 0,
  );
}

/** A configuration of a node 1 on other ports. */
function elsewhere(cluster: TestCluster, clusterId = cluster.clusterId): string {
  const [peerPort = 0, clientPort = 0] = freePorts("127.0.0.1", 2);
  return cluster.writeConfig(
    "elsewhere.toml",
    [{ id: 1, host: "127.0.0.1", peerPort, clientPort }],
    clusterId,
  );
}

/** Runs a node 1 that is expected not to start. */
async function runNode(config: string, data: string): Promise<ProcessEnd> {
  return await runDrafty(["--node", "1", "--config", config, "--data", data]);
}

/** One line that says what is wrong, and the right exit code. */
function assertRefusal({ code, output }: ProcessEnd, exitCode: number, reason: string): void {
  // The line with which every start begins, and the reason.
  assertMatch(output, new RegExp(`^.+\ndrafty: .*${reason}.*\n$`));
  assertEquals(code, exitCode);
}

testOnProcesses("a client never writes to a cluster that it does not mean", async () => {
  await withCluster({ nodeCount: 1, clusterId: "shop" }, async (shop) => {
    await withCluster({ nodeCount: 1, clusterId: "shop" }, async (other) => {
      using client = shop.client({ timeoutMs: 3_000 });
      await client.put("key", "of the shop");
      const { clusterUid = "" } = await shop.status(1) ?? {};
      assertMatch(clusterUid, /^[0-9a-f]{32}$/);

      // The address belongs to another cluster of the same name from now on.
      const { address } = shop.node(1);
      await shop.killAll();
      await other.killAll();
      const moved = other.nodeAt(address, [
        "--listen",
        `${address.host}:${address.peerPort}:${address.clientPort}`,
      ]);
      await moved.start();
      await other.waitForLeader();
      const error = await assertRejects(() => client.put("key", "in the wrong place"), ClusterMismatchError);
      assertStringIncludes(error.message, clusterUid);
      const stranger = other.client();
      assertEquals(await stranger.get("key"), undefined);
      stranger.close();

      // A configuration says which one it means, by its name or by its uid.
      const named = other.writeConfig("named.toml", [address], "warehouse");
      const pinned = other.writeConfig("pinned.toml", [address]);
      Deno.writeTextFileSync(
        pinned,
        Deno.readTextFileSync(pinned).replace(/^id = .*$/m, `$&\nexpected_uid = "${clusterUid}"`),
      );
      for (const config of [named, pinned]) {
        const { code, output } = await runDrafty([
          "client",
          "get",
          "key",
          "--config",
          config,
          "--timeout",
          "2s",
        ]);
        assertEquals(code, 7, output);
      }
      await moved.kill();
      const pinnedNode = ["--node", "1", "--config", pinned, "--data", other.dataDirectory];
      const { code, output } = await runDrafty(pinnedNode);
      assertEquals(code, 7, output);
      assertMatch(output, /expected_uid/);
    });
  });
});

testOnProcesses("a node with expected_uid and an empty disk takes nothing of another cluster", async () => {
  await withCluster({}, async (cluster) => {
    using client = cluster.client();
    const acknowledged: Acknowledged[] = [];
    await putNoted(client, acknowledged, "key", "ours");
    await cluster.node(3).terminate();
    const idPin = "ab".repeat(16);
    const config = cluster.writeConfig("pinned.toml", cluster.config.nodes);
    Deno.writeTextFileSync(
      config,
      Deno.readTextFileSync(config).replace(/^id = .*$/m, `$&\nexpected_uid = "${idPin}"`),
    );
    const before = await client.members();
    const data = `${cluster.directory}/pinned`;
    const { code, output } = await runDrafty(["--node", "3", "--config", config, "--data", data]);
    assertEquals(code, 7, output);
    assertEquals((await client.members()).members, before.members, "it has ended the life of our node 3");
    assertEquals(inspectDirectory(new DenoFileSystem(), `${data}/3`).lastIndex, 0);
    assertMatch(output, new RegExp(`expected_uid.*${idPin}`));
    await cluster.node(3).start();
    await assertAllAgree(cluster, acknowledged);
  });
});

testOnProcesses(
  "a damaged directory is not given to another cluster if its headers name its own",
  async () => {
    await withCluster({ storage: { segmentBytes: 65_536, snapshotAfterBytes: 2 ** 24 } }, async (cluster) => {
      using writer = cluster.client();
      for (let count = 0; count < 4; count++) await writer.put(`key ${count}`, "x".repeat(50_000));
      await cluster.waitForEqualApplied();
      const { clusterUid } = await writer.status();
      await cluster.terminateAll();
      const old = `${cluster.directory}/old`;
      Deno.renameSync(cluster.dataDirectory, old);
      // The entry with the uid is lost with this.
      Deno.writeFileSync(`${old}/3/${segmentName(1)}`, new Uint8Array(1_000));
      const segments = () => inspectDirectory(new DenoFileSystem(), `${old}/3`).segments;
      const before = segments();

      // Another cluster begins at these addresses.
      await cluster.startAll();
      using client = cluster.client();
      const acknowledged: Acknowledged[] = [];
      await putNoted(client, acknowledged, "key", "theirs");
      await cluster.waitForEqualApplied();
      const theirs = await client.status();
      await cluster.node(3).terminate();
      const config = cluster.writeConfig("old.toml", cluster.config.nodes);
      const start = () => runDrafty(["--node", "3", "--config", config, "--data", old]);
      const { code, output } = await start();
      assertEquals(segments(), before, output);
      assertEquals(code, 7, output);
      assertMatch(output, new RegExp(`"chaos".*${clusterUid}.*${theirs.clusterUid}`));

      // A pin does not make it theirs.
      Deno.writeTextFileSync(
        config,
        Deno.readTextFileSync(config).replace(/^id = .*$/m, `$&\nexpected_uid = "${theirs.clusterUid}"`),
      );
      const pinned = await start();
      assertEquals([pinned.code, segments()], [7, before], pinned.output);
      assertMatch(pinned.output, new RegExp(`${clusterUid}.*expected_uid`));
      await cluster.node(3).start();
      await assertAllAgree(cluster, acknowledged);
    });
  },
);
