/** A node that cannot decode a committed command stops, and leaves its data for the build that can. */
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { FEATURE_LEVELS } from "../../packraft/mod.ts";
import { DraftyError } from "../../node.ts";
import { RpcClient } from "../../src/client/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { InProcessCluster } from "../support/in_process_cluster.ts";
import { addAppendCommand, appendCommand, APPENDED_KEY } from "../support/kv/later_command.ts";
import { testOnLoopback } from "../support/loopback.ts";

/** Runs node 1 as a build that has one more command, for which it forgot to add a feature level. */
async function runOtherBuild(cluster: InProcessCluster, use: (client: RpcClient) => Promise<unknown>) {
  const { apply, requiredLevel } = KeyValueMachine.prototype;
  addAppendCommand(KeyValueMachine.prototype, FEATURE_LEVELS.length);
  try {
    await cluster.start(1);
    using client = new RpcClient({ servers: cluster.servers, timeoutMs: 20_000 });
    await use(client);
    await cluster.stop(1);
  } finally {
    Object.assign(KeyValueMachine.prototype, { apply, requiredLevel });
  }
}

testOnLoopback("a node stops at a command of another build, which can still open the directory", async () => {
  await using cluster = new InProcessCluster(1);
  await runOtherBuild(cluster, async (client) => {
    await client.submit(appendCommand("acknowledged"));
    await client.put("later", "too");
  });

  const error = await assertRejects(async () => {
    const node = await cluster.start(1);
    throw (await node.exited).error;
  }, DraftyError);
  assertEquals(error.code, "undecodableEntry");
  assertMatch(error.message, /command of committed log entry 3, .* unreleased or modified build/);
  const names = [...Deno.readDirSync(`${cluster.directory}/1`)].map(({ name }) => name);
  assertEquals(names.filter((name) => name.startsWith("snapshot")), []);

  await runOtherBuild(cluster, async (client) => {
    const values = [await client.get(APPENDED_KEY), await client.get("later")];
    assertEquals(values.map((value) => new TextDecoder().decode(value)), ["acknowledged", "too"]);
  });
});
