import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import {
  ClientClosedError,
  type ClusterSettings,
  ConfigError,
  createClusterConfig,
  type Leadership,
  parseClusterConfig,
  RequestError,
} from "../../mod.ts";
import { testOnProcesses } from "../support/registration.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../support/waiting.ts";
import { RpcClient } from "../../src/client/mod.ts";
import { InProcessCluster } from "../support/in_process_cluster.ts";

const NODE = { id: 1, host: "127.0.0.1", peerPort: 1, clientPort: 2 };

Deno.test("a settings object is equivalent to cluster.toml, and its errors name the property", () => {
  const toml = `cluster.heartbeat_ms = 200\nlimits.token_percent = 5
    nodes = [{ id = 1, host = "127.0.0.1", peer_port = 1, client_port = 2 }]`;
  assertEquals(
    createClusterConfig({ nodes: [NODE], cluster: { heartbeatMs: 200 }, limits: { tokenPercent: 5 } }),
    parseClusterConfig(toml, "config"),
  );
  const invalid: Record<string, unknown> = {
    "nodes": {},
    "nodes[0].peerPort": { nodes: [{ ...NODE, peerPort: 0 }] },
    "cluster.heartBeat": { nodes: [NODE], cluster: { heartBeat: 1 } },
  };
  for (const [field, settings] of Object.entries(invalid)) {
    assertEquals(
      assertThrows(() => createClusterConfig(settings as ClusterSettings), ConfigError).field,
      field,
    );
  }
});

async function startNodes(cleanup: AsyncDisposableStack, count: number, hasTokens = false) {
  const cluster = cleanup.use(new InProcessCluster(count));
  const tokens = `${cluster.directory}/tokens.toml`;
  await Deno.writeTextFile(tokens, "", { mode: 0o600 });
  return await cluster.startAll({
    config: { nodes: cluster.config.nodes, access: hasTokens ? { tokens } : {} },
  });
}

testOnProcesses("embedded nodes report leadership changes, and their clients follow the leader", async () => {
  await using cleanup = new AsyncDisposableStack();
  const members = await Promise.all((await startNodes(cleanup, 3)).map(async (node) => {
    const changes: Leadership[] = [];
    node.onLeadershipChange(() => Promise.reject(new Error("must not affect the node")));
    node.onLeadershipChange((change) => changes.push(change));
    const client = await node.client({ timeoutMs: WAIT_TIMEOUT_MS });
    await client.put("k", "v");
    return { node, client, changes };
  }));
  const findLeader = () => members.find(({ changes }) => changes.at(-1)?.isLeader);
  // A node that missed the bootstrap cannot vote until the leader has admitted it.
  for (const { node } of members) {
    using client = new RpcClient({ servers: [{ host: NODE.host, port: node.address.clientPort }] });
    await eventually("all nodes to join", WAIT_TIMEOUT_MS, async () => {
      const { role } = await client.status();
      return role !== "rejoining" && node.leadership.leader;
    });
  }
  const first = await eventually("a leader", WAIT_TIMEOUT_MS, findLeader);
  const { term } = first.node.leadership;
  await first.node.stop();
  assertEquals(first.changes.at(-1)?.leader, undefined);
  await assertRejects(() => first.client.get("k"), ClientClosedError);

  const second = await eventually("another leader", WAIT_TIMEOUT_MS, findLeader);
  assert(second.node.leadership.term > term);
  const third = members.find((member) => member !== first && member !== second);
  assertEquals((await third?.client.get("k"))?.text, "v");
  await third?.node.stop();
  await eventually("a step-down without a quorum", WAIT_TIMEOUT_MS, () => findLeader() === undefined);
});

testOnProcesses("an in-process client needs a token if authentication is on", async () => {
  await using cleanup = new AsyncDisposableStack();
  for (const node of await startNodes(cleanup, 1, true)) {
    await assertRejects(() => node.client(), RequestError);
  }
});
