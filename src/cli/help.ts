/**
 * Formats help from the command table.
 *
 * @module
 */
import { VERSION } from "../version.ts";
import { HELP_OPTION, type Option } from "./arguments.ts";
import { CLIENT_COMMANDS } from "./commands/client/client_commands.ts";
import {
  type Command,
  type CommandText,
  findCommand,
  findSubcommands,
  GROUPS,
  nextWords,
  rejectUnknownCommand,
} from "./command.ts";
import { UsageError } from "./errors.ts";
import { wrapLine, wrapList, wrapText } from "./terminal/word_wrap.ts";

/** The width if there is no terminal. */
const DEFAULT_COLUMNS = 80;
const MAX_COLUMNS = 100;

export function helpColumns(columns: number | undefined): number {
  return Math.min(columns ?? DEFAULT_COLUMNS, MAX_COLUMNS);
}

/** The output of `drafty help TOPIC...`. */
export async function formatHelp(
  commands: readonly CommandText[],
  topic: readonly string[],
  columns: number,
): Promise<string> {
  const first = topic[0]?.toLowerCase();
  if (first === undefined || first === "help" || first === "version") {
    return paragraphs([
      wrapText(`drafty ${VERSION}, a replicated key-value store built on Raft, in one executable`, columns),
      "Usage: drafty COMMAND [OPTIONS]",
      wrapText(
        "To start a cluster, run drafty --node 1, 2 and 3 in three terminals. Then write a random key with drafty client putrnd.",
        columns,
      ),
      ...formatGroups(commands, columns),
      wrapText(
        "Run drafty help COMMAND for options and examples, or drafty version for the version. For a guided tour, try drafty demo.",
        columns,
      ),
    ]);
  }
  if (first === "node" || first === "--node") return formatHelp(commands, ["serve"], columns);
  if (first === "client" && topic.length > 1) return formatHelp(commands, topic.slice(1), columns);
  const subcommands = findSubcommands(commands, first);
  if (subcommands.length > 0 && topic.length === 1) return paragraphs(formatGroups(subcommands, columns));
  const { command, rest } = findCommand(commands, topic) ?? await rejectUnknownCommand(commands, topic);
  // "help token add" shows the page of "token".
  const extra = rest.find((word) => !command.parameters?.[0]?.split("|").includes(word));
  if (extra !== undefined) throw new UsageError(`unexpected argument "${extra}" after help ${command.name}`);
  return formatPage(command, columns);
}

/** The output of `help TOPIC...` in the REPL. */
export async function formatReplHelp(topic: readonly string[], columns: number): Promise<string> {
  const command = findCommand(CLIENT_COMMANDS, topic)?.command;
  if (command !== undefined) {
    // Pipelines need a shell.
    const examples = command.examples.filter((line) => !line.includes(" | ")).map(stripProgramName);
    return formatPage({ ...command, examples }, columns, "");
  }
  const commands = topic.length === 0 ? CLIENT_COMMANDS : findSubcommands(CLIENT_COMMANDS, topic[0]);
  if (commands.length === 0) await rejectUnknownCommand(CLIENT_COMMANDS, topic);
  return paragraphs([
    ...formatGroups(
      commands.map((item) => ({ ...item, name: [item.name, ...item.parameters].join(" ") })),
      columns,
    ),
    wrapText(
      `Type help COMMAND for details, and exit or Ctrl-D to quit. A number before a command selects a node: 2 status.
Quote arguments that contain spaces. Tab completes commands, keys and node IDs. The up arrow recalls earlier
lines, except those that start with a space. Ctrl-C cancels the running command.`,
      columns,
    ),
  ]);
}

/** Rewrites the commands in `text` as they are typed in the REPL. */
export function stripProgramName(text: string): string {
  const names = nextWords(CLIENT_COMMANDS).map(({ name }) => name).join("|");
  return text.replaceAll(new RegExp(`\\bdrafty (?=(?:${names})\\b)`, "g"), "");
}

function formatGroups(commands: readonly CommandText[], columns: number): string[] {
  return Object.entries(GROUPS).flatMap(([group, title]) => {
    const rows = commands.filter((command) => command.group === group).map(toRow);
    return rows.length === 0 ? [] : [`${title}:\n${wrapList(rows, columns)}`];
  });
}

/** A command's help. `prefix` is what a user types before its name. */
export function formatPage(
  command: CommandText & Pick<Command, "commands">,
  columns: number,
  prefix = "drafty ",
): string {
  const { name, summary, aliases, options, commands, details, examples } = command;
  const usage = (command.usage ?? [formatUsage(name, command)]).map((line) =>
    usageLine(prefix + line, columns)
  );
  return paragraphs([
    wrapText(`${prefix}${name}: ${summary}${aliases ? ` (also: ${aliases.join(", ")})` : ""}`, columns),
    `Usage:\n${usage.join("\n")}`,
    commands && `Commands:\n${wrapList(commands.map(toRow), columns)}`,
    `Options:\n${optionList([...options, HELP_OPTION], columns)}`,
    "loadAction" in command &&
    wrapText("For --server, --timeout, --json and other shared options: drafty help client", columns),
    details && wrapText(details, columns),
    // Backslashes keep a wrapped example valid in a shell.
    `Examples:\n${examples.map((line) => wrapLine(`  ${line}`, columns, " \\")).join("\n")}`,
  ]);
}

function paragraphs(texts: readonly (string | false | undefined)[]): string {
  return `${texts.filter(Boolean).join("\n\n")}\n`;
}

/** Wraps a usage line, but never within brackets. */
function usageLine(usage: string, columns: number): string {
  const joined = usage.replaceAll(/\[[^\]]*\]/g, (option) => option.replaceAll(" ", "\u00a0"));
  return wrapLine(`  ${joined}`, columns).replaceAll("\u00a0", " ");
}

function toRow({ name, summary }: CommandText): readonly [string, string] {
  return [name, summary];
}

function optionList(options: readonly Option[], columns: number): string {
  return wrapList(options.map((option) => [formatOption(option), option.summary]), columns);
}

function formatUsage(name: string, { parameters = [], options }: CommandText): string {
  return [name, ...parameters, ...options.map((option) => `[${formatOption(option)}]`)].join(" ");
}

function formatOption({ name, value }: Option): string {
  return value === undefined ? `--${name}` : `--${name} ${value}`;
}
