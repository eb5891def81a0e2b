/**
 * The CLI entry point: dispatches a command, and turns any error into a one-line message and an exit code.
 *
 * @module
 */
import { joinWithAnd } from "../observability/diagnostics/explain/phrases.ts";
import { requireDenoVersion } from "../runtime/deno/deno_version.ts";
import { VERSION } from "../version.ts";
import { applyVariables, hasOption, parseArguments } from "./arguments.ts";
import { acceptedOptions, CLIENT_COMMANDS } from "./commands/client/client_commands.ts";
import {
  collectOptions,
  type Command,
  type CommandText,
  findCommand,
  findSubcommands,
  rejectUnknownCommand,
} from "./command.ts";
import { CLIENT_COMMAND, COMMANDS, SERVE_COMMAND } from "./commands.ts";
import { EXIT_CODES, formatErrorReport, toErrorReport, UsageError } from "./errors.ts";
import { formatHelp, helpColumns } from "./help.ts";
import { type CliIo, ClosedPipe } from "./terminal/io.ts";
import { exitOnSignals } from "./commands/serve/stop_signals.ts";
import { isNodeId } from "./values.ts";

/** Runs drafty with these arguments. Resolves to the exit code; never rejects. */
export async function main(args: readonly string[], io: CliIo): Promise<number> {
  try {
    return await run(args, io);
  } catch (error) {
    if (error instanceof ClosedPipe) return EXIT_CODES.success;
    const report = toErrorReport(error);
    io.err(formatErrorReport(report, wantsJson(args)));
    return report.exitCode;
  }
}

/** `serve` has no `--json`. Its error is the last line of its log, so it follows `--log`. */
function wantsJson(args: readonly string[]): boolean {
  return hasOption("--json", args) || hasOption("--log=json", args) ||
    (hasOption("--log", args) && args[args.indexOf("--log") + 1] === "json");
}

async function run(args: readonly string[], io: CliIo): Promise<number> {
  requireUtf8(args);
  const [first, ...rest] = args;
  const columns = helpColumns(io.columns);
  if (first === undefined) {
    io.err(await formatHelp(COMMANDS, [], columns));
    return EXIT_CODES.usage;
  }
  switch (first.toLowerCase()) {
    case "--version":
    case "-v":
    case "version":
      if (rest.length > 0) throw new UsageError(`unexpected argument "${rest[0]}" after ${first}`);
      io.out(`drafty ${VERSION}\n`);
      return EXIT_CODES.success;
    case "--help":
    case "-h":
    case "help":
      io.out(await formatHelp(COMMANDS, rest, columns));
      return EXIT_CODES.success;
  }
  requireDenoVersion();
  const [command, words] = await resolveCommand(args);
  const { commands = [] } = command;
  // The arguments are not parsed yet, so this is only good enough for hints.
  const guess = findAnywhere(commands, words) ?? command;
  const parsed = await parseArguments(
    words,
    collectOptions(command),
    (option) => unknownOptionHint(option, guess, words),
    `drafty help ${guess.name}`,
  );
  const topics = commands.length === 0 ? [] : parsed.positionals.filter((word) => !isNodeId(word));
  const request = findCommand(commands, topics)?.command;
  if (parsed.flags.has("help") || topics[0]?.toLowerCase() === "help") {
    const topic = parsed.flags.has("help") ? request?.name.split(" ") ?? topics.slice(0, 1) : topics.slice(1);
    io.out(await formatHelp(COMMANDS, [command.name, ...topic], columns));
    return EXIT_CODES.success;
  }
  if ((request ?? command).handlesSignals !== true) exitOnSignals();
  return await (await command.load())(applyVariables(parsed, command.options), io);
}

/** Returns the command to load and its arguments. `drafty put K V` runs as `drafty client put K V`. */
async function resolveCommand(args: readonly string[]): Promise<[Command, readonly string[]]> {
  const [first = ""] = args;
  if (first.startsWith("-")) {
    const misplaced = findAnywhere(COMMANDS, args);
    if (
      misplaced === undefined || SERVE_COMMAND.options.some(({ name }) => first.split("=")[0] === `--${name}`)
    ) {
      return [SERVE_COMMAND, args];
    }
    throw new UsageError(`options come after the command: drafty ${misplaced.name} ${first} ...`);
  }
  if (isNodeId(first)) {
    throw new UsageError(
      `unknown command ${first}; to run that node: drafty serve --node ${first}; to connect to it: drafty client ${first}`,
    );
  }
  if (findSubcommands(CLIENT_COMMANDS, first).length > 0) return [CLIENT_COMMAND, args];
  const { command, rest } = findCommand(COMMANDS, args) ?? await rejectUnknownCommand(COMMANDS, args);
  const { load } = command;
  return load === undefined
    ? [CLIENT_COMMAND, args]
    : [{ ...command, load, options: acceptedOptions(command) }, rest];
}

function findAnywhere(commands: readonly CommandText[], words: readonly string[]): CommandText | undefined {
  return words.keys().map((i) => findCommand(commands, words.slice(i, i + 2))?.command).find(Boolean);
}

/** Equivalents of etcdctl's options. */
const EQUIVALENT_OPTIONS: ReadonlyMap<string, string> = new Map([
  ["cacert", "use --ca FILE"],
  ["endpoints", "use --server HOST:PORT"],
  ["keys-only", "use drafty list --keys"],
  ["prev-kv", "use --previous with watch"],
  ["rev", "use --at with get and list, or --after with watch"],
  ["revision", "use --at with get and list, or --after with watch"],
  ["write-out", "use --json"],
]);

/** The option may belong to a wrapped program (`drafty lock NAME ls -l`) or to another command. */
function unknownOptionHint(
  option: string,
  command: CommandText,
  words: readonly string[],
): string | undefined {
  const [usage = ""] = command.usage ?? [];
  if (usage.includes(" -- ") && !words.includes("--")) {
    return `put -- before a program that has options: drafty ${usage}`;
  }
  const owners = COMMANDS.filter(({ options }) => options.some(({ name }) => name === option));
  return owners.length === 0
    ? EQUIVALENT_OPTIONS.get(option)
    : `it is an option of ${joinWithAnd(owners.map(({ name }) => name))}`;
}

/** Deno replaces invalid UTF-8 in arguments with U+FFFD, which would silently corrupt keys and values. */
function requireUtf8(args: readonly string[]): void {
  const broken = args.find((arg) => arg.includes("\ufffd"));
  if (broken === undefined) return;
  throw new UsageError(
    `"${broken}" is not valid UTF-8; pass binary keys with --escaped, and binary values on standard input or with --from FILE`,
  );
}
