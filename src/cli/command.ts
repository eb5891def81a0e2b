/**
 * The form of a command. The parser, the help and the completion all use the tables of commands in `commands.ts` and
 * `client_commands.ts`.
 *
 * @module
 */
import type { Arguments, Option } from "./arguments.ts";
import type { CliIo } from "./terminal/io.ts";

/** Runs a command. Resolves to the exit code, or rejects with an error that has one. */
export type Run = (given: Arguments, io: CliIo) => Promise<number>;

/** The description of a command for people. */
export interface CommandText {
  readonly name: string;
  /** Other names for the command. */
  readonly aliases?: readonly string[];
  /** Can lose data or a member, so it is never suggested for a mistyped name. */
  readonly destructive?: boolean;
  readonly summary: string;
  /** The arguments of the command. `[X]` is optional, and `X...` takes all words that follow. */
  readonly parameters?: readonly string[];
  /** How to write the command after `drafty`, if its name, its parameters and its options do not show that. */
  readonly usage?: readonly string[];
  readonly options: readonly Option[];
  /** Paragraphs and lists that the help shows between the options and the examples. */
  readonly details?: string;
  readonly examples: readonly string[];
  /** Whether the command handles signals itself, so that it can end in good order. */
  readonly hearsSignals?: boolean;
}

export interface Command extends CommandText {
  /** The commands that can follow the name. Each has its own page of help. */
  readonly commands?: readonly CommandText[];
  readonly load: () => Promise<Run>;
}

/** Commands that need to know the cluster have this option. */
export const CONFIG_OPTION: Option = {
  name: "config",
  value: "FILE",
  summary: "the cluster; by default ./cluster.toml, else three nodes on 127.0.0.1",
};

/** The command with this name or alias. Upper and lower case do not matter. */
export function commandNamed<One extends CommandText>(
  commands: readonly One[],
  name: string,
): One | undefined {
  const lower = name.toLowerCase();
  return commands.find((command) => command.name === lower || command.aliases?.includes(lower) === true);
}

/** The options of a command and of the commands that can follow it. */
export function optionsOf({ options, commands = [] }: Pick<Command, "options" | "commands">): Option[] {
  const all = [...options, ...commands.flatMap((command) => command.options)];
  return [...new Map(all.map((option) => [option.name, option])).values()];
}
