/**
 * The command line. It finds the command, parses the arguments, runs the command, and turns any error into one line and
 * an exit code.
 *
 * @module
 */
import { listOf } from "../diagnostics/explain/phrases.ts";
import { requireDenoVersion } from "../platform/deno/deno_version.ts";
import { VERSION } from "../version.ts";
import { isGiven, parseArguments } from "./arguments.ts";
import { CLIENT_COMMANDS } from "./commands/client/client_commands.ts";
import { type Command, commandNamed, optionsOf } from "./command.ts";
import { COMMANDS, NODE_COMMAND } from "./commands.ts";
import { endOfError, EXIT_CODES, nearest, sentenceOf, UsageError } from "./errors.ts";
import { helpColumns, helpOf, helpOfRequest, overview } from "./help.ts";
import { type CliIo, ClosedPipe } from "./terminal/io.ts";
import { endOnSignals } from "./commands/serve/stop_signals.ts";
import { isNodeNumber } from "./values.ts";

/** Runs drafty with these arguments. Resolves to the exit code; never rejects. */
export async function main(args: readonly string[], io: CliIo): Promise<number> {
  try {
    return await run(args, io);
  } catch (error) {
    if (error instanceof ClosedPipe) return EXIT_CODES.done;
    const end = endOfError(error);
    io.err(sentenceOf(end, wantsJson(args)));
    return end.exitCode;
  }
}

/** Whether a program reads the errors. A node has no `--json`; its error is the last line of its log. */
function wantsJson(args: readonly string[]): boolean {
  return isGiven("--json", args) || isGiven("--log=json", args) ||
    (isGiven("--log", args) && args[args.indexOf("--log") + 1] === "json");
}

async function run(args: readonly string[], io: CliIo): Promise<number> {
  requireText(args);
  const [first, ...rest] = args;
  const columns = helpColumns(io.columns);
  if (first === undefined) {
    io.err(overview(NODE_COMMAND, COMMANDS, columns));
    return EXIT_CODES.usage;
  }
  switch (first.toLowerCase()) {
    case "--version":
    case "-v":
    case "version":
      refuseMore(first, rest);
      io.out(`drafty ${VERSION}\n`);
      return EXIT_CODES.done;
    case "--help":
    case "-h":
    case "help":
      io.out(await helpText(rest, columns));
      return EXIT_CODES.done;
    case "status": // like `explain` it is about the whole cluster, so people look for it here
      return await run(["client", ...args], io);
  }
  requireDenoVersion();
  const isNode = first.startsWith("-");
  if (isNode) refuseBeforeCommand(args);
  const command = isNode ? NODE_COMMAND : await topCommandNamed(first);
  const given = await parseArguments(isNode ? args : rest, optionsOf(command), (option) => {
    return hintOfProgram(command, rest) ?? ownerOf(option);
  }, helpPageOf(command, rest));
  const topics = command.commands === undefined
    ? []
    : given.positionals.filter((word) => !isNodeNumber(word));
  if (given.flags.has("help") || topics[0]?.toLowerCase() === "help") {
    const asked = given.flags.has("help") ? topics.slice(0, 1) : topics.slice(1);
    io.out(await helpText([command.name, ...asked], columns));
    return EXIT_CODES.done;
  }
  const request = commandNamed(command.commands ?? [], topics[0] ?? "");
  if (command.hearsSignals !== true && request?.hearsSignals !== true) endOnSignals();
  return await (await command.load())(given, io);
}

/** The text of `drafty help`, with or without a topic. */
async function helpText(topics: readonly string[], columns: number): Promise<string> {
  const [topic, request, ...more] = topics;
  if (topic === undefined || topic.toLowerCase() === "help") return overview(NODE_COMMAND, COMMANDS, columns);
  if (topic === "node" || topic === NODE_COMMAND.name) return helpOf(NODE_COMMAND, columns);
  const asked = commandNamed(CLIENT_COMMANDS, topic);
  if (asked !== undefined && commandNamed(COMMANDS, topic) === undefined) {
    refuseMore(`help ${topic}`, topics.slice(1));
    return helpOfRequest(asked, columns);
  }
  const command = await topCommandNamed(topic);
  if (request === undefined) return helpOf(command, columns);
  if (command.commands === undefined) refuseMore(`help ${topic}`, topics.slice(1));
  refuseMore(`help ${topic} ${request}`, more);
  const { clientCommandNamed } = await import("./commands/client/client_request.ts");
  return helpOfRequest(await clientCommandNamed(request), columns);
}

async function topCommandNamed(name: string): Promise<Command> {
  const command = commandNamed(COMMANDS, name);
  if (command !== undefined) return command;
  if (name === "node") throw new UsageError("node is an option: drafty --node N");
  if (["server", "serve", "start", "run", "agent"].includes(name.toLowerCase())) {
    throw new UsageError(`unknown command ${name}; to run a node: drafty --node N`);
  }
  const request = commandNamed(CLIENT_COMMANDS, name);
  if (request !== undefined) {
    throw new UsageError(`${name} is a command of the client: drafty client ${request.name}`);
  }
  if (isNodeNumber(name)) {
    throw new UsageError(
      `unknown command ${name}; to run node ${name}: drafty --node ${name}; to ask it: drafty client ${name}`,
    );
  }
  const topNames = [...COMMANDS.map((command) => command.name), "help"];
  const near = await nearest(name, [...COMMANDS, "help", ...CLIENT_COMMANDS]);
  if (near === undefined) throw new UsageError(`unknown command ${name}; see drafty help`);
  throw new UsageError(
    `unknown command ${name}; did you mean ${topNames.includes(near) ? "" : "client "}${near}?`,
  );
}

/** The command that shows the help for what was typed: "drafty help client get". */
function helpPageOf({ name, commands = [] }: Command, words: readonly string[]): string {
  if (name === NODE_COMMAND.name) return "drafty help";
  const request = words.map((word) => commandNamed(commands, word)).find((one) => one !== undefined);
  return ["drafty help", name, ...(request === undefined ? [] : [request.name])].join(" ");
}

/** For "client lock NAME ls -l": says that the option may belong to the program that the command starts. */
function hintOfProgram({ commands = [] }: Command, words: readonly string[]): string | undefined {
  const request = commandNamed(commands, words.find((word) => commandNamed(commands, word)) ?? "");
  const [usage = ""] = request?.usage ?? [];
  if (!usage.includes(" -- ") || words.includes("--")) return undefined;
  return `a program with options comes after --: drafty ${usage}`;
}

/** The command that has this option, if another one lacks it. */
function ownerOf(option: string): string | undefined {
  const owners = [NODE_COMMAND, ...COMMANDS].filter((command) =>
    optionsOf(command).some(({ name }) => name === option)
  );
  if (owners.length === 0) return undefined;
  return `it goes with ${listOf(owners.map(({ name }) => `drafty ${name}`))}`;
}

/** For "drafty --json client status": refuses options that belong to the command after them. */
function refuseBeforeCommand(args: readonly string[]): void {
  const at = args.findIndex((arg) => commandNamed(COMMANDS, arg) !== undefined);
  const [first = "", command = ""] = [args[0], args[at]];
  const isOfNode = NODE_COMMAND.options.some(({ name }) => first.startsWith(`--${name}`));
  if (at < 0 || isOfNode) return;
  throw new UsageError(`options come after the command: drafty ${command} ${args.slice(0, at).join(" ")}`);
}

/**
 * Deno replaces bytes that are no UTF-8 by U+FFFD. The key or value that is stored would then differ from the given
 * one.
 */
function requireText(args: readonly string[]): void {
  const broken = args.find((arg) => arg.includes("\ufffd"));
  if (broken === undefined) return;
  const hint = args.includes("client")
    ? "give a key as text, and a value on standard input (drafty client put K -) or from a file (--from FILE)"
    : "give text";
  throw new UsageError(`"${broken}" holds bytes that are no UTF-8 text; ${hint}`);
}

function refuseMore(after: string, more: readonly string[]): void {
  if (more[0] !== undefined) throw new UsageError(`unexpected "${more[0]}" after ${after}; leave it out`);
}
