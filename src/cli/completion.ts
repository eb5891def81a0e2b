/**
 * Completes a command line from the command table, for the shells and the REPL.
 *
 * @module
 */
import { isOption, listOptions } from "./arguments.ts";
import { type CommandTable, findCommand, firstWords, loadCommands, nextWords } from "./command.ts";

export interface Candidates {
  readonly choices: readonly { readonly name: string; readonly summary: string }[];
  /**
   * Set if the word being completed is a value, not one of `choices`: the value's placeholder in the help,
   * such as FILE or K.
   */
  readonly placeholder?: string;
}

/** What can follow the words `before`. The caller keeps the choices that start with `prefix`. */
export async function findCandidates(
  table: CommandTable,
  before: readonly string[],
  prefix: string,
): Promise<Candidates> {
  // Loading all commands is noticeably slow, so once the line names a command, load only that one.
  const isNamed = before[0] !== "client" && firstWords(table).includes(before[0] ?? "");
  const commands = await loadCommands(table, isNamed ? before[0] : undefined);
  const valued = new Map(
    commands.flatMap(({ options }) => listOptions(options)).map(({ name, value }) => [`--${name}`, value]),
  );
  const placeholder = before.at(-1) === "--node" ? "ID" : valued.get(before.at(-1) ?? "");
  if (placeholder !== undefined) return { choices: [], placeholder };
  const words = before.filter((word, i) => !isOption(word) && !valued.get(before[i - 1] ?? ""));
  const implied = words[0] === "client" ? "client" : "serve";
  while (/^(client|help|\d+)$/i.test(words[0] ?? "")) words.shift();
  const found = findCommand(commands, words);
  if (prefix.startsWith("-")) {
    const options = listOptions((found ?? findCommand(commands, [implied]))?.command.options ?? {});
    return { choices: options.map(({ name, summary }) => ({ name: `--${name}`, summary })) };
  }
  if (found === undefined) {
    const offered = commands.filter(({ isClient }) => isClient || implied !== "client");
    const help = before.length === 0 ? [{ name: "help", summary: "show help for a command" }] : [];
    return { choices: words.length <= 1 ? [...nextWords(offered, words[0]), ...help] : [] };
  }
  const { command: { parameters = [], summary }, rest } = found;
  const parameter = parameters[rest.length] ?? parameters.find((name) => name.includes("..."));
  // A parameter such as "bash|zsh" enumerates its values.
  if (parameter?.includes("|")) return { choices: parameter.split("|").map((name) => ({ name, summary })) };
  return { choices: [], placeholder: parameter?.replace("[N]", "ID").replaceAll(/[[\].]/g, "") };
}
