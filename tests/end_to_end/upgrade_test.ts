/**
 * A rolling upgrade of real processes while clients write, with a step back on the way.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { SteadyWriters } from "../../bench/transfer.ts";
import { ClientError } from "../../src/client/mod.ts";
import { TestCluster, withCluster } from "../chaos/cluster.ts";
import { PROGRAM_PATH } from "../chaos/program.ts";
import { testOnProcesses } from "../chaos/registration.ts";
import { eventually } from "../chaos/waiting.ts";
import { APPENDED_KEY, appending } from "../kv/later_command.ts";
import { assertAllAgree } from "./agreement.ts";
import { becomeLaterVersion, LATER_VERSION } from "./later_version.ts";
import { getStale } from "../client/raw_reads.ts";

const LATER_MODULE = fileURLToPath(new URL("later_version.ts", import.meta.url));
const RAISED = { event: "configuration", min_version: LATER_VERSION };
const LIMIT_MS = 30_000;

/** Lets `leader` lead, and sends the later version's command until that node refuses it for `reason`. */
async function assertRefusedUnder(cluster: TestCluster, leader: number, reason: string): Promise<void> {
  using client = cluster.client();
  // On a busy machine another node may be elected at any time. It must refuse too, for a reason of its own.
  await eventually(`node ${leader} to refuse the command as ${reason}`, LIMIT_MS, async () => {
    await client.transfer(leader).catch(() => {});
    const error = await assertRejects(() => client.submit(appending("too early")), ClientError);
    return error.reason === reason;
  });
}

testOnProcesses(
  "a rolling upgrade under load fails no write, can be taken back until the last node has it, and not afterwards",
  async () => {
    await withCluster({}, async (cluster) => {
      await cluster.waitForLeader();
      await using writers = new SteadyWriters(cluster, 4);
      const restartWith = async (id: number, program: string) => {
        const node = cluster.node(id);
        assertEquals(await node.terminate(), 0);
        node.program = program;
        await node.start();
        await cluster.waitUntilFollows(id);
      };
      for (
        const [id, program] of [
          [1, LATER_MODULE],
          [2, LATER_MODULE],
          [1, PROGRAM_PATH],
          [3, LATER_MODULE],
        ] as const
      ) await restartWith(id, program);
      await assertRefusedUnder(cluster, 1, "unknownCommand");
      await assertRefusedUnder(cluster, 2, "levelTooLow");
      const haveRaised = () => cluster.nodes.filter((node) => node.countLogged(RAISED) > 0).length;
      assertEquals(haveRaised(), 0);
      await restartWith(1, LATER_MODULE);
      await eventually("the level to be raised on all nodes", 30_000, () => haveRaised() === 3);
      using client = cluster.client();
      for (const text of ["a", "b"]) await client.submit(appending(text));
      await writers.stop();
      assertEquals(writers.failures, []);

      const node = cluster.node(2);
      await node.terminate();
      node.program = PROGRAM_PATH;
      const end = await node.start().then(() => node.ended(), (error: Error) => error.message);
      assertStringIncludes(`${end}`, "10");
      assertStringIncludes(node.log.at(-1) ?? "", LATER_VERSION);
      cluster.surprises.length = 0; // that was no surprise
      node.program = LATER_MODULE;
      await node.start();
      await cluster.waitUntilFollows(node.id);
      await client.submit(appending("c"));
      await cluster.waitUntilFollows(node.id);
      // That node has repeated its log.
      using reader = cluster.client({
        servers: [{ host: node.address.host, port: node.address.clientPort }],
      });
      assertEquals(new TextDecoder().decode((await getStale(reader, APPENDED_KEY)).value), "abc");
      becomeLaterVersion(); // to read the logs
      await assertAllAgree(cluster, writers.acknowledged);
    });
  },
);

testOnProcesses(
  "a new member that is too old is not admitted, and joins with the later version",
  async () => {
    await using cluster = new TestCluster({ nodeCount: 2 });
    for (const node of cluster.nodes) node.program = LATER_MODULE;
    await cluster.startAll();
    await eventually("the level to be raised", LIMIT_MS, () => cluster.node(1).countLogged(RAISED) > 0);
    using client = cluster.client();
    await client.submit(appending("a"));
    const third = cluster.nodeAt(cluster.freshAddress(3), [
      "--join",
      `127.0.0.1:${cluster.node(1).address.clientPort}`,
    ]);
    await client.register(3, third.address);
    await third.start().catch(() => {}); // it may end before it listens
    await eventually("node 3 to end", LIMIT_MS, () => cluster.surprises.length > 0);
    assertEquals(cluster.surprises.splice(0), ["node 3 ended by itself with exit code 10"]);
    const needed = { event: "stopped", exit_code: 10, text: new RegExp(LATER_VERSION) };
    await eventually("node 3 to name the version", LIMIT_MS, () => third.countLogged(needed) > 0);
    const memberOf = async () => (await client.members()).members.find(({ id }) => id === 3);
    const refused = await memberOf();
    assertEquals([refused?.role, refused?.admission], ["learner", 0]);

    third.program = LATER_MODULE;
    await third.start();
    await eventually("node 3 to vote", LIMIT_MS, async () => (await memberOf())?.role === "voter");
    becomeLaterVersion(); // to read the logs
    await assertAllAgree(cluster, []);
  },
);
