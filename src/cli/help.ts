/**
 * Makes the help texts from the tables of commands.
 *
 * @module
 */
import { VERSION } from "../version.ts";
import { HELP_OPTION, type Option } from "./arguments.ts";
import { CLIENT_COMMANDS } from "./commands/client/client_commands.ts";
import type { ClientCommand } from "./commands/client/client_context.ts";
import type { Command, CommandText } from "./command.ts";
import { foldLine, foldList, foldText } from "./terminal/word_wrap.ts";

/** The width if there is no terminal. Longer lines are hard to read on any terminal. */
const USUAL_COLUMNS = 80;
const MAX_COLUMNS = 100;

export function helpColumns(columns: number | undefined): number {
  return Math.min(columns ?? USUAL_COLUMNS, MAX_COLUMNS);
}

/** The text of `drafty help`. `node` is the command without a name. */
export function overview(node: Command, commands: readonly Command[], columns: number): string {
  const rows = [node, ...commands].map((command) =>
    [command === node ? "--node N" : command.name, command.summary] as const
  );
  const others = [
    ["help [COMMAND]", "explain a command, with examples"],
    ["version", "print the version"],
  ] as const;
  return [
    foldText(`drafty ${VERSION}, a key-value server that is replicated by Raft`, columns),
    "Usage: drafty COMMAND",
    foldList([...rows, ...others], columns),
    `To begin with:\n  drafty demo\n  drafty help client\n`,
  ].join("\n\n");
}

/** The text of `drafty help COMMAND`. */
export function helpOf(command: Command, columns: number): string {
  const usage = (command.usage ?? [usageOf(command.name, command)]).map((line) => `drafty ${line}`);
  return page(command, `drafty ${command.name}`, usage, columns, [
    ...(command.commands === undefined
      ? []
      : [`Commands:\n${foldList(command.commands.map(rowOf), columns)}`]),
    `Options:\n${optionList([...command.options, HELP_OPTION], columns)}`,
  ]);
}

/** The text of `drafty help client COMMAND`. `before` is the text before the name of the command. */
export function helpOfRequest(
  command: Omit<ClientCommand, "load">,
  columns: number,
  before = "drafty client ",
): string {
  const name = before + command.name;
  const others = "Options of every request, such as --node, --timeout and --json: drafty help client";
  const usage = command.usage?.map((line) => `drafty ${line}`) ?? [usageOf(name, command)];
  return page(command, name, usage, columns, [
    ...(command.options.length === 0 ? [] : [`Options:\n${optionList(command.options, columns)}`]),
    foldText(others, columns),
  ]);
}

/** The text of `help` at the prompt of `drafty client`. */
export function helpOfPrompt(columns: number): string {
  const others = [
    ["help COMMAND", "explain a command, with examples"],
    ["exit", "leave the prompt, as Ctrl-D does"],
  ] as const;
  const rows = CLIENT_COMMANDS.map((command) =>
    [
      [command.name, ...command.parameters].join(" "),
      command.summary,
    ] as const
  );
  return [
    foldList([...rows, ...others], columns),
    foldText(
      `A number before a command is the node to ask: 2 status. "..." and '...' hold blanks together. Tab completes \
commands, keys and nodes; the arrow up brings back what was typed, but for lines that began with a space. Ctrl-C ends \
what takes too long.`,
      columns,
    ),
  ].join("\n\n") + "\n";
}

function page(
  { summary, aliases = [], details, examples }: CommandText,
  name: string,
  usage: readonly string[],
  columns: number,
  lists: readonly string[],
): string {
  const also = aliases.length === 0 ? "" : ` (also: ${aliases.join(", ")})`;
  // A folded command ends its lines with a backslash, so that people can copy it.
  const shown = examples.map((line) => foldLine(`  ${line}`, columns, " \\"));
  return [
    foldText(`${name}: ${summary}${also}`, columns),
    `Usage:\n${usage.map((line) => usageLine(line, columns)).join("\n")}`,
    ...lists,
    ...(details === undefined ? [] : [foldText(details, columns)]),
    `Examples:\n${shown.join("\n")}`,
  ].join("\n\n") + "\n";
}

/** Folds a usage line, but never within brackets. */
function usageLine(usage: string, columns: number): string {
  const joined = usage.replaceAll(/\[[^\]]*\]/g, (option) => option.replaceAll(" ", "\u00a0"));
  return foldLine(`  ${joined}`, columns).replaceAll("\u00a0", " ");
}

function rowOf({ name, summary }: CommandText): readonly [string, string] {
  return [name, summary];
}

function optionList(options: readonly Option[], columns: number): string {
  return foldList(options.map((option) => [writtenOf(option), option.summary]), columns);
}

function usageOf(name: string, { parameters = [], options }: CommandText): string {
  return [name, ...parameters, ...options.map((option) => `[${writtenOf(option)}]`)].join(" ");
}

function writtenOf({ name, value }: Option): string {
  return value === undefined ? `--${name}` : `--${name} ${value}`;
}
