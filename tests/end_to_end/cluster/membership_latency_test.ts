/**
 * Adds, removes, moves and replaces real nodes under write load.
 *
 * @module
 */
import { assertEquals, assertLess, assertMatch } from "@std/assert";
import { SteadyWriters } from "../../support/processes/steady_writers.ts";
import type { RpcClient } from "../../../src/client/mod.ts";
import type { NodeAddress } from "../../../src/config/mod.ts";
import { type NodeCluster, withCluster } from "../../support/processes/cluster.ts";
import { type ProcessResult, runDrafty } from "../../support/processes/supervised_node.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { eventually, sleep, transferLeadership } from "../../support/waiting.ts";
import { assertAllAgree } from "../../support/processes/agreement.ts";
import { readAll } from "../../support/client/raw_reads.ts";

const WRITERS = 4;
/** Maximum write latency during a failover. Allows for a loaded host. */
const FAILOVER_GAP_MS = 2_000;
const TIMEOUT_MS = 20_000;
const PARTITION_MS = 2_000;
const EXIT_IDENTITY = 7;
const REMOVED = { event: "stopped", code: "removed" };
const decoder = new TextDecoder();

testOnProcesses(
  "growing from 3 to 5 members and back under load neither fails nor stalls writes",
  async () => {
    await withCluster({}, async (cluster) => {
      using operator = cluster.client();
      await using writers = await startWriters(cluster);
      for (const id of [4, 5]) await join(cluster, operator, id);
      assertEquals(await memberRoles(cluster), {
        1: "voter",
        2: "voter",
        3: "voter",
        4: "voter",
        5: "voter",
      });
      // Remove the leader and one of the initial members.
      const leader = await cluster.waitForLeader();
      const other = [1, 2, 3].find((id) => id !== leader) ?? 0;
      assertEquals(await remove(cluster, operator, leader), EXIT_IDENTITY);
      assertEquals(await remove(cluster, operator, other), EXIT_IDENTITY);
      const remaining = cluster.nodes.map(({ id }) => id);
      assertEquals(await memberRoles(cluster), Object.fromEntries(remaining.map((id) => [id, "voter"])));
      await assertWritesUnaffected(cluster, writers);
      // The remaining three tolerate one failure.
      using later = cluster.client();
      await cluster.node(await cluster.waitForLeader()).kill();
      await later.put("after", "all");
      await cluster.startAll();
      await assertAllAgree(cluster, writers.acknowledged);
    });
  },
);

testOnProcesses("a node with a replaced disk rejoins and recovers all data", async () => {
  await withCluster({}, async (cluster) => {
    await using writers = await startWriters(cluster);
    const id = await someFollower(cluster);
    await cluster.node(id).kill();
    wipe(cluster, id);
    await cluster.node(id).start();
    await cluster.waitUntilFollows(id);
    await assertWritesUnaffected(cluster, writers);
    // Make the quorum depend on the rejoined node.
    const lost = [1, 2, 3].find((other) => other !== id) ?? 0;
    await cluster.node(lost).kill();
    using client = cluster.client();
    await client.put("after", "all");
    await cluster.node(lost).start();
    await assertAllAgree(cluster, writers.acknowledged);
  });
});

testOnProcesses("a node with a replaced disk rejoins while another node is down", async () => {
  await withCluster({ nodeCount: 5 }, async (cluster) => {
    using operator = cluster.client();
    await using writers = await startWriters(cluster);
    const leader = await cluster.waitForLeader();
    const [id = 0, down = 0] = [1, 2, 3, 4, 5].filter((node) => node !== leader);
    await cluster.node(down).kill();
    await cluster.node(id).kill();
    wipe(cluster, id);
    await cluster.node(id).start();
    await cluster.waitUntilFollows(id);
    await assertWritesUnaffected(cluster, writers);
    // With a second node down, the quorum depends on the rejoined node.
    const lost = cluster.nodes.find((other) => ![id, down, leader].includes(other.id));
    await lost?.kill();
    await operator.put("after", "all");
    await cluster.startAll();
    await assertAllAgree(cluster, writers.acknowledged);
  });
});

testOnProcesses(
  "a follower and a leader can be moved to new addresses",
  async () => {
    await withCluster({}, async (cluster) => {
      await using writers = await startWriters(cluster);
      const leader = await cluster.waitForLeader();
      const follower = await someFollower(cluster);
      for (const id of [follower, leader]) {
        await cluster.node(id).terminate();
        const address = cluster.freshAddress(id);
        const here = formatAddress(address);
        const before = formatAddress(cluster.node(id).address);
        await cluster.addNode(address, ["--listen", here]).start();
        await eventually(
          `node ${id} to log an address mismatch`,
          TIMEOUT_MS,
          () =>
            cluster.node(id).countLogged({
              event: "address_mismatch",
              text: new RegExp(`${here}.*${before}`),
            }) > 0,
        );
        // Send the request to the leader: peers cannot reach the moved node yet.
        const currentLeader = await cluster.waitForLeader();
        const { code, output } = await drafty(cluster, currentLeader, "member", "update", `${id}`, here);
        assertEquals(code, 0, output);
        assertMatch(output, new RegExp(`${address.peerPort}.*${address.clientPort}`));
        await cluster.waitUntilFollows(id);
      }
      // The former leader can lead from its new address.
      using operator = cluster.client();
      assertEquals(await transferLeadership(operator, leader), { leader });
      await cluster.waitUntilFollows(follower);
      await assertWritesUnaffected(cluster, writers);
      // The new addresses are now in the log. Without --listen, a node would bind to the one in its
      // configuration file.
      await cluster.killAll();
      await cluster.startAll();
      await assertAllAgree(cluster, writers.acknowledged);
    });
  },
);

testOnProcesses(
  "a node that missed its own address change forms a quorum with a peer that has it",
  async () => {
    await withCluster({}, async (cluster) => {
      using operator = cluster.client();
      // Give node 3 a snapshot whose configuration has a non-zero index.
      await operator.put("key", "before");
      await operator.register(4, cluster.freshAddress(4));
      await operator.deregister(4);
      await cluster.waitForEqualApplied();
      using third = cluster.client({ servers: cluster.servers.slice(2) });
      await third.snapshot();
      await cluster.node(3).terminate();
      const address = cluster.freshAddress(3);
      await operator.move(3, address);
      await operator.put("key", "after");
      await Promise.all([1, 2].map((id) => cluster.waitUntilFollows(id)));
      await cluster.terminateAll();
      await cluster.node(1).start();
      await cluster.addNode(address, ["--listen", formatAddress(address)]).start();
      assertEquals(decoder.decode(await operator.get("key")), "after");
    });
  },
);

testOnProcesses(
  `a follower that was paused for ${PARTITION_MS} ms causes no election`,
  () =>
    assertNoElection(
      false,
      (cluster, id) => cluster.node(id).pause(),
      (cluster, id) => cluster.node(id).resume(),
    ),
);

testOnProcesses(
  `a follower that was partitioned for ${PARTITION_MS} ms causes no election`,
  () =>
    assertNoElection(
      true,
      (cluster, id) => linksOf(cluster, id).forEach((link) => link.set({ kind: "cut" })),
      (cluster, id) => linksOf(cluster, id).forEach((link) => link.open()),
    ),
);

testOnProcesses(
  "--join works before and after registration, and a removed node reports its removal at startup",
  async () => {
    await withCluster({}, async (cluster) => {
      using operator = cluster.client();
      await operator.put("key", "value");
      const leader = await cluster.waitForLeader();
      const early = cluster.addNode(cluster.freshAddress(4), ["--join", clientAddressOf(cluster, leader)]);
      const started = early.start();
      const awaiting = { event: "awaiting_registration", text: /1, 2, 3.* 4 HOST:PEER:CLIENT/ };
      await eventually("node 4 to await registration", TIMEOUT_MS, () => early.countLogged(awaiting) > 0);
      const registered = await drafty(cluster, leader, "register", "4", formatAddress(early.address));
      assertEquals(registered.code, 0, registered.output);
      assertMatch(registered.output, /node 4\b.*learner/);
      await started;
      await untilVoter(cluster, operator, 4);
      // Node 5 starts after its registration and joins through a follower.
      await operator.register(
        5,
        cluster.addNode(cluster.freshAddress(5), [
          "--join",
          clientAddressOf(cluster, await someFollower(cluster)),
        ]).address,
      );
      await cluster.node(5).start();
      await untilVoter(cluster, operator, 5);
      // Node 5 must see its promotion first: a learner never campaigns, so it would not discover its removal.
      const promoted = { event: "configuration", voters: "1,2,3,4,5" };
      await eventually(
        "node 5 to see its promotion",
        TIMEOUT_MS,
        () => cluster.node(5).countLogged(promoted) > 0,
      );
      await cluster.waitForEqualApplied(); // the promotion is logged before it is on disk
      // Remove one node while it is down and the other while it is running.
      await cluster.node(5).kill();
      assertEquals((await drafty(cluster, leader, "deregister", "5")).code, 0);
      assertEquals(await deregister(cluster, operator, 4), EXIT_IDENTITY);
      for (const id of [4, 5]) {
        const { code, output } = await runUntilExit(cluster, id);
        assertMatch(output, new RegExp(`removed.*drafty member add ${id} `));
        assertEquals(code, EXIT_IDENTITY);
        cluster.removeNode(id);
      }
      await assertAllAgree(cluster, []);
    });
  },
);

/** Isolates a follower temporarily and asserts that no node's term or leader changes. */
async function assertNoElection(
  hasLinks: boolean,
  partition: (cluster: NodeCluster, id: number) => void,
  heal: (cluster: NodeCluster, id: number) => void,
): Promise<void> {
  await withCluster({ hasLinks }, async (cluster) => {
    await using writers = await startWriters(cluster);
    const id = await someFollower(cluster);
    await cluster.waitUntilFollows(id);
    const before = await leaderViews(cluster);
    partition(cluster, id);
    await sleep(PARTITION_MS);
    heal(cluster, id);
    await cluster.waitUntilFollows(id);
    await sleep(500);
    assertEquals(await leaderViews(cluster), before);
    await assertWritesUnaffected(cluster, writers);
    await assertAllAgree(cluster, writers.acknowledged);
  });
}

async function leaderViews(cluster: NodeCluster): Promise<{ node: number; term: number; leader: number }[]> {
  const statuses = await Promise.all(cluster.nodes.map(({ id }) => cluster.waitForStatus(id)));
  return statuses.map(({ node, term, leader }) => ({ node, term, leader }));
}

/** Waits for a leader first, so that the initial election does not count as write latency. */
async function startWriters(cluster: NodeCluster): Promise<SteadyWriters> {
  await cluster.waitForLeader();
  return new SteadyWriters(cluster, WRITERS);
}

/** Registers and starts a node, then waits for its promotion to voter. */
async function join(cluster: NodeCluster, operator: RpcClient, id: number): Promise<void> {
  const seed = cluster.nodes[0]?.id ?? 0;
  const node = cluster.addNode(cluster.freshAddress(id), ["--join", clientAddressOf(cluster, seed)]);
  await operator.register(id, node.address);
  await node.start();
  await untilVoter(cluster, operator, id);
}

/** Permanently removes a running member and returns its exit code. */
async function remove(cluster: NodeCluster, operator: RpcClient, id: number): Promise<number> {
  const code = await deregister(cluster, operator, id);
  cluster.removeNode(id);
  return code;
}

async function deregister(cluster: NodeCluster, operator: RpcClient, id: number): Promise<number> {
  const node = cluster.node(id);
  const code = node.waitForExit();
  await operator.deregister(id);
  await eventually(`node ${id} to exit`, TIMEOUT_MS, () => !node.isRunning);
  const exitCode = await code;
  assertEquals(node.countLogged(REMOVED), 1);
  return exitCode;
}

async function untilVoter(cluster: NodeCluster, operator: RpcClient, id: number): Promise<void> {
  await eventually(`node ${id} to become a voter`, TIMEOUT_MS, async () => {
    if (!cluster.node(id).isRunning) throw new Error(`node ${id} is not running`);
    return (await operator.members()).members.find((member) => member.id === id)?.role === "voter";
  });
}

/** Restarts a node that is expected to exit. */
async function runUntilExit(cluster: NodeCluster, id: number): Promise<ProcessResult> {
  const args = ["--node", `${id}`, "--config", `${cluster.directory}/node-${id}.toml`];
  return await runDrafty([...args, "--data", cluster.dataDirectory], TIMEOUT_MS);
}

/** Runs `drafty client WORDS` against node `id`. */
async function drafty(cluster: NodeCluster, id: number, ...words: string[]): Promise<ProcessResult> {
  return await runDrafty(["client", ...words, "--server", clientAddressOf(cluster, id)]);
}

/** Returns each member's role from the CLI's JSON output. */
async function memberRoles(cluster: NodeCluster): Promise<Record<string, string>> {
  const { code, output } = await drafty(cluster, cluster.nodes[0]?.id ?? 0, "members", "--json");
  assertEquals(code, 0, output);
  const line = output.split("\n").find((line) => line.startsWith("[")) ?? "";
  const members: { readonly node: number; readonly role: string }[] = JSON.parse(line);
  return Object.fromEntries(members.map(({ node, role }) => [node, role]));
}

async function someFollower(cluster: NodeCluster): Promise<number> {
  const leader = await cluster.waitForLeader();
  return cluster.nodes.find(({ id }) => id !== leader)?.id ?? 0;
}

/** Asserts that no write failed or stalled, and that each key has its last acknowledged value. */
async function assertWritesUnaffected(cluster: NodeCluster, writers: SteadyWriters): Promise<void> {
  await sleep(300); // catch delayed effects of the last step
  await writers.stop();
  const slowestMs = writers.slowestMs();
  console.log(`${writers.acknowledged.length} writes, the slowest ${Math.round(slowestMs)} ms`);
  assertEquals(writers.failures, []);
  assertLess(slowestMs, FAILOVER_GAP_MS);
  using client = cluster.client();
  const entries = await readAll(client);
  const stored = new Map(entries.map(({ key, value }) => [decoder.decode(key), decoder.decode(value)]));
  for (const [key, value] of writers.lastValues()) assertEquals(stored.get(key), value, key);
}

function linksOf(cluster: NodeCluster, id: number): NodeCluster["links"] {
  return cluster.links.filter(({ from, to }) => from === id || to === id);
}

function wipe(cluster: NodeCluster, id: number): void {
  Deno.removeSync(`${cluster.dataDirectory}/${id}`, { recursive: true });
}

function clientAddressOf(cluster: NodeCluster, id: number): string {
  const { host, clientPort } = cluster.node(id).address;
  return `${host}:${clientPort}`;
}

function formatAddress({ host, peerPort, clientPort }: NodeAddress): string {
  return `${host}:${peerPort}:${clientPort}`;
}
