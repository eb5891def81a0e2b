/**
 * `drafty serve`, which also runs when the first argument is an option: `drafty --node 1`.
 *
 * @module
 */
import { defineCommand } from "../../command.ts";
import { SERVE_OPTIONS } from "./serve_options.ts";
import { StopSignals } from "./stop_signals.ts";

export default [defineCommand({
  name: "serve",
  summary: "run a node",
  handlesSignals: true,
  options: SERVE_OPTIONS,
  usage: ["serve --node N [OPTIONS]"],
  exclusive: [["newCluster", "rejoin"]],
  details:
    `drafty --node N is short for drafty serve --node N. The node logs to standard error. On SIGINT (Ctrl-C) or
SIGTERM it transfers leadership if it is the leader, then exits with code 0. If it logs to a terminal, it
does the same when that terminal closes.

Flags override DRAFTY_* variables, which override the file; see drafty help config. DRAFTY_NODE can also
be the name of a StatefulSet pod: drafty-0 is node 1.

To add a member, run drafty member add and start the node with --join, in either order. It becomes a voter
once it has caught up. A removed member exits with code 7. To change a node's address, start it with
--listen and run drafty member update.

A node with an empty data directory cannot tell whether it is new or has lost its disk, so it checks with
its peers before voting. A new cluster therefore needs all its nodes running, or a quorum with --new-cluster.
Unless every host is a loopback address, it then waits for drafty bootstrap. A node with a damaged or copied
directory also checks with its peers, and if the quorum depends on copies, they wait for drafty resume.`,
  examples: [
    "drafty --node 1",
    "drafty serve --node 2 --server-msgs",
    "drafty serve --node 3 --config /etc/drafty/cluster.toml --data /var/lib/drafty",
    "drafty serve --node 4 --join 127.0.0.1:9001",
  ],
  async run({ args }): Promise<number> {
    // Install the signal handlers before the slow import below. As PID 1 in a container, this process would
    // ignore a SIGTERM that arrived before it had a handler.
    const signals = new StopSignals();
    return await (await import("./node_command.ts")).runNode(args, signals);
  },
})];
