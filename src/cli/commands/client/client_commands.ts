/**
 * The table of the requests to a cluster: `drafty client COMMAND`.
 *
 * @module
 */
import type { Option } from "../../arguments.ts";
import type { ClientCommand } from "./client_context.ts";
import { INSECURE_OPTION, TOKEN_FILE_OPTION } from "./credentials.ts";
import { GUID, LONG_TIMEOUT_MS, STALE, STORE_COMMANDS } from "./store_commands.ts";

/** The options of every request. */
export const REQUEST_OPTIONS: readonly Option[] = [
  {
    name: "config",
    value: "FILE",
    summary: "the cluster; by default ./cluster.toml, else three nodes on 127.0.0.1",
  },
  { name: "node", value: "N", summary: "ask this node first; by default any that can be reached" },
  { name: "server", value: "HOST:PORT", summary: "ask this address first, without a configuration" },
  TOKEN_FILE_OPTION,
  INSECURE_OPTION,
  { name: "timeout", value: "TIME", summary: "how long to try, such as 500ms, 5s (the default) or 1m" },
  { name: "polite", summary: "answer with courtesy; so does a cluster whose configuration asks for it" },
  { name: "json", summary: "print one JSON value, errors too" },
];

const ESCAPED_BYTES: Option = {
  name: "escaped",
  summary: "\\xNN stands for a byte that is no text, \\\\ for a backslash",
};

const machine = () => import("./machine_actions.ts");
const members = () => import("../cluster/member_actions.ts");

export const CLIENT_COMMANDS: readonly ClientCommand[] = [
  ...STORE_COMMANDS,
  {
    name: "submit",
    summary: "give a command to the state machine that the cluster runs, and print its result",
    parameters: ["COMMAND"],
    options: [ESCAPED_BYTES, GUID],
    details:
      `For clusters that run another state machine than the key-value store. It is done once, however often it had to be
sent. What is no printable text is shown as \\xNN; OK stands for a result of no bytes.`,
    examples: ["drafty client submit 5", "drafty client submit --escaped '\\x00\\x01'"],
    load: async () => (await machine()).submit,
  },
  {
    name: "query",
    summary: "ask that state machine, and print its answers",
    parameters: ["QUESTION"],
    options: [ESCAPED_BYTES, STALE],
    details: "Each answer is a line; in JSON it is one array.",
    examples: ["drafty client query ''", "drafty client query sum --stale"],
    load: async () => (await machine()).query,
  },
  {
    name: "putrnd",
    summary: "put a random three-letter key with a value from 0 to 999",
    parameters: ["[N]"],
    options: [],
    examples: ["drafty client putrnd", "drafty client putrnd 2"],
    load: async () => (await import("./key_actions.ts")).putRandom,
  },
  {
    name: "ping",
    summary: "ask a node who it is and who leads",
    parameters: ["[N]"],
    options: [],
    examples: ["drafty client ping 2", "drafty client --server 127.0.0.1:9001 --timeout 500ms ping"],
    load: async () => (await members()).ping,
  },
  {
    name: "status",
    summary: "show how all nodes are",
    parameters: [],
    options: [{
      name: "watch",
      summary: "draw the cluster again every second, until q or Ctrl-C",
    }, {
      name: "wait",
      value: "WHAT",
      summary:
        "wait until all is well (healthy), or until somebody leads (leader), for as long as --timeout says",
    }],
    details:
      `All is well when one node leads, all others follow, and each has what was committed a moment ago. The exit
code is 8 if nobody leads, or if what is waited for has not come. It is 7 if only nodes of another cluster answer.`,
    examples: [
      "drafty client status",
      "drafty client status --watch",
      "drafty client status --wait healthy --timeout 1m",
      "drafty client --json status",
    ],
    load: async () => (await import("../cluster/status_command.ts")).status,
  },
  {
    name: "explain",
    summary: "say who leads and why, or why nobody does, and what waits for what",
    parameters: ["[ID]"],
    options: [],
    details: "The same as drafty explain; with a number, what this node does.",
    examples: ["drafty client explain", "drafty client explain 3"],
    load: async () => (await import("../cluster/explain_command.ts")).explain,
  },
  {
    name: "members",
    summary: "show who the members of the cluster are, and where they are found",
    parameters: [],
    options: [],
    examples: ["drafty client members"],
    load: async () => (await members()).members,
  },
  {
    name: "register",
    summary: "add a node",
    parameters: ["ID", "HOST:PEER:CLIENT"],
    options: [],
    details:
      `HOST is where the others find it, PEER its port for nodes and CLIENT its port for clients; :HTTP behind them is the
one for clients of Deno KV, if it has such. It is a learner first, and becomes a voter by itself when it has caught up.
Start it with --join.`,
    examples: ["drafty client register 4 127.0.0.1:8004:9004"],
    load: async () => (await members()).register,
  },
  {
    name: "deregister",
    destructive: true,
    summary: "remove a member",
    parameters: ["ID"],
    options: [],
    details: "A node that runs is told so, and ends.",
    examples: ["drafty client deregister 4"],
    load: async () => (await members()).deregister,
  },
  {
    name: "move",
    destructive: true,
    summary: "tell the others that a member is found elsewhere now",
    parameters: ["ID", "HOST:PEER:CLIENT"],
    options: [],
    examples: ["drafty client move 4 10.0.1.4:8004:9004"],
    load: async () => (await members()).move,
  },
  {
    name: "transfer",
    summary: "let another node lead",
    parameters: ["[ID]"],
    options: [],
    details:
      `Without an id, the voter that is furthest ahead. The exit code is 1 if it does not come to lead; then the old
leader goes on.`,
    examples: ["drafty client transfer 2"],
    load: async () => (await members()).transfer,
  },
  {
    name: "snapshot",
    summary: "let a node take a snapshot now, and remove the log before it",
    parameters: [],
    options: [],
    timeoutMs: LONG_TIMEOUT_MS,
    examples: ["drafty client snapshot --node 2"],
    load: async () => (await members()).snapshot,
  },
];
