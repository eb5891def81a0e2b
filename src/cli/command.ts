/**
 * How a command is defined: its syntax, help and action together.
 *
 * @module
 */
import type { Arguments, Option, Options } from "./arguments.ts";
import type { Connection } from "./commands/client/connection.ts";
import { EXIT_CODES } from "./errors.ts";
import { CLIENT_OPTIONS } from "./options.ts";
import { createOutput, type Output, type Result } from "./output.ts";
import type { CliIo } from "./terminal/io.ts";

/** A command's syntax and help. */
export interface CommandText<O extends Options = Options> {
  /** One word, or two for a subcommand such as "member add". */
  readonly name: string;
  /** Other names for the command. */
  readonly aliases?: readonly string[];
  /** Whether the command can lose data or a member. Such a command is never suggested for a mistyped name. */
  readonly destructive?: boolean;
  readonly summary: string;
  /** The arguments of the command. `[X]` is optional, and `X...` takes all words that follow. */
  readonly parameters?: readonly string[];
  /** Whether an argument is a key, value or message. Such data may start with a dash, like an option. */
  readonly takesData?: boolean;
  /** Overrides the generated usage lines. Omits the leading `drafty`. */
  readonly usage?: readonly string[];
  readonly options: O;
  /** Sets of options of which at most one may be given. */
  readonly exclusive?: readonly (readonly ((keyof NoInfer<O> & string) | "json" | "timeout")[])[];
  /** Paragraphs and lists that the help shows between the options and the examples. */
  readonly details?: string;
  readonly examples: readonly string[];
  /** Whether the command installs its own signal handlers for a graceful shutdown. */
  readonly handlesSignals?: boolean;
}

export interface Context<O extends Options = Options> extends Output {
  readonly args: Arguments<O>;
  /** The positional arguments. Their number has been checked against the command's `parameters`. */
  readonly words: readonly string[];
}

/**
 * What a command returns: a result to print, or only an exit code. A command that hands the terminal to a
 * node or a program has no result to print.
 */
type Outcome = Result | number | Promise<Result | number>;

interface ClientSettings {
  /** Overrides the default timeout. */
  readonly timeoutMs?: number;
  /** Whether the command keeps its connection open for multiple requests. */
  readonly longRunning?: boolean;
  /**
   * Whether the command concerns the particular node that it reaches, as `ping` does. If the selected node is
   * down, such a command fails instead of trying another node.
   */
  readonly isAboutNode?: boolean;
  /** Why the command is unavailable in the REPL. */
  readonly unavailableInRepl?: string;
  /** The shared client options that the command does not accept, because they would have no effect. */
  readonly without?: readonly (keyof typeof CLIENT_OPTIONS)[];
}

export interface Command extends CommandText, ClientSettings {
  /**
   * Whether the command needs a connection to a cluster. If so, `run` must be given a
   * {@linkcode ClientContext}.
   */
  readonly isClient?: boolean;
  run(context: Context): Outcome;
}

export type ClientContext<O extends Options = Record<never, never>> =
  & Context<O & typeof CLIENT_OPTIONS>
  & Connection;

/** The default timeout of commands that may read or write the entire store. */
export const LONG_TIMEOUT_MS = 10 * 60_000;

export function defineCommand<O extends Options>(
  definition: CommandText<O> & { run(context: Context<O>): Outcome },
): Command {
  return definition as Command;
}

/** Defines a command that also runs as `drafty client COMMAND` and in the REPL. */
export function defineClientCommand<O extends Options>(
  definition: CommandText<O> & ClientSettings & { run(context: ClientContext<O>): Outcome },
): Command {
  const shared: Record<string, Option> = { ...CLIENT_OPTIONS };
  for (const name of definition.without ?? []) delete shared[name];
  return {
    ...definition,
    options: { ...definition.options, ...shared },
    isClient: true,
  } as unknown as Command;
}

/** A valid command line. */
export interface Invocation extends Pick<Context, "args" | "words"> {
  readonly command: Command;
  /** Whether the command line was written as `drafty client COMMAND`. */
  readonly hasClientPrefix?: boolean;
}

/** Runs a command and prints its result. Resolves to the exit code. */
export async function runCommand({ command, args, words }: Invocation, io: CliIo, connection?: Connection) {
  const output = createOutput(io, args);
  const result = await command.run({ ...connection, ...output, args, words });
  if (typeof result === "number") return result;
  output.print(result);
  return result.exitCode ?? EXIT_CODES.success;
}

/**
 * Maps command names to functions that import the commands' modules. Each key lists the first words of a
 * module's commands and aliases, so that a command loads only its own module.
 */
export type CommandTable = Readonly<Record<string, () => Promise<{ default: readonly Command[] }>>>;

export function firstWords(table: CommandTable): string[] {
  return Object.keys(table).flatMap((words) => words.split(" "));
}

/** Loads the module with the commands that start with `word`, or all modules. */
export async function loadCommands(table: CommandTable, word?: string): Promise<Command[]> {
  const commands: Command[] = [];
  for (const [words, load] of Object.entries(table)) {
    if (word === undefined || words.split(" ").includes(word.toLowerCase())) {
      commands.push(...(await load()).default);
    }
  }
  return commands;
}

/**
 * Finds the command that `words` start with, by name or alias, ignoring case. `rest` holds the remaining
 * words.
 */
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
  for (const { name, summary } of parent === undefined ? commands : findSubcommands(commands, parent)) {
    const [word = "", more] = name.split(" ").slice(parent === undefined ? 0 : 1);
    summaries.set(word, more === undefined ? summary : [summaries.get(word) ?? [], more].flat().join(", "));
  }
  return [...summaries].map(([name, summary]) => ({ name, summary }));
}
