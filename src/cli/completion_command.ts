/**
 * `drafty completion SHELL` prints a script that completes commands and options in a shell. It uses the same tables as
 * the help.
 *
 * @module
 */
import { type Arguments, HELP_OPTION, type Option } from "./arguments.ts";
import { CLIENT_COMMANDS, REQUEST_OPTIONS } from "./commands/client/client_commands.ts";
import type { Command, CommandText } from "./command.ts";
import { bashScript, type CompletionContext, fishScript, zshScript } from "./completion_scripts.ts";
import { EXIT_CODES, UsageError } from "./errors.ts";
import type { CliIo } from "./terminal/io.ts";

const SCRIPTS: Readonly<Record<string, (contexts: readonly CompletionContext[]) => string>> = {
  bash: bashScript,
  zsh: zshScript,
  fish: fishScript,
};

/** Everything that can follow `drafty`. */
export interface ProgramCommands {
  readonly commands: readonly Command[];
  /** The command `drafty --node N`. */
  readonly node: Command;
}

export function runCompletion({ positionals }: Arguments, io: CliIo, all: ProgramCommands): Promise<number> {
  const [shell = "", ...more] = positionals;
  const script = Object.hasOwn(SCRIPTS, shell) && more.length === 0 ? SCRIPTS[shell] : undefined;
  if (script === undefined) {
    throw new UsageError(
      `drafty completion takes the name of a shell; give ${Object.keys(SCRIPTS).join(", ")}`,
    );
  }
  io.out(script(contextsOf(all)));
  return Promise.resolve(EXIT_CODES.done);
}

/** All contexts where something can be completed. */
export function contextsOf({ commands, node }: ProgramCommands): CompletionContext[] {
  const help = { name: "help", summary: "explain a command, with examples" };
  const top = {
    after: "",
    words: [...commands, help].map(rowOf),
    options: [...node.options, HELP_OPTION],
  };
  const ofRequests = CLIENT_COMMANDS.map((command) => contextOf(command, "client ", REQUEST_OPTIONS));
  return [
    top,
    ...commands.map((command) => contextOf(command)),
    ...ofRequests,
    { after: "help", words: [{ name: "node", summary: node.summary }, ...commands].map(rowOf), options: [] },
  ];
}

function contextOf(
  command: CommandText & Pick<Command, "commands">,
  before = "",
  more: readonly Option[] = [],
): CompletionContext {
  // A parameter such as "list|drop" names the possible words.
  const words = command.parameters?.[0]?.includes("|") === true
    ? command.parameters[0].split("|").map((name) => ({ name, summary: command.summary }))
    : [];
  return {
    after: before + command.name,
    words: [...(command.commands ?? []).map(rowOf), ...words],
    options: [...command.options, ...more, HELP_OPTION],
  };
}

function rowOf({ name, summary }: Pick<CommandText, "name" | "summary">): { name: string; summary: string } {
  return { name, summary };
}
