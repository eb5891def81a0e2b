/**
 * The key-value commands of the table in `client_commands.ts`.
 *
 * @module
 */
import type { Option } from "../../arguments.ts";
import { YES_OPTION } from "../../command.ts";
import type { ClientCommand } from "./client_context.ts";

export const GUID: Option = {
  name: "guid",
  value: "HEX",
  summary: "idempotency key (32 hex digits): a retry with the same one is not applied again",
};
export const ESCAPED: Option = {
  name: "escaped",
  summary: "in keys, interpret \\xNN as a byte and \\\\ as a backslash",
};
export const STALE: Option = {
  name: "stale",
  summary: "read the node's local state without a quorum check, and report how stale it may be",
};
const LOCAL_READ: Option = { name: "stale", summary: "read the node's local state without a quorum check" };

export const DB: Option = {
  name: "db",
  value: "NAME",
  summary: 'database (default: the plain keys, or "default" for a key that starts with [)',
};
export const DATABASE: Option = {
  name: "db",
  value: "NAME",
  summary: "use this database instead of the plain keys",
};
export const NATIVE: Option = {
  name: "native",
  summary: "treat the key as a plain key even if it starts with [",
};
const AT: Option = {
  name: "at",
  value: "POINT",
  summary: "read as of a past version or revision (see drafty help history)",
};
const AS: Option = {
  name: "as",
  value: "KIND",
  summary: "value encoding: text, json, bytes or u64 (default: bytes, or text for tuple keys)",
};
const TTL: Option = {
  name: "ttl",
  value: "TIME",
  summary: "expire the key after this long, not counting time without a leader",
};
const IF_VERSION: Option = {
  name: "if-version",
  value: "VERSION",
  summary: "compare-and-swap: exit with code 1 unless the key has this version (see get --print-version)",
};
/** Explains the forms of a key argument. */
const TUPLES =
  `A key that starts with [ is a Deno KV tuple key, written as JSON: '["users",1]'. Use {"bigint":"7"} and
{"hex":"00ff"} for bigint and binary parts. With --db, users/1 means '["users","1"]'.`;

const LOCK_OPTIONS: readonly Option[] = [
  {
    name: "wait",
    value: "TIME",
    summary:
      "exit with code 8 if not acquired in time; 0s tries once (default: --timeout if set, otherwise no limit)",
  },
  {
    name: "ttl",
    value: "TIME",
    summary: "lease TTL: how long others wait if this host fails (default: 10s)",
  },
  DATABASE,
];
const LOCKS =
  `Exits with the program's exit code, 8 if the wait timed out, or 9 if the lock was lost. When the lock is
lost, the program and its descendants receive SIGTERM, then SIGKILL. If drafty dies, even by SIGKILL, a
guard process kills them. Other signals are forwarded, and the lock is held until the program exits.

The program can outlive the lock if drafty is stopped (SIGSTOP), if the guard is killed too, or if it
daemonizes. To detach from a terminal, use setsid rather than nohup.`;

/** For commands that may read or write the entire store. */
export const LONG_TIMEOUT_MS = 10 * 60_000;

const entries = () => import("./entry_actions.ts");
const keys = () => import("./key_actions.ts");

export const KEY_COMMANDS: readonly ClientCommand[] = [
  {
    name: "put",
    group: "keys",
    summary: "set the value of a key",
    parameters: ["K", "[V]"],
    options: [
      { name: "from", value: "FILE", summary: "read the value from a file" },
      { name: "if-absent", summary: "exit with code 1 if the key already exists" },
      IF_VERSION,
      TTL,
      AS,
      DB,
      NATIVE,
      ESCAPED,
      GUID,
    ],
    details:
      `Quote a value that contains spaces, or use set. If V is "-", the value is read from standard input and may
be binary. Put -- before a key or value that starts with a dash.

${TUPLES}`,
    examples: [
      "drafty put colour green",
      "drafty put photo --from photo.jpg",
      "date | drafty put now -",
      "drafty put -- --flag value",
      "drafty put leader me --if-absent --ttl 10s",
      'drafty put \'["users",1]\' \'{"name":"ada"}\' --as json',
    ],
    loadAction: async () => (await keys()).put,
  },
  {
    name: "set",
    group: "keys",
    summary: "like put, but join the remaining arguments into the value",
    parameters: ["K", "V..."],
    options: [ESCAPED, GUID],
    details: `The arguments are joined with single spaces.`,
    examples: ["drafty set motto slow is smooth"],
    loadAction: async () => (await keys()).set,
  },
  {
    name: "get",
    group: "keys",
    summary: "print the value of a key",
    parameters: ["K"],
    options: [
      { name: "raw", summary: "print the exact bytes, without a trailing newline" },
      { name: "out", value: "FILE", summary: "write the value to a file" },
      {
        name: "print-version",
        summary: "print the key's version (20 hex digits) instead of its value",
      },
      AT,
      DB,
      NATIVE,
      ESCAPED,
      STALE,
    ],
    details:
      `Exits with code 1 if the key does not exist. With --json, a key or value that is not valid UTF-8 is
printed as {"hex":"ff00"}.

${TUPLES}`,
    examples: [
      "drafty get colour",
      "drafty get photo --out photo.jpg",
      "drafty get colour --stale",
      "drafty get colour --at 42",
      "drafty get colour --print-version",
      "drafty get '[\"users\",1]'",
    ],
    loadAction: async () => (await entries()).get,
  },
  {
    name: "mget",
    group: "keys",
    summary: "print several keys and their values",
    parameters: ["K..."],
    longRunning: true,
    options: [DB, NATIVE, ESCAPED, LOCAL_READ],
    details:
      `Up to ten keys are read at one point in time. Missing keys are omitted, and the exit code is then 1.`,
    examples: ["drafty mget colour motto"],
    loadAction: async () => (await import("./list_action.ts")).getMany,
  },
  {
    name: "increment",
    group: "keys",
    summary: "add to a counter and print its new value",
    parameters: ["K", "[AMOUNT]"],
    options: [TTL, DB, NATIVE, ESCAPED, GUID],
    details:
      `AMOUNT defaults to 1 and may be negative. A missing key counts as 0. --ttl applies only if the key has no
expiry. Overflow or a value that is not an integer is an error, and changes nothing.`,
    examples: ["drafty increment hits --ttl 60s", "drafty increment seats -2"],
    loadAction: async () => (await entries()).increment,
  },
  {
    name: "touch",
    group: "keys",
    summary: "give a key a new TTL without resending its value",
    parameters: ["K"],
    usage: ["touch K --ttl TIME [--if-version VERSION] [--db NAME]"],
    options: [TTL, IF_VERSION, DB, NATIVE, ESCAPED, GUID],
    details:
      `The TTL counts from now, and replaces any expiry or lease. The key gets a new version. Exits with code 1 if it does
not exist. To see the remaining TTL, use drafty get K --json.`,
    examples: ["drafty touch sessions/7 --ttl 30m"],
    loadAction: async () => (await entries()).touch,
  },
  {
    name: "update",
    group: "keys",
    summary: "transform a JSON value with a program, using compare-and-swap",
    parameters: ["K", "COMMAND..."],
    usage: ["update K [--ttl TIME] -- COMMAND..."],
    longRunning: true,
    unavailableInRepl: "the program it runs needs the terminal",
    options: [TTL, DB, NATIVE, ESCAPED],
    details:
      `The program reads the value (null if the key is missing) from standard input and prints the new one. It
runs again after a conflict. If it fails, nothing is changed.`,
    examples: ["drafty update config -- jq '.replicas += 1'"],
    loadAction: async () => (await import("./update_action.ts")).update,
  },
  {
    name: "delete",
    group: "keys",
    destructive: true,
    aliases: ["del"],
    summary: "delete a key, or all keys with a prefix",
    parameters: ["[K]"],
    options: [
      IF_VERSION,
      {
        name: "prefix",
        value: "P",
        summary: "delete all keys with this prefix, atomically",
      },
      { name: "all", summary: "delete every key of the database" },
      DB,
      NATIVE,
      ESCAPED,
      GUID,
    ],
    details: `Exits with code 1 if the key does not exist.

${TUPLES}`,
    examples: [
      "drafty delete colour",
      "drafty delete --escaped '\\xff'",
      "drafty delete --prefix sessions/",
    ],
    loadAction: async () => (await keys()).remove,
  },
  {
    name: "data",
    group: "keys",
    aliases: ["show", "ls"],
    summary: "print all keys and values as of one point in time",
    parameters: [],
    options: [DB, STALE],
    details:
      `Prints one "key = value" line per key, in key order. Unprintable bytes are shown as \\xNN, a newline as
\\n and a backslash as \\\\. u64 values appear as bytes; list decodes them. With --json, prints the same
entries as list.`,
    examples: ["drafty data", "drafty data --json"],
    loadAction: async () => (await keys()).data,
  },
  {
    name: "list",
    group: "keys",
    summary: "list keys and values by prefix or range",
    parameters: ["[PREFIX]"],
    longRunning: true,
    options: [
      { name: "start", value: "K", summary: "start of the range (inclusive)" },
      { name: "end", value: "K", summary: "end of the range (exclusive)" },
      { name: "limit", value: "N", summary: "maximum number of keys" },
      { name: "reverse", summary: "list in descending order" },
      { name: "keys", summary: "print keys only" },
      { name: "count", summary: "print only the number of keys" },
      AT,
      LOCAL_READ,
      DB,
      NATIVE,
      ESCAPED,
    ],
    details:
      `Results are paginated, and each page is a separate read. Use data for a consistent view of all keys.

${TUPLES} A tuple prefix matches the longer tuples that start with it; '[]' matches all.`,
    examples: [
      "drafty list users/",
      "drafty list --start a --end b --keys",
      "drafty list orders/ --reverse --limit 10",
      "drafty list '[\"users\"]' --count",
    ],
    loadAction: async () => (await import("./list_action.ts")).list,
  },
  {
    name: "atomic",
    group: "keys",
    summary: "run a transaction: apply all writes if every check passes",
    parameters: ["[FILE]"],
    options: [DB, NATIVE, ESCAPED, GUID],
    details: `Reads one check or write per line from FILE or standard input:

  check stock 00000000000000070000
  check orders/7 absent
  set stock 41
  set orders/7 "one chair" --ttl 60s
  delete cart
  delete --prefix drafts/
  sum sold 1

Prints the commit version. If a check fails, prints the key's current version and exits with code 1. sum
is signed, and --json prints its results.

min and max operate on u64 values (put --as u64). The input may also be JSON:
{"checks":[{"key":"stock","version":null}],"writes":[{"set":"stock","value":"41"}]}

${TUPLES}`,
    examples: ["drafty atomic order.txt", "echo 'sum hits 1' | drafty atomic -"],
    loadAction: async () => (await import("./atomic_action.ts")).atomic,
  },
  {
    name: "watch",
    group: "keys",
    summary: "stream changes to keys",
    parameters: ["[K...]"],
    unavailableInJsonRepl: "it streams events, but --json allows one line per command",
    longRunning: true,
    options: [
      { name: "prefix", value: "P", summary: "watch all keys with this prefix" },
      { name: "all", summary: "watch all keys" },
      { name: "initial", summary: "print the current contents first, and resynchronize after compaction" },
      {
        name: "after",
        value: "POINT",
        summary: "start after this version or, with history, revision (default: now)",
      },
      { name: "previous", summary: "also print the value that each change replaced; needs history" },
      { name: "limit", value: "N", summary: "exit after this many events" },
      DB,
      NATIVE,
      ESCAPED,
    ],
    details:
      `Prints one line per event (set, deleted or expired) with its version. Events arrive in order and exactly
once, even across failovers. Existing values are printed only with --initial. Their end is reported on
standard error, and with --json by a line of the kind "loaded".

To resume, pass a printed version to --after. Events of one transaction share a version, and --limit or
Ctrl-C can stop between them, so pass the second-to-last version to be sure of missing nothing. Exits with
code 1 if that history has been compacted.

${TUPLES}`,
    examples: [
      "drafty watch colour",
      "drafty watch --prefix config/ --json",
      "drafty watch --all --after 00000000000000070000",
      "drafty watch --prefix config/ --after 42 --previous",
    ],
    loadAction: async () => (await import("./watch_action.ts")).watch,
  },
  {
    name: "lock",
    group: "locks",
    summary: "run a program while holding a distributed lock",
    parameters: ["NAME", "COMMAND..."],
    usage: ["lock NAME [--wait TIME] [--ttl TIME] [--db NAME] -- COMMAND..."],
    longRunning: true,
    options: LOCK_OPTIONS,
    handlesSignals: true,
    unavailableInRepl: "the program it runs needs the terminal",
    details: `${LOCKS}

A paused program cannot notice that it has lost the lock. DRAFTY_FENCING_TOKEN therefore holds a fencing
token, which increases with each holder. The protected resource should reject a token lower than one it
has seen.`,
    examples: [
      "drafty lock deploy -- ./deploy.sh",
      "drafty lock nightly --wait 0s -- make backup",
    ],
    loadAction: async () => (await import("../lock/lock_action.ts")).lock,
  },
  {
    name: "elect",
    group: "locks",
    summary: "campaign in an election and run a program while leader",
    parameters: ["NAME", "COMMAND..."],
    usage: ["elect NAME [--wait TIME] [--ttl TIME] [--db NAME] -- COMMAND..."],
    longRunning: true,
    options: LOCK_OPTIONS,
    handlesSignals: true,
    unavailableInRepl: "the program it runs needs the terminal",
    details:
      `Run it on several hosts: one is elected, and the next takes over when it exits or fails. Use a service
manager to restart it.

${LOCKS}`,
    examples: ["drafty elect scheduler -- ./scheduler"],
    loadAction: async () => (await import("../lock/lock_action.ts")).lock,
  },
  {
    name: "observe",
    group: "locks",
    summary: "print the leader of an election whenever it changes",
    parameters: ["NAME"],
    unavailableInJsonRepl: "it streams events, but --json allows one line per command",
    longRunning: true,
    options: [{ name: "limit", value: "N", summary: "exit after this many lines" }, DATABASE],
    details: `Prints the leader's fencing token and value, or "no leader". Also works for locks.`,
    examples: ["drafty observe scheduler", "drafty observe scheduler --limit 1 --json"],
    loadAction: async () => (await import("./watch_action.ts")).observe,
  },
  {
    name: "backup",
    group: "backup",
    summary: "save a consistent backup of every database",
    parameters: ["FILE"],
    longRunning: true,
    unavailableInRepl: "it would block the prompt while writing",
    options: [{
      name: "stale",
      summary: "save one node's state without a quorum, and report how old it may be",
    }],
    details:
      `Streams a checksummed snapshot from any node while the cluster keeps serving. Requires the admin role. FILE
appears only once the backup is complete; - writes to standard output. Verify it with drafty check. Get
keys back from it with drafty revert, or the whole cluster with drafty restore.`,
    examples: [
      "drafty backup shop.backup",
      "drafty backup - | gzip > shop.backup.gz",
      "drafty backup survivor.backup --stale --node 2",
    ],
    timeoutMs: LONG_TIMEOUT_MS,
    loadAction: async () => (await import("../backup/backup_action.ts")).backUp,
  },
  {
    name: "revert",
    group: "backup",
    destructive: true,
    summary: "return keys to an earlier state, from history or a backup",
    parameters: ["[K]"],
    usage: ["revert (K | --prefix P | --all) [--to WHEN] [--from FILE]"],
    longRunning: true,
    unavailableInRepl: "it asks for confirmation on the terminal",
    options: [
      { name: "prefix", value: "P", summary: "revert all keys with this prefix" },
      { name: "all", summary: "revert all plain keys, or all keys of --db" },
      {
        name: "to",
        value: "WHEN",
        summary: "a revision, a version, an age (10m) or a time (2030-01-31T12:00:00Z)",
      },
      {
        name: "from",
        value: "FILE",
        summary: "a file from drafty backup or, with --db etcd, etcdctl snapshot save",
      },
      { name: "only-missing", summary: "only create keys; change and delete none" },
      { name: "dry-run", summary: "list every affected key, and write nothing" },
      { ...YES_OPTION, summary: "skip the confirmation prompt; required without a terminal" },
      DB,
      NATIVE,
      ESCAPED,
    ],
    timeoutMs: LONG_TIMEOUT_MS,
    details:
      `Shows what it would create, change and delete, and asks first. It then writes new versions, in batches (not
atomically). Keys that changed after the preview are left alone and listed, and the exit code is then 1.
After an interruption, run it again with the revision or file that the preview named.

A key that had a TTL keeps its original deadline. Keys whose deadline has passed and keys with a lease are
skipped and listed.`,
    examples: [
      "drafty revert --prefix orders/ --to 10m",
      "drafty revert colour --to 42 --yes",
      "drafty revert --prefix orders/ --from shop.backup --only-missing",
      "drafty revert --all --db shop --from shop.backup --dry-run",
      "drafty revert --db etcd --prefix /app/ --from etcd.db",
    ],
    loadAction: async () => (await import("../backup/revert_action.ts")).revert,
  },
  {
    name: "export",
    group: "backup",
    summary: "write keys to a JSON Lines file",
    parameters: ["[FILE]"],
    longRunning: true,
    options: [{ name: "db", value: "NAME", summary: "export this database instead of the plain keys" }, {
      name: "everything",
      summary: "export the plain keys and all databases",
    }],
    timeoutMs: LONG_TIMEOUT_MS,
    details: `Writes one JSON object per key, including its expiry time. The plain keys and each database are
individually consistent, but are read at different times. FILE appears only once the export is complete.`,
    examples: ["drafty export --everything backup.jsonl", "drafty export - | gzip > all.gz"],
    loadAction: async () => (await import("../backup/export_action.ts")).exportEntries,
  },
  {
    name: "import",
    group: "backup",
    destructive: true,
    summary: "load keys from an export or a Deno KV file",
    parameters: ["[FILE]"],
    longRunning: true,
    options: [{
      name: "db",
      value: "NAME",
      summary: "import tuple keys into this database; the file must not contain several databases",
    }],
    timeoutMs: LONG_TIMEOUT_MS,
    details:
      `Writes keys in batches, overwriting existing values and leaving other keys unchanged. New versions
continue above those in the file, which requires the admin role. FILE may also be an NDJSON dump of
@deno/kv-utils, or the SQLite file of Deno.openKv or denokv; stop its writers first. The queued messages
in a SQLite file are enqueued each time it is imported.

A malformed or truncated file exits with code 2. Keys imported before the error are kept.`,
    examples: [
      "drafty import backup.jsonl",
      "zcat all.gz | drafty import -",
      "drafty import old.sqlite --db shop",
    ],
    loadAction: async () => (await import("../backup/import_action.ts")).importEntries,
  },
];
