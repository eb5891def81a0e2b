/**
 * Types and lookup functions for the command table in `commands.ts`.
 *
 * @module
 */
import type { Arguments, Option } from "./arguments.ts";
import { nearest, UsageError } from "./errors.ts";
import type { CliIo } from "./terminal/io.ts";

/** Runs a command. Resolves to the exit code, or rejects with an error that has one. */
export type Run = (args: Arguments, io: CliIo) => Promise<number>;

/** The headings of the top-level help, in order. */
export const GROUPS = {
  cluster: "Run and inspect a cluster",
  keys: "Read and write keys",
  history: "History and revisions",
  locks: "Locks and elections",
  queues: "Job queues",
  members: "Membership and leadership",
  security: "Security",
  backup: "Backup and recovery",
  custom: "Custom state machines",
  tools: "Tools",
} as const;

export const YES_OPTION: Option = { name: "yes", destructive: true, summary: "skip the confirmation prompt" };

/** A command's syntax and help. */
export interface CommandText {
  /** One word, or two for a subcommand such as "member add". */
  readonly name: string;
  readonly group: keyof typeof GROUPS;
  /** Other names for the command. */
  readonly aliases?: readonly string[];
  /** Can lose data or a member, so it is never suggested for a mistyped name. */
  readonly destructive?: boolean;
  readonly summary: string;
  /** The arguments of the command. `[X]` is optional, and `X...` takes all words that follow. */
  readonly parameters?: readonly string[];
  /** Overrides the generated usage lines. Omits the leading `drafty`. */
  readonly usage?: readonly string[];
  readonly options: readonly Option[];
  /** Paragraphs and lists that the help shows between the options and the examples. */
  readonly details?: string;
  readonly examples: readonly string[];
  /** Whether the command installs its own signal handlers for a graceful shutdown. */
  readonly handlesSignals?: boolean;
}

export interface Command extends CommandText {
  /** Nested commands, each with its own help page. */
  readonly commands?: readonly CommandText[];
  readonly load: () => Promise<Run>;
}

export const CONFIG_OPTION: Option = {
  name: "config",
  variable: "DRAFTY_CONFIG",
  value: "FILE",
  summary: "cluster configuration (default: ./cluster.toml, or three nodes on 127.0.0.1)",
};

/** Finds the command that `words` start with, by name or alias, ignoring case. `rest` holds the remaining words. */
export function findCommand<T extends CommandText>(
  commands: readonly T[],
  words: readonly string[],
): { command: T; rest: string[] } | undefined {
  for (const command of commands) {
    for (const name of [command.name, ...command.aliases ?? []]) {
      const parts = name.split(" ");
      if (parts.every((part, i) => part === words[i]?.toLowerCase())) {
        return { command, rest: words.slice(parts.length) };
      }
    }
  }
}

/** The two-word commands that start with `parent`, such as "member". */
export function findSubcommands<T extends CommandText>(commands: readonly T[], parent = ""): T[] {
  return commands.filter(({ name }) => name.startsWith(`${parent.toLowerCase()} `));
}

/** Completion candidates: the first words of all commands, or the words that can follow `parent`. */
export function nextWords(
  commands: readonly CommandText[],
  parent?: string,
): { name: string; summary: string }[] {
  const summaries = new Map<string, string>();
  for (
    const { name, summary, group } of parent === undefined ? commands : findSubcommands(commands, parent)
  ) {
    const [word = "", more] = name.split(" ").slice(parent === undefined ? 0 : 1);
    summaries.set(word, more === undefined ? summary : GROUPS[group].toLowerCase());
  }
  return [...summaries].map(([name, summary]) => ({ name, summary }));
}

/** Equivalents of commands that users know from other systems. */
const EQUIVALENTS: ReadonlyMap<string, string> = new Map([
  ...["agent", "node", "run", "server", "start"].map((name) => [name, "drafty serve --node N"] as const),
  ...["auth", "role", "user"].map((name) => [name, "drafty token"] as const),
  ...["compact", "compaction"].map((name) => [name, "drafty help history"] as const),
  ...["rollback", "undelete", "undo"].map((name) => [name, "drafty help revert"] as const),
  ["decr", "drafty increment K -1"],
  ["endpoint", "drafty status"],
  ["expire", "drafty touch K --ttl 10s"],
  ["incr", "drafty increment K"],
  ["keys", "drafty list --keys"],
  ["lease grant", "drafty put K V --ttl 10s, or the client library's leases"],
  ["lease keep-alive", "drafty touch K --ttl 10s, or the client library's leases"],
  ["move-leader", "drafty leader transfer"],
  ["range", "drafty list --start K --end K"],
  ["scan", "drafty list PREFIX"],
  ["setnx", "drafty put K V --if-absent"],
  ["sim", "deno task sim in a source checkout, or drafty playground"],
  ["subscribe", "drafty watch"],
  ["ttl", "drafty get K --json to read a TTL, or drafty touch to set one"],
  ["txn", "drafty atomic"],
]);

/** Throws a {@linkcode UsageError} for `words` that match no command, with a suggestion if there is a safe one. */
export async function rejectUnknownCommand(
  commands: readonly CommandText[],
  [word, next]: readonly string[],
): Promise<never> {
  if (word === undefined) throw new UsageError("missing command; see drafty help");
  const lower = word.toLowerCase();
  const subcommands = nextWords(commands, lower).map(({ name }) => name);
  if (subcommands.length > 0) {
    const problem = next === undefined ? "missing subcommand" : `unknown subcommand ${next}`;
    const equivalent = EQUIVALENTS.get(`${lower} ${next}`);
    if (equivalent !== undefined) throw new UsageError(`${problem}; use ${equivalent}`);
    throw new UsageError(`${problem}; usage: drafty ${lower} ${subcommands.join("|")}`);
  }
  if (lower === "remove" || lower === "rm") {
    throw new UsageError(
      `${word} is ambiguous: delete is for keys, member remove is for members; see drafty help`,
    );
  }
  const equivalent = EQUIVALENTS.get(lower);
  if (equivalent !== undefined) throw new UsageError(`unknown command ${word}; use ${equivalent}`);
  const candidates = commands.flatMap(({ name, aliases = [], destructive }) => {
    const [parent = "", child] = name.split(" ");
    return child === undefined
      ? [{ name, destructive }]
      : [{ name: parent }, ...aliases.map((name) => ({ name, destructive }))];
  });
  const match = await nearest(lower, [...candidates, "help"]);
  const hint = match === undefined
    ? "see drafty help"
    : `did you mean ${findCommand(commands, [match])?.command.name ?? match}?`;
  throw new UsageError(`unknown command ${word}; ${hint}`);
}

/** The options of a command and of its nested commands. */
export function collectOptions({ options, commands = [] }: Pick<Command, "options" | "commands">): Option[] {
  const all = [...options, ...commands.flatMap((command) => command.options)];
  return [...new Map(all.map((option) => [option.name, option])).values()];
}
