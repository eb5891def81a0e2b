/**
 * The table of the requests to the key-value store. It is a part of the table in `client_commands.ts`.
 *
 * @module
 */
import type { Option } from "../../arguments.ts";
import type { ClientCommand } from "./client_context.ts";

export const GUID: Option = {
  name: "guid",
  value: "HEX",
  summary: "the id of the write, 32 hex digits: the same write given again with it is not done again",
};
const ESCAPED: Option = {
  name: "escaped",
  summary: "the key is written as data shows it: \\xNN for a byte that is no text, \\\\ for a backslash",
};
export const STALE: Option = {
  name: "stale",
  summary: "read what the node has, without asking the others, and say how old that may be",
};

const DB: Option = {
  name: "db",
  value: "NAME",
  summary: "the database that tuples are in, by default the one named default",
};
const NATIVE: Option = { name: "native", summary: "the key is its bytes, also if it begins with [" };
const AS: Option = {
  name: "as",
  value: "KIND",
  summary: "store the value as text, json, bytes or u64; by default bytes, and under a tuple text",
};
const TTL: Option = {
  name: "ttl",
  value: "TIME",
  summary: "the key goes after so much time in which the cluster had a leader",
};
const IF_VERSION: Option = {
  name: "if-version",
  value: "X",
  summary: "only if the key has this version, as get --print-version prints it; else the exit code is 1",
};
/** Explains the forms of a key argument. */
const TUPLES =
  `A key that begins with [ is a tuple, written as JSON, in a database: '["users",1]', with {"bigint":"7"} and
{"hex":"00ff"} for what JSON lacks. Deno's KV clients see the same. --native takes it for a plain key.`;

const LOCK_OPTIONS: readonly Option[] = [
  {
    name: "wait",
    value: "TIME",
    summary: "give up after so long, with exit code 8; by default as --timeout says, or never",
  },
  {
    name: "ttl",
    value: "TIME",
    summary: "so long others wait if this machine falls silent, by default 10s",
  },
];
const LOCKS =
  `The exit code is that of the program; 8 if the wait was in vain, and 9 if the lock was lost, for which the
program is ended with all that it has started: with SIGTERM, and a moment later for good. If drafty
dies, even by SIGKILL, a guard process kills the program and its descendants. Other signals are forwarded, and
the lock is held until the program exits. The program can outlive the lock if drafty is stopped (SIGSTOP), if
the guard is killed too, or if it daemonizes. To outlive a terminal, use setsid and not nohup.`;

/** The timeout for commands that write or read a large state. */
export const LONG_TIMEOUT_MS = 10 * 60_000;

const keys = () => import("./key_actions.ts");

export const STORE_COMMANDS: readonly ClientCommand[] = [
  {
    name: "put",
    summary: "set a key",
    parameters: ["K", "[V]"],
    options: [
      { name: "from", value: "FILE", summary: "the value is what this file holds" },
      { name: "if-absent", summary: "only if there is no such key yet; else the exit code is 1" },
      IF_VERSION,
      TTL,
      AS,
      DB,
      NATIVE,
      ESCAPED,
      GUID,
    ],
    details:
      `Quote a value with spaces, or use set. A value "-" is read from standard input, byte by byte as it comes: so
is everything that is no text. A key or a value that begins with two dashes comes after --.

${TUPLES}`,
    examples: [
      "drafty client put colour green",
      "drafty client put photo --from photo.jpg",
      "date | drafty client put now -",
      "drafty client put -- --flag value",
      "drafty client put leader me --if-absent --ttl 10s",
      'drafty client put \'["users",1]\' \'{"name":"ada"}\' --as json',
    ],
    load: async () => (await keys()).put,
  },
  {
    name: "set",
    summary: "set a key to all words that follow",
    parameters: ["K", "V..."],
    options: [ESCAPED, GUID],
    details: "The words become one value, with single spaces between them.",
    examples: ["drafty client set motto slow is smooth"],
    load: async () => (await keys()).set,
  },
  {
    name: "get",
    summary: "print the value of a key",
    parameters: ["K"],
    options: [
      { name: "raw", summary: "print the bytes of the value and nothing else, no line break after them" },
      { name: "out", value: "FILE", summary: "write the bytes of the value into this file" },
      {
        name: "print-version",
        summary: "print the version of the key instead of the value: 20 hex digits; in JSON both",
      },
      DB,
      NATIVE,
      ESCAPED,
      STALE,
    ],
    details:
      `The value is printed as it is, with a line break after it. In JSON a key or a value that is no UTF-8 text is
{"hex":"ff00"}. The exit code is 1 if there is no such key.

${TUPLES}`,
    examples: [
      "drafty client get colour",
      "drafty client get photo --out photo.jpg",
      "drafty client get colour --stale",
      "drafty client get colour --print-version",
      "drafty client get '[\"users\",1]'",
    ],
    load: async () => (await keys()).get,
  },
  {
    name: "delete",
    destructive: true,
    aliases: ["del"],
    summary: "remove a key",
    parameters: ["[K]"],
    options: [
      IF_VERSION,
      { name: "prefix", value: "P", summary: "remove all keys that begin so, some thousand at a time" },
      DB,
      NATIVE,
      ESCAPED,
      GUID,
    ],
    details: `The exit code is 1 if there was no such key.

${TUPLES}`,
    examples: [
      "drafty client delete colour",
      "drafty client delete --escaped '\\xff'",
      "drafty client delete --prefix sessions/",
    ],
    load: async () => (await keys()).remove,
  },
  {
    name: "data",
    aliases: ["show", "ls"],
    summary: "print all pairs in the order of their keys, as they are at one moment",
    parameters: [],
    options: [DB, STALE],
    details:
      `Each pair is a line: key = value. What is no printable text is shown as \\xNN, a line break as \\n and a backslash
as \\\\. In JSON it is one array of {"key":...,"value":...}. Numbers of 64 bits are bytes here; list shows them.`,
    examples: ["drafty client data", "drafty client data --json"],
    load: async () => (await keys()).data,
  },
  {
    name: "list",
    summary: "print pairs or keys in order: all, or those that begin with something",
    parameters: ["[PREFIX]"],
    isLong: true,
    options: [
      { name: "from", value: "K", summary: "begin with this key" },
      { name: "before", value: "K", summary: "end before this one" },
      { name: "limit", value: "N", summary: "at most so many" },
      { name: "reverse", summary: "the last first" },
      { name: "keys", summary: "without the values" },
      { name: "count", summary: "print only how many there are" },
      DB,
      NATIVE,
      ESCAPED,
    ],
    details:
      `They come in pages, each of a moment of its own: a long list disturbs nobody. data is of one moment.

${TUPLES} A tuple stands for those that go on after it; '[]' for all.`,
    examples: [
      "drafty client list users/",
      "drafty client list --from a --before b --keys",
      "drafty client list orders/ --reverse --limit 10",
      "drafty client list '[\"users\"]' --count",
    ],
    load: async () => (await import("./list_action.ts")).list,
  },
  {
    name: "atomic",
    summary: "do several writes together, or none if one of the checks does not hold",
    parameters: ["[FILE]"],
    options: [DB, NATIVE, ESCAPED, GUID],
    details: `FILE, or standard input, has a line for each check and each write:

  check stock 00000000000000070000
  check orders/7 absent
  set stock 41
  set orders/7 "one chair" --ttl 60s
  delete cart
  delete --prefix drafts/
  sum sold 1

The version is printed that all of it has. If a check does not hold the exit code is 1, with the version that is there.
sum, min and max are for numbers of 64 bits (put --as u64). JSON is understood too:
{"checks":[{"key":"stock","version":null}],"writes":[{"set":"stock","value":"41"}]}

${TUPLES}`,
    examples: ["drafty client atomic order.txt", "echo 'sum hits 1' | drafty client atomic -"],
    load: async () => (await import("./atomic_action.ts")).atomic,
  },
  {
    name: "watch",
    summary: "print what happens to keys, as it happens",
    parameters: ["[K...]"],
    notAtJsonPrompt: "it has many lines to say, and an answer is one here",
    isLong: true,
    options: [
      { name: "prefix", value: "P", summary: "whatever begins so" },
      { name: "all", summary: "every key" },
      {
        name: "after",
        value: "X",
        summary: "begin with what happened after this version, as far as the nodes remember; by default now",
      },
      { name: "limit", value: "N", summary: "end after so many changes; by default with Ctrl-C" },
      DB,
      NATIVE,
      ESCAPED,
    ],
    details:
      `Each change is a line with its version, in order and once, also when nodes come and go: "set", "deleted", or
"expired". What all keys had before is not told: see list. To go on later, give a version that was printed to --after.
The lines of one write have the same version, and --limit or Ctrl-C can end between them: to miss nothing, give the
version before the last one. The exit code is 1 if the nodes do not remember so much any more.

${TUPLES}`,
    examples: [
      "drafty client watch colour",
      "drafty client watch --prefix config/ --json",
      "drafty client watch --all --after 00000000000000070000",
    ],
    load: async () => (await import("./watch_action.ts")).watch,
  },
  {
    name: "lock",
    summary: "run a program while a lock is held that only one can have",
    parameters: ["NAME", "COMMAND..."],
    usage: ["client lock NAME [--wait TIME] [--ttl TIME] -- COMMAND..."],
    isLong: true,
    options: LOCK_OPTIONS,
    hearsSignals: true,
    notAtPrompt: "it runs a program, which needs the terminal for itself",
    details: `${LOCKS}

A program that stands still does not hear that it has lost the lock. So the program finds a number in DRAFTY_LOCK_TOKEN
that is greater for each new holder of the lock: what it writes to can refuse a smaller one than it has seen.`,
    examples: [
      "drafty client lock deploy -- ./deploy.sh",
      "drafty client lock nightly --wait 1s -- make backup",
    ],
    load: async () => (await import("../lock/lock_action.ts")).lock,
  },
  {
    name: "elect",
    summary: "wait to lead, and run a program for as long as that lasts",
    parameters: ["NAME", "COMMAND..."],
    usage: ["client elect NAME [--wait TIME] [--ttl TIME] -- COMMAND..."],
    isLong: true,
    options: LOCK_OPTIONS,
    hearsSignals: true,
    notAtPrompt: "it runs a program, which needs the terminal for itself",
    details:
      `Start it on several machines: one leads, and when it ends or falls silent the next one does. ${LOCKS}
Let whatever starts services start it again.`,
    examples: ["drafty client elect scheduler -- ./scheduler"],
    load: async () => (await import("../lock/lock_action.ts")).lock,
  },
  {
    name: "export",
    summary: "write the plain keys, a database or everything into a file",
    parameters: ["[FILE]"],
    isLong: true,
    options: [{ name: "db", value: "NAME", summary: "the pairs of this database" }, {
      name: "everything",
      summary: "the plain keys and all databases: a backup",
    }],
    timeoutMs: LONG_TIMEOUT_MS,
    details:
      `Each line is a JSON object, with the time at which the pair goes, if it does. The plain keys are as they are at one
moment, and so is each database. The file has its name only when it is whole.`,
    examples: ["drafty client export --everything backup.jsonl", "drafty client export - | gzip > all.gz"],
    load: async () => (await import("../backup/export_action.ts")).exportPairs,
  },
  {
    name: "import",
    destructive: true,
    summary: "set all pairs that such a file has",
    parameters: ["[FILE]"],
    isLong: true,
    options: [{
      name: "db",
      value: "NAME",
      summary: "put tuples into this database; the file may have only one",
    }],
    timeoutMs: LONG_TIMEOUT_MS,
    details: "What else is in the store stays as it is. Some hundred pairs are written at a time. " +
      "Versions continue above those of the file; that requires the admin role. " +
      "FILE may also be the SQLite file of a Deno.openKv or a denokv; stop the program that writes it first.",
    examples: [
      "drafty client import backup.jsonl",
      "zcat all.gz | drafty client import -",
      "drafty client import old.sqlite --db shop",
    ],
    load: async () => (await import("../backup/import_action.ts")).importPairs,
  },
];
