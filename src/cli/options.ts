/**
 * Options that several commands share. A flag means the same in every command.
 *
 * @module
 */
import { parsePointText } from "../formats/input.ts";
import { type Arguments, flag, option } from "./arguments.ts";
import { duration, HOUR_MS, integer, listOf, parseGuid, parseNodeId, parseServerAddress } from "./values.ts";

export const JSON_OUTPUT = flag("print results and errors as JSON");
export const YES = { ...flag("skip the confirmation prompt"), destructive: true };
export const CONFIG = {
  ...option("FILE", "cluster configuration (default: ./cluster.toml, or three nodes on 127.0.0.1)"),
  variable: "DRAFTY_CONFIG",
};

export const CREDENTIAL_OPTIONS = {
  ca: option("FILE", "use TLS and trust this CA (default: DRAFTY_TLS_CA, or tls.ca in the configuration)"),
  tokenFile: option("FILE", "read the access token from a file (default: DRAFTY_TOKEN or DRAFTY_TOKEN_FILE)"),
  insecure: { ...flag("allow sending the token without TLS to a non-loopback host"), destructive: true },
};

/** The options of every client command. */
export const CLIENT_OPTIONS = {
  config: CONFIG,
  node: option("N", "contact this node first; with --stale, only this node (default: any)", parseNodeId),
  server: {
    ...option(
      "HOST[:PORT],...",
      "nodes to connect to (default: DRAFTY_SERVER, or the configured ones)",
      listOf(parseServerAddress),
    ),
    variable: "DRAFTY_SERVER",
  },
  ...CREDENTIAL_OPTIONS,
  timeout: option(
    "TIME",
    "how long to keep retrying (default: 5s; 10m for backup, import, export, revert and snapshot)",
    duration(1, HOUR_MS),
  ),
  polite: flag("use the courteous classroom wording"),
  json: JSON_OUTPUT,
};
export type ClientArguments = Arguments<typeof CLIENT_OPTIONS & { guid: typeof GUID }>;

export const GUID = option("HEX", "idempotency key (32 hex digits): a retry is not applied again", parseGuid);
export const STALE = flag("read one node's state without a quorum check, and report how stale it may be");
export const DATABASE = option("NAME", "use this database instead of the plain keys");
export const LIMIT = option("N", "stop after this many results", integer(1));

/** How keys are written on the command line. */
export const KEY_OPTIONS = {
  db: option("NAME", 'database (default: the plain keys, or "default" for a key that starts with [)'),
  native: flag("treat the key as a plain key even if it starts with ["),
  escaped: flag("in keys and a state machine's input, interpret \\xNN as a byte and \\\\ as a backslash"),
};
export type KeyArguments = Arguments<typeof KEY_OPTIONS>;

/** Explains the forms of a key argument. */
export const TUPLES =
  `A key that starts with [ is a Deno KV tuple key, written as JSON: '["users",1]'. Use {"bigint":"7"} and
{"hex":"00ff"} for bigint and binary parts. With --db, users/1 means '["users","1"]'.`;

/** Defines an option whose value is a point in history: a version or a revision. */
export function pointOption(summary: string) {
  return option("POINT", summary, (text, source) => parsePointText(source, text));
}
