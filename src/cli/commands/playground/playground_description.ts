/**
 * The command table entry for `drafty playground`, kept separate so that other commands do not load it.
 *
 * @module
 */
import type { Command } from "../../command.ts";

export const PLAYGROUND_COMMAND: Command = {
  name: "playground",
  group: "tools",
  summary: "explore Raft in a browser, on a simulated cluster",
  usage: [
    "playground [--host HOST] [--port PORT]",
    "playground [--seed S] [--scenario NAME] [--bug NAME] [--nodes N] [--storm]",
    "playground --out DIR",
  ],
  options: [
    { name: "host", value: "HOST", summary: "address to listen on (default: 127.0.0.1)" },
    {
      name: "port",
      value: "PORT",
      summary: "port to listen on (default: 9300, or a free one if that is taken)",
    },
    { name: "out", value: "DIR", summary: "write static files for any web server, and exit" },
    { name: "seed", value: "S", summary: "open the simulator's run with this seed" },
    { name: "scenario", value: "NAME", summary: "open one of the simulator's scenarios" },
    { name: "bug", value: "NAME", summary: "open one of the simulator's known bugs" },
    { name: "nodes", value: "N", summary: "the run's cluster size" },
    { name: "storm", summary: "the run has a fault storm" },
  ],
  details:
    `Serves a page that runs the real node and client code on a simulated network. Crash nodes, cut links, switch
on bugs, and step forwards and backwards. Everything runs in the browser; no real cluster is involved.

The options that select a run are those of deno task sim in a source checkout. The page reports invalid ones.`,
  examples: [
    "drafty playground",
    "drafty playground --host 0.0.0.0",
    "drafty playground --seed 42",
    "drafty playground --out site",
  ],
  load: async () => (await import("./playground_command.ts")).runPlayground,
};
