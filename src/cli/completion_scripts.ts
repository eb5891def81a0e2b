/**
 * Completion scripts for bash, zsh and fish. Each finds the subcommand before the cursor, skipping options,
 * their values and node IDs, and offers the words that can follow it.
 *
 * @module
 */
import type { NamedOption } from "./arguments.ts";
import { shellQuoted } from "./formats/shell_quoting.ts";

/** The completion candidates for one subcommand. */
export interface CompletionContext {
  /** The commands before the cursor: "", "client" or "client put". */
  readonly after: string;
  readonly words: readonly { readonly name: string; readonly summary: string }[];
  readonly options: readonly NamedOption[];
}

/** Option placeholders that complete as paths. */
const PATHS = ["FILE", "DIR"];

export function bashScript(contexts: readonly CompletionContext[]): string {
  const cases = contexts.map(({ after, words, options }) =>
    `    ${shellQuoted(after)})
      words=${shellQuoted(words.map(({ name }) => name).join(" "))}
      options=${shellQuoted(options.map(({ name }) => `--${name}`).join(" "))} ;;`
  );
  return `# bash completion for drafty. To enable: source <(drafty completion bash)
_drafty() {
  local current=\${COMP_WORDS[COMP_CWORD]} previous=\${COMP_WORDS[COMP_CWORD-1]}
  local subcommand= next= words= options= word skip=
  COMPREPLY=()
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
${subcommandFinder(contexts)}
  done
${valueCompleter(contexts, 'COMPREPLY=($(compgen -f -- "$current"))')}
  case $subcommand in
${cases.join("\n")}
  esac
  if [[ $current == -* ]]; then words=$options; fi
  COMPREPLY=($(compgen -W "$words" -- "$current"))
}
complete -o default -F _drafty drafty
`;
}

export function zshScript(contexts: readonly CompletionContext[]): string {
  const described = (name: string, summary: string) =>
    shellQuoted(`${name}:${summary.replace(/[:\\]/g, "\\$&")}`);
  const cases = contexts.map(({ after, words, options }) =>
    `    ${shellQuoted(after)})
      commands=(${words.map(({ name, summary }) => described(name, summary)).join(" ")})
      options=(${options.map(({ name, summary }) => described(`--${name}`, summary)).join(" ")}) ;;`
  );
  return `#compdef drafty
# zsh completion for drafty. To enable: source <(drafty completion zsh)
_drafty() {
  local subcommand= next= word= skip= previous=\${words[CURRENT-1]}
  local -a commands options
  for word in "\${(@)words[2,CURRENT-1]}"; do
${subcommandFinder(contexts)}
  done
${valueCompleter(contexts, "_files")}
  case $subcommand in
${cases.join("\n")}
  esac
  if [[ \${words[CURRENT]} == -* ]]; then _describe -o option options
  elif (( \${#commands} )); then _describe command commands
  else _files
  fi
}
compdef _drafty drafty
`;
}

export function fishScript(contexts: readonly CompletionContext[]): string {
  const lines = contexts.flatMap(({ after, words, options }) => {
    const start = `complete -c drafty -n "test (__drafty_subcommand) = '${after === "" ? "-" : after}'"`;
    return [
      ...words.map(({ name, summary }) => `${start} -f -a ${shellQuoted(name)} -d ${shellQuoted(summary)}`),
      ...options.map((option) => {
        const takes = option.value === undefined ? "" : isPath(option) ? " -r -F" : " -x";
        return `${start} -l ${option.name}${takes} -d ${shellQuoted(option.summary)}`;
      }),
    ];
  });
  return `# fish completion for drafty: drafty completion fish > ~/.config/fish/completions/drafty.fish
function __drafty_subcommand
  set -l subcommand
  set -l skip no
  for word in (commandline -opc)[2..]
    if test $skip = yes
      set skip no
      continue
    end
    switch $word
      case ${optionsWith(contexts, ({ value }) => value !== undefined).join(" ")}
        set skip yes
      case '-*'
      case '*'
        set -l next (string join ' ' $subcommand $word)
        if contains -- $next ${knownSubcommands(contexts).join(" ")}
          set subcommand $next
        end
    end
  end
  if set -q subcommand[1]
    echo $subcommand
  else
    echo -
  end
end
${lines.join("\n")}
`;
}

/** For bash and zsh: finds the commands among the words before the cursor. */
function subcommandFinder(contexts: readonly CompletionContext[]): string {
  return `    if [[ -n $skip ]]; then skip=; continue; fi
    case $word in
      ${optionsWith(contexts, ({ value }) => value !== undefined).join("|")}) skip=yes ;;
      -*) ;;
      *)
        next="\${subcommand:+$subcommand }$word"
        case $next in ${knownSubcommands(contexts).join("|")}) subcommand=$next ;; esac ;;
    esac`;
}

/** For bash and zsh: completes the value of an option. */
function valueCompleter(contexts: readonly CompletionContext[], files: string): string {
  return `  case $previous in
    ${optionsWith(contexts, isPath).join("|")}) ${files}; return ;;
    ${optionsWith(contexts, (option) => option.value !== undefined && !isPath(option)).join("|")}) return ;;
  esac`;
}

function knownSubcommands(contexts: readonly CompletionContext[]): string[] {
  return contexts.filter(({ after }) => after !== "").map(({ after }) => shellQuoted(after));
}

function optionsWith(
  contexts: readonly CompletionContext[],
  has: (option: NamedOption) => boolean,
): string[] {
  const names = contexts.flatMap(({ options }) => options.filter(has).map(({ name }) => `--${name}`));
  return [...new Set(names)];
}

function isPath({ value }: NamedOption): boolean {
  return value !== undefined && PATHS.includes(value);
}
