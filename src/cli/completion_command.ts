/**
 * `drafty completion SHELL` generates a shell completion script from the command table.
 *
 * @module
 */
import { listOptions } from "./arguments.ts";
import {
  type Command,
  type CommandTable,
  defineCommand,
  findCommand,
  loadCommands,
  nextWords,
} from "./command.ts";
import { bashScript, type CompletionContext, fishScript, zshScript } from "./completion_scripts.ts";
import { oneOf } from "./values.ts";

const SCRIPTS = { bash: bashScript, zsh: zshScript, fish: fishScript };

export function defineCompletion(table: CommandTable): Command {
  return defineCommand({
    name: "completion",
    summary: "print a shell completion script",
    parameters: ["bash|zsh|fish"],
    options: {},
    details:
      `Source the script from your shell's startup file. For fish, save it in the completions directory.`,
    examples: [
      "source <(drafty completion bash)",
      "source <(drafty completion zsh)",
      "drafty completion fish > ~/.config/fish/completions/drafty.fish",
    ],
    async run({ words: [shell = ""] }) {
      const script = SCRIPTS[oneOf(["bash", "zsh", "fish"])(shell, "shell")];
      return { text: script(completionContexts(await loadCommands(table))) };
    },
  });
}

/** Every position at which the shell can complete a word. */
export function completionContexts(commands: readonly Command[]): CompletionContext[] {
  const words = nextWords(commands);
  const options = listOptions(findCommand(commands, ["serve"])?.command.options ?? {});
  return [
    { after: "", words: [...words, { name: "help", summary: "show help for a command" }], options },
    ...commandContexts(commands, ""),
    { after: "help", words, options: listOptions({}) },
  ];
}

function commandContexts(commands: readonly Command[], prefix: string): CompletionContext[] {
  const parents: CompletionContext[] = nextWords(commands)
    .map(({ name }) => ({ after: prefix + name, words: nextWords(commands, name), options: listOptions({}) }))
    .filter(({ words }) => words.length > 0);
  return parents.concat(commands.flatMap((command) => {
    const { name, aliases = [], summary, options, parameters: [first = ""] = [] } = command;
    const nested = commands.filter(({ isClient }) => isClient && name === "client");
    // A parameter such as "bash|zsh" enumerates its values.
    const words = first.includes("|")
      ? first.split("|").map((name) => ({ name, summary }))
      : nextWords(nested);
    return [
      ...[name, ...aliases].map((name) => ({ after: prefix + name, words, options: listOptions(options) })),
      ...commandContexts(nested, `${prefix}${name} `),
    ];
  }));
}
