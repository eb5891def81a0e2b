/**
 * `drafty serve`, which also runs when the first argument is an option: `drafty --node 1`.
 *
 * @module
 */
import { type Arguments, flag, option } from "../../arguments.ts";
import { defineCommand } from "../../command.ts";
import { CONFIG } from "../../options.ts";
import { oneOf, parseMemberAddress, parseOwnNodeId, parseServerAddress } from "../../values.ts";
import { StopSignals } from "./stop_signals.ts";

/** The options that `drafty config` also takes. */
export const NODE_SETTINGS = {
  node: { ...option("N", "ID of the node to run", parseOwnNodeId), variable: "DRAFTY_NODE" },
  config: CONFIG,
  nodes: option("LIST", "the cluster's nodes, separated by commas: [ID=]HOST[:PEER:CLIENT[:HTTP]]"),
  set: {
    ...option(
      "KEY=VALUE",
      "override a setting, such as cluster.id=shop; repeatable",
      (text) => text.split("\0"),
    ),
    repeatable: true,
  },
  data: {
    ...option("DIR", "store data in DIR/N (default: storage.directory in the configuration)"),
    variable: "DRAFTY_DATA",
  },
  join: {
    ...option(
      "HOST:CLIENT",
      "join a running cluster through this member's client address",
      parseServerAddress,
    ),
    variable: "DRAFTY_JOIN",
  },
  listen: {
    ...option(
      "HOST:PEER:CLIENT",
      "override the listen address and ports; append :HTTP for the HTTP port",
      parseMemberAddress,
    ),
    variable: "DRAFTY_LISTEN",
  },
  insecure: {
    ...flag(
      "listen on non-loopback addresses without TLS and tokens; anyone who can connect has full access",
    ),
    destructive: true,
  },
  log: {
    ...option(
      "FORMAT",
      "pretty (a summary; the default on a terminal), text or json",
      oneOf(["pretty", "text", "json"]),
    ),
    variable: "DRAFTY_LOG",
  },
  logLevel: {
    ...option(
      "LEVEL",
      "error, warn, info (default) or debug; SIGUSR2 toggles debug",
      oneOf(["error", "warn", "info", "debug"]),
    ),
    variable: "DRAFTY_LOG_LEVEL",
  },
};

const OPTIONS = {
  ...NODE_SETTINGS,
  tokenFile: option("FILE", "token for --join (default: DRAFTY_TOKEN or DRAFTY_TOKEN_FILE)"),
  newCluster: {
    ...flag("bootstrap a new cluster with a quorum instead of waiting for every node"),
    destructive: true,
  },
  rejoin: {
    ...flag(
      "use after restoring a disk or VM snapshot, until the node has rejoined; it won't vote before then",
    ),
    destructive: true,
  },
  serverMsgs: flag("log every peer message"),
  clientMsgs: flag("log every client request and response"),
  polite: flag("use the courteous classroom wording for those messages"),
  console: flag("open the node's console on this terminal, and enable drafty console"),
};

export type ServeArguments = Arguments<typeof OPTIONS>;

export default [defineCommand({
  name: "serve",
  summary: "run a node",
  handlesSignals: true,
  options: OPTIONS,
  usage: ["serve --node N [OPTIONS]"],
  exclusive: [["newCluster", "rejoin"]],
  details:
    `drafty --node N is short for drafty serve --node N. The node logs to standard error. On SIGINT (Ctrl-C) or
SIGTERM it transfers leadership if it is the leader, then exits with code 0.

Flags override DRAFTY_* variables, which override the file; see drafty help config. DRAFTY_NODE can also
be the name of a StatefulSet pod: drafty-0 is node 1.

To add a member, run drafty member add and start the node with --join, in either order. It becomes a voter
once it has caught up. A removed member exits with code 7. To change a node's address, start it with
--listen and run drafty member update.

A node with an empty data directory cannot tell whether it is new or has lost its disk, so it checks with
its peers before voting. A cluster therefore bootstraps once all its nodes are running, or once a quorum
has been started with --new-cluster. A node with a damaged or copied directory also checks with its peers.`,
  examples: [
    "drafty --node 1",
    "drafty serve --node 2 --server-msgs",
    "drafty serve --node 3 --config /etc/drafty/cluster.toml --data /var/lib/drafty",
    "drafty serve --node 4 --join 127.0.0.1:9001",
  ],
  async run({ args }): Promise<number> {
    // Install the handlers before the slow import below (see `stop_signals.ts`).
    const signals = new StopSignals();
    return await (await import("./node_command.ts")).runNode(args, signals);
  },
})];
