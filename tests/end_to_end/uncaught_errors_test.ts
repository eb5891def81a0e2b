/** How a node ends after an error that nobody caught. */
import { fileURLToPath } from "node:url";
import { assertEquals, assertMatch } from "@std/assert";
import { clusterToml } from "../../src/cli/commands/demo/local_cluster.ts";
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import { withCluster } from "../chaos/cluster.ts";
import { draftyCommand } from "../chaos/node_process.ts";
import { testOnProcesses } from "../chaos/registration.ts";
import { PATIENCE_MS } from "../chaos/waiting.ts";
import { type BUGS, FLOODING_SIGNAL } from "./buggy_node.ts";

const PROGRAM = fileURLToPath(new URL("buggy_node.ts", import.meta.url));

const LAST_WORDS: Record<keyof typeof BUGS, RegExp> = {
  SIGVTALRM: /thrown in a timer$/,
  SIGURG: /rejected$/,
  SIGALRM: /HTTP.*null/,
};

testOnProcesses(
  "after an error that nobody caught, a node says so in its log and ends with 70",
  async () => {
    await withCluster({ nodeCount: 1, hasHttp: true }, async (cluster) => {
      const node = cluster.node(1);
      node.program = PROGRAM;
      await node.terminate();
      for (const [signal, words] of Object.entries(LAST_WORDS)) {
        await node.start();
        const ended = node.ended();
        Deno.kill(node.pid, signal as Deno.Signal);
        assertEquals(await ended, 70, node.lastLines());
        const last = node.logged({ event: "stopped", code: "internal" }).at(-1) ?? "";
        assertMatch(last, words);
      }
    });
  },
);

testOnProcesses("it ends so too if nobody reads its log", async () => {
  using stack = new DisposableStack();
  const folder = Deno.makeTempDirSync({ prefix: "drafty-uncaught-" });
  stack.defer(() => Deno.removeSync(folder, { recursive: true }));
  const config = `${folder}/cluster.toml`;
  Deno.writeTextFileSync(config, clusterToml(1, freePorts("127.0.0.1", 2)));
  const node = draftyCommand(["--node", "1", "--config", config, "--data", folder], PROGRAM).spawn();
  stack.adopt(setTimeout(() => node.kill("SIGKILL"), PATIENCE_MS), clearTimeout);
  for await (const _ of node.stdout) break; // it listens
  node.kill(FLOODING_SIGNAL);
  const { code } = await node.status;
  await node.stderr.cancel();
  assertEquals(code, 70);
});
