/**
 * `drafty completion SHELL` prints a script that calls the same command for the candidates, so it never goes
 * stale.
 *
 * @module
 */
import { type Command, type CommandTable, defineCommand } from "./command.ts";
import { findCandidates } from "./completion.ts";
import { EXIT_CODES } from "./errors.ts";
import { oneOf } from "./values.ts";

/**
 * The completion script for each shell. A script calls `drafty completion`, which prints one candidate per
 * line: a word, a tab and a summary. Exit code 1 asks the shell to complete a path instead.
 */
const SCRIPTS = {
  bash: `_drafty() {
  local found
  found=$("\${COMP_WORDS[0]/#\\~/$HOME}" completion bash -- "\${COMP_WORDS[@]:1:COMP_CWORD}") || compopt -o default
  COMPREPLY=($(cut -f1 <<<"$found"))
}
complete -F _drafty drafty
`,
  zsh: `#compdef drafty
_drafty() {
  local -a found
  found=(\${(f)"$(\${~words[1]} completion zsh -- "\${(@)words[2,CURRENT]}")"}) || { _files; return }
  found=("\${(@)\${(@)found//\\\\/\\\\\\\\}/$'\\t'/:}")
  _describe drafty found
}
compdef _drafty drafty
`,
  fish: `function __drafty_complete
  set -l words (commandline -opc)
  set -l current (commandline -ct)
  $words[1] completion fish -- $words[2..] "$current"; or __fish_complete_path "$current"
end
complete -c drafty -f -a '(__drafty_complete)'
`,
};
const PATHS = ["FILE", "DIR", "COMMAND"];

export function defineCompletion(table: CommandTable): Command {
  return defineCommand({
    name: "completion",
    summary: "print a shell completion script",
    parameters: ["bash|zsh|fish", "[WORD...]"],
    options: {},
    details:
      `Source the script from your shell's startup file. For fish, save it in the completions directory. With
words, prints the completions of the last one, which is what the script asks for.`,
    examples: [
      "source <(drafty completion bash)",
      "source <(drafty completion zsh)",
      "drafty completion fish > ~/.config/fish/completions/drafty.fish",
    ],
    async run({ words: [shell = "", ...before] }) {
      const script = SCRIPTS[oneOf(["bash", "zsh", "fish"])(shell, "shell")];
      const prefix = before.pop();
      if (prefix === undefined) return { text: script };
      const { choices, placeholder = "" } = await findCandidates(table, before, prefix);
      if (PATHS.includes(placeholder)) return EXIT_CODES.failure;
      const matches = choices.filter(({ name }) => name.startsWith(prefix));
      return { text: matches.map(({ name, summary }) => `${name}\t${summary}\n`).join("") };
    },
  });
}
