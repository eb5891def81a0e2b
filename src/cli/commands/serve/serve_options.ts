/**
 * The options of a node.
 *
 * @module
 */
import { type Arguments, flag, option } from "../../arguments.ts";
import { CONFIG } from "../../options.ts";
import { oneOf, parseMemberAddress, parseOwnNodeId, parseServerAddress } from "../../values.ts";
import { LOG_LEVELS } from "../../../runtime/mod.ts";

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
      oneOf(LOG_LEVELS),
    ),
    variable: "DRAFTY_LOG_LEVEL",
  },
};

export const SERVE_OPTIONS = {
  ...NODE_SETTINGS,
  tokenFile: option("FILE", "token for --join (default: DRAFTY_TOKEN or DRAFTY_TOKEN_FILE)"),
  newCluster: {
    ...flag("let a quorum bootstrap a new cluster instead of waiting for every node"),
    destructive: true,
  },
  rejoin: {
    ...flag(
      "use after restoring a disk or VM snapshot, until the node has rejoined; it won't vote before then",
    ),
    destructive: true,
  },
  serverMsgs: flag("log peer messages, except heartbeats"),
  clientMsgs: flag("log every client request and response"),
  polite: flag("use the courteous classroom wording for those messages"),
  console: flag("open the node's console on this terminal, and enable drafty console"),
};

export type ServeArguments = Arguments<typeof SERVE_OPTIONS>;
