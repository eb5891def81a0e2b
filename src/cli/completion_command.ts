/**
 * `drafty completion SHELL` generates a shell completion script from the command table.
 *
 * @module
 */
import { type Arguments, HELP_OPTION } from "./arguments.ts";
import { acceptedOptions } from "./commands/client/client_commands.ts";
import { type Command, type CommandText, findCommand, nextWords } from "./command.ts";
import { bashScript, type CompletionContext, fishScript, zshScript } from "./completion_scripts.ts";
import { EXIT_CODES, UsageError } from "./errors.ts";
import type { CliIo } from "./terminal/io.ts";

const SCRIPTS: Readonly<Record<string, (contexts: readonly CompletionContext[]) => string>> = {
  bash: bashScript,
  zsh: zshScript,
  fish: fishScript,
};

export function runCompletion(
  { positionals }: Arguments,
  io: CliIo,
  all: readonly CommandText[],
): Promise<number> {
  const [shell = "", ...more] = positionals;
  const script = Object.hasOwn(SCRIPTS, shell) && more.length === 0 ? SCRIPTS[shell] : undefined;
  if (script === undefined) {
    throw new UsageError(
      `completion requires one of these shells: ${Object.keys(SCRIPTS).join(", ")}`,
    );
  }
  io.out(script(completionContexts(all)));
  return Promise.resolve(EXIT_CODES.success);
}

/** Every position at which the shell can complete a word. */
export function completionContexts(commands: readonly CommandText[]): CompletionContext[] {
  const words = nextWords(commands);
  const serveOptions = findCommand(commands, ["serve"])?.command.options ?? [];
  return [
    {
      after: "",
      words: [...words, { name: "help", summary: "show help for a command" }],
      options: serveOptions,
    },
    ...commandContexts(commands, ""),
    { after: "help", words, options: [] },
  ].map((context) => ({ ...context, options: [...context.options, HELP_OPTION] }));
}

function commandContexts(
  commands: readonly (CommandText & Pick<Command, "commands">)[],
  prefix: string,
): CompletionContext[] {
  const parents: CompletionContext[] = nextWords(commands)
    .map(({ name }) => ({ after: prefix + name, words: nextWords(commands, name), options: [] }))
    .filter(({ words }) => words.length > 0);
  return parents.concat(commands.flatMap((command) => {
    const { name, aliases = [], summary, parameters: [first = ""] = [], commands: nested = [] } = command;
    // A parameter such as "list|drop" enumerates its values.
    const words = first.includes("|")
      ? first.split("|").map((name) => ({ name, summary }))
      : nextWords(nested);
    return [
      ...[name, ...aliases].map((name) => ({
        after: prefix + name,
        words,
        options: acceptedOptions(command),
      })),
      ...commandContexts(nested, `${prefix}${name} `),
    ];
  }));
}
