/** How a node ends after an error that nobody caught. */
import { fileURLToPath } from "node:url";
import { assertEquals, assertMatch } from "@std/assert";
import { withCluster } from "../chaos/cluster.ts";
import { testOnProcesses } from "../chaos/registration.ts";
import type { BUGS } from "./buggy_node.ts";

const LAST_WORDS: Record<keyof typeof BUGS, RegExp> = {
  SIGVTALRM: /thrown in a timer$/,
  SIGURG: /rejected$/,
  SIGALRM: /in the thread of the HTTP port: .*null/,
};

testOnProcesses(
  "after an error that nobody caught, a node says so in its log and ends with 70",
  async () => {
    await withCluster({ nodeCount: 1, hasHttp: true }, async (cluster) => {
      const node = cluster.node(1);
      node.program = fileURLToPath(new URL("buggy_node.ts", import.meta.url));
      await node.terminate();
      for (const [signal, words] of Object.entries(LAST_WORDS)) {
        await node.start();
        const ended = node.ended();
        Deno.kill(node.pid, signal as Deno.Signal);
        assertEquals(await ended, 70, node.lastLines());
        const last = node.log.findLast((line) => line.includes(" ends: ")) ?? "";
        assertMatch(last, /node 1 ends: internal error, please report it: /);
        assertMatch(last, words);
      }
    });
  },
);
