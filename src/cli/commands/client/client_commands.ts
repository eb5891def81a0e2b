/**
 * The part of the command table that also runs as `drafty client COMMAND` and in the REPL.
 *
 * @module
 */
import type { Option } from "../../arguments.ts";
import { type CommandText, CONFIG_OPTION } from "../../command.ts";
import { LEASE_COMMANDS } from "../lock/lease_commands.ts";
import { QUEUE_COMMANDS } from "../queue/queue_commands.ts";
import type { ClientCommand } from "./client_context.ts";
import { CA_OPTION, INSECURE_OPTION, TOKEN_FILE_OPTION } from "./credentials.ts";
import { HISTORY_COMMANDS } from "./history_commands.ts";
import { GUID, KEY_COMMANDS, LONG_TIMEOUT_MS, STALE } from "./store_commands.ts";

/** The options of every request. */
export const REQUEST_OPTIONS: readonly Option[] = [
  CONFIG_OPTION,
  { name: "node", value: "N", summary: "contact this node first (default: any reachable node)" },
  {
    name: "server",
    value: "HOST:PORT",
    variable: "DRAFTY_SERVER",
    summary:
      "connect to these addresses, separated by commas (default: DRAFTY_SERVER, or the configured nodes)",
  },
  CA_OPTION,
  TOKEN_FILE_OPTION,
  INSECURE_OPTION,
  { name: "timeout", value: "TIME", summary: "how long to keep retrying, such as 500ms or 1m (default: 5s)" },
  { name: "polite", summary: "use the courteous classroom wording" },
  { name: "json", summary: "print results and errors as JSON" },
];

/** A command's own options, plus the shared ones if it is a client command. */
export function acceptedOptions(command: CommandText): readonly Option[] {
  return "loadAction" in command ? [...command.options, ...REQUEST_OPTIONS] : command.options;
}

const ESCAPED_BYTES: Option = {
  name: "escaped",
  summary: "interpret \\xNN as a byte and \\\\ as a backslash",
};

const machine = () => import("./machine_actions.ts");
const members = () => import("../cluster/member_actions.ts");

export const CLIENT_COMMANDS: readonly ClientCommand[] = [
  ...KEY_COMMANDS,
  ...HISTORY_COMMANDS,
  ...LEASE_COMMANDS,
  ...QUEUE_COMMANDS,
  {
    name: "submit",
    group: "custom",
    summary: "submit a command to a custom state machine",
    parameters: ["COMMAND"],
    options: [ESCAPED_BYTES, GUID],
    details:
      `The command is applied at most once, even if it is retried. Unprintable bytes in the result are shown as
\\xNN, and an empty result as OK.`,
    examples: ["drafty submit 5", "drafty submit --escaped '\\x00\\x01'"],
    loadAction: async () => (await machine()).submit,
  },
  {
    name: "query",
    group: "custom",
    summary: "query a custom state machine",
    parameters: ["QUERY"],
    options: [ESCAPED_BYTES, STALE],
    details: `Prints one result per line, or one array with --json.`,
    examples: ["drafty query ''", "drafty query sum --stale"],
    loadAction: async () => (await machine()).query,
  },
  {
    name: "putrnd",
    group: "keys",
    summary: "put a random three-letter key with a value from 0 to 999",
    parameters: ["[N]"],
    options: [],
    examples: ["drafty putrnd", "drafty putrnd 2"],
    loadAction: async () => (await import("./key_actions.ts")).putRandom,
  },
  {
    name: "ping",
    group: "cluster",
    summary: "print a node's ID, its role and the current leader",
    parameters: ["[N]"],
    options: [],
    examples: ["drafty ping 2", "drafty ping --server 127.0.0.1:9001 --timeout 500ms"],
    loadAction: async () => (await members()).ping,
  },
  {
    name: "status",
    group: "cluster",
    summary: "show the status of every node",
    parameters: [],
    options: [{
      name: "watch",
      summary: "refresh every second until q or Ctrl-C",
    }, {
      name: "wait",
      value: "CONDITION",
      summary: "wait up to --timeout for a condition: healthy or leader",
    }],
    details: `A cluster is healthy when it has a leader and all other nodes are up-to-date followers.

Exit codes: 0 success, 7 token rejected or wrong cluster, 8 no leader or --wait timed out.`,
    examples: [
      "drafty status",
      "drafty status --watch",
      "drafty status --wait healthy --timeout 1m",
      "drafty status --json",
    ],
    loadAction: async () => (await import("../cluster/status_command.ts")).status,
  },
  {
    name: "explain",
    group: "cluster",
    summary: "diagnose the cluster's state in plain English",
    parameters: ["[ID]"],
    options: [],
    details:
      `Queries every node and explains which one is the leader, or why there is none, and what is blocking
progress. With ID or --node, explains that node. --timeout applies to each node and defaults to 1s.

Exit codes: 0 success, 2 usage error, 3 configuration error, 7 token rejected or wrong cluster, 8 no node
reachable.`,
    examples: ["drafty explain", "drafty explain 3"],
    loadAction: async () => (await import("../cluster/explain_command.ts")).explain,
    // Needs no shared client, so --node may name any member, even with --server.
    load: async () => (await import("../cluster/explain_command.ts")).runExplain,
  },
  {
    name: "member list",
    aliases: ["members"],
    group: "members",
    summary: "list the members with their addresses and roles",
    parameters: [],
    options: [],
    examples: ["drafty member list"],
    loadAction: async () => (await members()).members,
  },
  {
    name: "member add",
    aliases: ["register"],
    group: "members",
    summary: "add a member",
    parameters: ["ID", "HOST:PEER:CLIENT"],
    options: [],
    details:
      `HOST is the node's advertised address; PEER and CLIENT are its ports. Append :HTTP if it has an HTTP port.
Start the node with drafty serve --join. It joins as a learner and is promoted to voter once it has caught
up.`,
    examples: ["drafty member add 4 127.0.0.1:8004:9004"],
    loadAction: async () => (await members()).register,
  },
  {
    name: "member remove",
    aliases: ["deregister"],
    group: "members",
    destructive: true,
    summary: "remove a member",
    parameters: ["ID"],
    options: [],
    details: `If the removed node is running, it shuts down.`,
    examples: ["drafty member remove 4"],
    loadAction: async () => (await members()).deregister,
  },
  {
    name: "member update",
    aliases: ["move"],
    group: "members",
    destructive: true,
    summary: "change a member's advertised address",
    parameters: ["ID", "HOST:PEER:CLIENT"],
    options: [],
    examples: ["drafty member update 4 10.0.1.4:8004:9004"],
    loadAction: async () => (await members()).move,
  },
  {
    name: "leader transfer",
    aliases: ["transfer"],
    group: "members",
    summary: "transfer leadership to another node",
    parameters: ["[ID]"],
    options: [],
    details:
      `ID defaults to the most up-to-date voter. If the transfer fails, the current leader stays and the exit
code is 1.`,
    examples: ["drafty leader transfer 2"],
    loadAction: async () => (await members()).transfer,
  },
  {
    name: "snapshot",
    group: "cluster",
    summary: "take a Raft snapshot on a node and compact its log",
    parameters: [],
    options: [],
    timeoutMs: LONG_TIMEOUT_MS,
    examples: ["drafty snapshot --node 2"],
    loadAction: async () => (await members()).snapshot,
  },
];
