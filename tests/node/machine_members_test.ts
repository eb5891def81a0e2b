/** New members of a cluster with a state machine of its own: one with the same machine joins, one with another does not. */
import { assertEquals, assertMatch } from "@std/assert";
import { Counter } from "../../examples/counter/counter.ts";
import { DraftyClient } from "../../src/client/mod.ts";
import { parseClusterConfig } from "../../src/config/mod.ts";
import type { NodeOptions, RunningNode } from "../../src/node/mod.ts";
import { withAnotherMachine } from "../../src/node/node_end.ts";
import { freePorts } from "../../src/platform/deno/free_ports.ts";
import { startNode } from "../../src/platform/deno/mod.ts";
import { HOST, pause, testOnLoopback } from "./loopback.ts";

const decoder = new TextDecoder();

testOnLoopback(
  "a new member with another state machine, or a faulty one, ends, harms nobody, and joins with the right one",
  async () => {
    const [peerPort, port = 0, newPeerPort = 0, newPort = 0] = freePorts(HOST, 4);
    const toml = `[[nodes]]\nid = 1\nhost = "${HOST}"\npeer_port = ${peerPort}\nclient_port = ${port}\n`;
    const config = parseClusterConfig(toml, "the test");
    const directory = Deno.makeTempDirSync({ prefix: "drafty-machine-" });
    const running: RunningNode[] = [];
    async function start(name: string, options: Partial<NodeOptions>): Promise<RunningNode> {
      const node = await startNode({
        config,
        node: 2,
        dataDirectory: `${directory}/${name}`,
        log() {},
        ...options,
      });
      running.push(node);
      return node;
    }
    try {
      await start("first", { node: 1, machine: new Counter() });
      using client = new DraftyClient({ servers: [{ host: HOST, port }], timeoutMs: 20_000 });
      await client.submit("5");
      await client.register(2, { host: HOST, peerPort: newPeerPort, clientPort: newPort });
      const members = await client.members();
      const roleOfNew = async () => (await client.members()).members.find(({ id }) => id === 2)?.role;

      const { error, reason } = await (await start("wrong", { members })).ended;
      assertEquals([error?.code, await roleOfNew()], ["foreignCluster", "learner"]);
      assertMatch(
        reason,
        /^node 2 runs the state machine "key-value", and most voters "counter"; .* holds no entry, so move it/,
      );

      const faulty = Object.assign(new Counter(), { apply: () => new Uint8Array() });
      const end = await (await start("right", { members, machine: faulty })).ended;
      assertEquals([end.error?.code, await roleOfNew()], ["diverged", "learner"]);
      const warnings = async () => (await client.explain()).warnings ?? [];
      assertMatch(
        `${await warnings()}`,
        /^it has told node 2 to stop: that state differs .* since entry \d+$/,
      );

      const machine = new Counter();
      await start("right", { members, machine });
      while (await roleOfNew() !== "voter") await pause(20);
      assertEquals(decoder.decode((await client.submit("2")).result), "7");
      while (decoder.decode(machine.query()[0]) !== "7") await pause(20);
      while ((await warnings()).length > 0) await pause(20);
    } finally {
      await Promise.all(running.map((node) => node.stop()));
      Deno.removeSync(directory, { recursive: true });
    }
  },
);

Deno.test("a node of another machine is told to keep its directory if that holds any entry", () => {
  const options = { node: 2, dataDirectory: "data/2" } as NodeOptions;
  const { message } = withAnotherMachine(options, { own: "key-value", theirs: "counter", hasEntries: true });
  assertMatch(message, /data\/2 is only for "key-value": keep it/);
});
