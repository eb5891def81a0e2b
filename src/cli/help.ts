/**
 * Formats help from the command table.
 *
 * @module
 */
import { VERSION } from "../version.ts";
import { listOptions, type NamedOption } from "./arguments.ts";
import {
  type Command,
  type CommandTable,
  type CommandText,
  findCommand,
  findSubcommands,
  loadCommands,
} from "./command.ts";
import { rejectUnknownCommand } from "./command_line.ts";
import { UsageError } from "./errors.ts";
import { CLIENT_OPTIONS } from "./options.ts";
import { wrapLine, wrapList, wrapText } from "./terminal/word_wrap.ts";

/** The width of help text if there is no terminal. */
const DEFAULT_COLUMNS = 80;
const MAX_COLUMNS = 100;

export function helpColumns(columns: number | undefined): number {
  return Math.min(columns ?? DEFAULT_COLUMNS, MAX_COLUMNS);
}

/** The top-level help, everyday commands first. It fits on one screen, and loads no command. */
export const OVERVIEW: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "Read and write keys": {
    "put, get, delete": "write, read and delete keys",
    "list, watch": "print a range of keys, or stream their changes",
    "increment, touch": "add to a counter; give a key a new TTL",
    "atomic": "run a transaction",
    "history, db": "keep and show past values; list and drop databases",
    "client, putrnd": "open an interactive shell; write a random key",
  },
  "Run a cluster": {
    "dev, serve": "run a local cluster without configuration; run a node",
    "status, explain": "show the cluster's health; diagnose it in plain English",
    "bootstrap, resume": "start a new cluster; start one from copied directories",
    "init, config": "generate a configuration with credentials; show it",
    "member": "list and change the members, or transfer leadership",
    "token, cert": "manage access tokens and TLS certificates",
    "ping, console": "contact one node; inspect it and trace its messages",
    "snapshot": "take a Raft snapshot on a node and compact its log",
  },
  "Locks and queues": {
    "lock, elect": "run a program while holding a distributed lock",
    "locks, lease": "list or watch lock holders; list and revoke leases",
    "queue": "enqueue, inspect, retry and pause jobs",
  },
  "Backup and recovery": {
    "backup, restore": "save a backup; start a new cluster from one",
    "revert": "return keys to an earlier state",
    "export, import": "copy keys to and from JSON Lines",
    "log, check": "print or verify a data directory",
    "adopt, recover": "trust a copied directory; continue after quorum loss",
  },
  "Tools": {
    "demo, playground": "watch a failover; explore Raft in a browser",
    "bench": "measure throughput and latency",
    "machine": "send commands and queries to a custom state machine",
    "permissions": "print the minimal Deno permission flags for a node",
    "completion": "print a shell completion script",
    "licenses, version": "print the licenses or the version",
  },
};

/** The output of `drafty help TOPIC...`. */
export async function formatHelp(
  table: CommandTable,
  topic: readonly string[],
  columns: number,
): Promise<string> {
  const first = topic[0]?.toLowerCase();
  if (first === undefined || first === "help" || first === "version") {
    return paragraphs([
      wrapText(`drafty ${VERSION}, a replicated key-value store built on Raft, in one executable`, columns),
      "Usage: drafty COMMAND [OPTIONS]",
      ...Object.entries(OVERVIEW).map(([title, rows]) =>
        `${title}:\n${wrapList(Object.entries(rows), columns)}`
      ),
      wrapText(
        `To start a cluster, run drafty --node 1, 2 and 3 in three terminals, then try drafty client putrnd.
Run drafty help COMMAND for options and examples.`,
        columns,
      ),
    ]);
  }
  if (first === "node" || first === "--node") return formatHelp(table, ["serve"], columns);
  if (first === "client" && topic.length > 1) return formatHelp(table, topic.slice(1), columns);
  const commands = await loadCommands(table, first);
  const subcommands = findSubcommands(commands, first);
  if (subcommands.length > 0 && topic.length === 1) {
    const more = wrapText(`Run drafty help ${first} COMMAND for options and examples.`, columns);
    return paragraphs([formatCommands(subcommands, columns), more]);
  }
  const { command, rest: [extra] } = findCommand(commands, topic) ??
    await rejectUnknownCommand(await loadCommands(table), topic);
  if (extra !== undefined) throw new UsageError(`unexpected argument "${extra}" after help ${command.name}`);
  return formatPage(command, columns);
}

export function formatCommands(commands: readonly CommandText[], columns: number): string {
  const rows = commands.map(({ name, parameters = [], summary }) =>
    [[name, ...parameters].join(" "), summary] as const
  );
  return `Commands:\n${wrapList(rows, columns)}`;
}

/** A command's help. `prefix` is what a user types before its name. */
export function formatPage(command: Omit<Command, "run">, columns: number, prefix = "drafty "): string {
  const { name, summary, aliases, parameters = [], isClient, details, examples } = command;
  const options = listOptions(command.options).filter(({ key }) => !(isClient && key in CLIENT_OPTIONS));
  const flags = options.filter(({ key }) => key !== "help")
    .map((option) => option.required ? formatOption(option) : `[${formatOption(option)}]`);
  const usage = command.usage ?? [[name, ...parameters, ...flags].join(" ")];
  return paragraphs([
    wrapText(`${prefix}${name}: ${summary}${aliases ? ` (also: ${aliases.join(", ")})` : ""}`, columns),
    `Usage:\n${usage.map((line) => usageLine(prefix + line, columns)).join("\n")}`,
    `Options:\n${wrapList(options.map((option) => [formatOption(option), option.summary]), columns)}`,
    isClient &&
    wrapText("For --server, --timeout, --json and other shared options: drafty help client", columns),
    details && wrapText(details, columns),
    // Backslashes keep a wrapped example valid in a shell.
    `Examples:\n${examples.map((line) => wrapLine(`  ${line}`, columns, " \\")).join("\n")}`,
  ]);
}

function paragraphs(texts: readonly (string | false | undefined)[]): string {
  return `${texts.filter(Boolean).join("\n\n")}\n`;
}

/** Wraps a usage line, but never within brackets. */
function usageLine(usage: string, columns: number): string {
  const joined = usage.replaceAll(/\[[^\]]*\]/g, (option) => option.replaceAll(" ", "\u00a0"));
  return wrapLine(`  ${joined}`, columns).replaceAll("\u00a0", " ");
}

function formatOption({ name, value }: NamedOption): string {
  return value === undefined ? `--${name}` : `--${name} ${value}`;
}
