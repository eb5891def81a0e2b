/**
 * A rolling upgrade of real processes under write load, including a rollback.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { SteadyWriters } from "../../support/processes/steady_writers.ts";
import { ClientError } from "../../../src/client/mod.ts";
import { NodeCluster, withCluster } from "../../support/processes/cluster.ts";
import { PROGRAM_PATH } from "../../support/processes/program.ts";
import { testOnProcesses } from "../../support/registration.ts";
import { eventually } from "../../support/waiting.ts";
import { appendCommand, APPENDED_KEY } from "../../support/kv/later_command.ts";
import { assertAllAgree } from "../../support/processes/agreement.ts";
import { becomeLaterVersion, LATER_VERSION } from "../later_version.ts";
import { getStale } from "../../support/client/raw_reads.ts";
import { atomic, mutation } from "../../support/kv/store_commands.ts";
import { run } from "../../support/cli/capture.ts";

const DIVERGING_MODULE = fileURLToPath(new URL("../diverging_version.ts", import.meta.url));
const LATER_MODULE = fileURLToPath(new URL("../later_version.ts", import.meta.url));
const RAISED = { event: "configuration", min_version: LATER_VERSION };
const TIMEOUT_MS = 30_000;

/** Transfers leadership to `leader` and submits the new command until it is rejected with `reason`. */
async function assertRejectedBy(cluster: NodeCluster, leader: number, reason: string): Promise<void> {
  using client = cluster.client();
  // On a loaded host another node may be elected. It must also reject the command, but its reason may differ.
  await eventually(`node ${leader} to reject the command with ${reason}`, TIMEOUT_MS, async () => {
    await client.transfer(leader).catch(() => {});
    const error = await assertRejects(() => client.submit(appendCommand("too early")), ClientError);
    return error.reason === reason;
  });
}

testOnProcesses(
  "a rolling upgrade fails no write and can be rolled back only until the last node is upgraded",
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
      await assertRejectedBy(cluster, 1, "unknownCommand");
      await assertRejectedBy(cluster, 2, "levelTooLow");
      const countRaised = () => cluster.nodes.filter((node) => node.countLogged(RAISED) > 0).length;
      assertEquals(countRaised(), 0);
      await restartWith(1, LATER_MODULE);
      await eventually("the level to be raised on all nodes", 30_000, () => countRaised() === 3);
      using client = cluster.client();
      for (const text of ["a", "b"]) await client.submit(appendCommand(text));
      await writers.stop();
      assertEquals(writers.failures, []);

      const node = cluster.node(2);
      await node.terminate();
      node.program = PROGRAM_PATH;
      const exit = await node.start().then(() => node.waitForExit(), (error: Error) => error.message);
      assertStringIncludes(`${exit}`, "10");
      assertStringIncludes(node.log.at(-1) ?? "", LATER_VERSION);
      cluster.unexpectedExits.length = 0; // that exit was expected
      node.program = LATER_MODULE;
      await node.start();
      await cluster.waitUntilFollows(node.id);
      await client.submit(appendCommand("c"));
      await cluster.waitUntilFollows(node.id);
      // The restarted node has replayed its log.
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
  "a new member with an outdated version is admitted only after an upgrade",
  async () => {
    await using cluster = new NodeCluster({ nodeCount: 2 });
    for (const node of cluster.nodes) node.program = LATER_MODULE;
    await cluster.startAll();
    await eventually("the level to be raised", TIMEOUT_MS, () => cluster.node(1).countLogged(RAISED) > 0);
    using client = cluster.client();
    await client.submit(appendCommand("a"));
    const third = cluster.addNode(cluster.freshAddress(3), [
      "--join",
      `127.0.0.1:${cluster.node(1).address.clientPort}`,
    ]);
    await client.register(3, third.address);
    await third.start().catch(() => {}); // it may exit before listening
    await eventually("node 3 to exit", TIMEOUT_MS, () => cluster.unexpectedExits.length > 0);
    assertEquals(cluster.unexpectedExits.splice(0), ["node 3 exited unexpectedly with code 10"]);
    const needed = { event: "stopped", exit_code: 10, text: new RegExp(LATER_VERSION) };
    await eventually("node 3 to log the required version", TIMEOUT_MS, () => third.countLogged(needed) > 0);
    const findMember = async () => (await client.members()).members.find(({ id }) => id === 3);
    const rejected = await findMember();
    assertEquals([rejected?.role, rejected?.admission], ["learner", 0]);

    third.program = LATER_MODULE;
    await third.start();
    await eventually(
      "node 3 to become a voter",
      TIMEOUT_MS,
      async () => (await findMember())?.role === "voter",
    );
    becomeLaterVersion(); // to read the logs
    await assertAllAgree(cluster, []);
  },
);

testOnProcesses(
  "an idle cluster is never healthy with a diverging version, and is again after the way back",
  async () => {
    await withCluster({}, async (cluster) => {
      const servers = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
      const status = (...flags: string[]) => run("status", "--server", servers, ...flags);
      const waitUntilHealthy = async () => {
        const { exitCode, err } = await status("--wait", "healthy", "--timeout", "1m");
        assertEquals(exitCode, 0, err);
      };
      using client = cluster.client();
      await client.submit(atomic([mutation("set", "job", "counted it")]));
      await waitUntilHealthy();

      const node = cluster.node(3);
      await node.terminate();
      node.program = DIVERGING_MODULE;
      await node.start();
      await eventually("node 3 to exit", TIMEOUT_MS, async () => {
        const { out } = await status();
        assertEquals(out.includes("Healthy"), false, out);
        return node.countLogged({ event: "stopped", text: /a different build or state machine/ }) > 0 &&
          cluster.unexpectedExits.length > 0;
      });
      assertEquals(cluster.unexpectedExits.splice(0), ["node 3 exited unexpectedly with code 5"]);

      Deno.renameSync(`${cluster.dataDirectory}/3`, `${cluster.dataDirectory}/3.diverged`);
      node.program = PROGRAM_PATH;
      await node.start();
      await waitUntilHealthy();

      await cluster.killAll();
      await cluster.startAll();
      await waitUntilHealthy();
    });
  },
);

testOnProcesses("a version whose difference has ended fails the check and keeps running", async () => {
  await withCluster({}, async (cluster) => {
    const servers = cluster.servers.map(({ host, port }) => `${host}:${port}`).join();
    const status = (...flags: string[]) => run("status", "--server", servers, ...flags);
    const node = cluster.node(3);
    const restartWith = async (program: string) => {
      await node.terminate();
      node.program = program;
      await node.start();
    };
    using client = cluster.client();
    for (const value of ["counted it", "done"]) await client.submit(atomic([mutation("set", "job", value)]));

    await restartWith(DIVERGING_MODULE);
    await eventually("the difference to be reported", TIMEOUT_MS, async () => {
      const { out } = await status();
      assertEquals(out.includes("Healthy"), false, out);
      return /^warning: .*state differed.*\nThe state of .* differed from the leader's/m.test(out);
    });
    assertEquals(cluster.nodes.some((each) => each.countLogged({ event: "past_mismatch" }) > 0), true);

    await restartWith(PROGRAM_PATH);
    const { exitCode, err } = await status("--wait", "healthy", "--timeout", "1m");
    assertEquals(exitCode, 0, err);
  });
});
