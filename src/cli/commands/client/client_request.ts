/**
 * Finds the requested command in `client_commands.ts`, and parses its arguments. Errors name the possible commands.
 *
 * @module
 */
import type { Arguments } from "../../arguments.ts";
import { CLIENT_COMMANDS, REQUEST_OPTIONS } from "./client_commands.ts";
import type { ClientCommand } from "./client_context.ts";
import { commandNamed } from "../../command.ts";
import { suggestion, UsageError } from "../../errors.ts";
import { isNodeNumber, nodeNumber } from "../../values.ts";

/** A command with its arguments, and the node that was named with it. */
export interface Request {
  readonly command: ClientCommand;
  readonly words: readonly string[];
  readonly node: number | undefined;
}

/** Throws a {@linkcode UsageError} if the arguments are wrong. */
export async function requestOf(given: Arguments): Promise<Request> {
  const words = [...given.positionals];
  const nodes: number[] = [];
  const flag = given.values.get("node");
  if (flag !== undefined) nodes.push(nodeNumber("node", flag));
  // A number before the command must be a node. After it, a number is an argument: "put price 10 2" has one too many.
  if (isNodeNumber(words[0] ?? "")) nodes.push(Number(words.shift()));
  const command = await clientCommandNamed(words.shift());
  requireCount(command, words);
  if (command.parameters[0] === "[N]" && words[0] !== undefined) nodes.push(nodeNumber("node", words[0]));
  if (nodes.length > 1) throw new UsageError(`the node is named twice (${nodes.join(", ")}); name it once`);
  refuseOthersOptions(command, given);
  return { command, words, node: nodes[0] };
}

/** The words of other stores, and what to use here instead. */
const WORDS_OF_OTHERS: Readonly<Record<string, string>> = {
  decr: 'drafty client atomic, with a line "sum K N"',
  expire: "drafty client put K V --ttl 10s",
  incr: 'drafty client atomic, with a line "sum K N"',
  keys: "drafty client list --keys",
  range: "drafty client list --from K --before K",
  scan: "drafty client list PREFIX",
  setnx: "drafty client put K V --if-absent",
  subscribe: "drafty client watch",
  txn: "drafty client atomic",
};

/** The command of this name. If there is none, the error lists all commands, or names a similar one. */
export async function clientCommandNamed(name: string | undefined): Promise<ClientCommand> {
  const names = CLIENT_COMMANDS.map((command) => command.name);
  if (name === undefined) throw new UsageError(`a command is missing; give one of ${names.join(", ")}`);
  const command = commandNamed(CLIENT_COMMANDS, name);
  if (command !== undefined) return command;
  const lower = name.toLowerCase();
  if (lower === "remove" || lower === "rm") {
    throw new UsageError(
      `client command ${name} is ambiguous: delete is for keys, deregister is for members; see drafty help client`,
    );
  }
  if (Object.hasOwn(WORDS_OF_OTHERS, lower)) {
    throw new UsageError(`unknown client command ${name}; that is ${WORDS_OF_OTHERS[lower]}`);
  }
  const near = await suggestion(lower, CLIENT_COMMANDS);
  throw new UsageError(`unknown client command ${name}${near || `; give one of ${names.join(", ")}`}`);
}

function requireCount(command: ClientCommand, words: readonly string[]): void {
  const { name, parameters, usage: [written] = [] } = command;
  const least = parameters.filter((parameter) => !parameter.startsWith("[")).length;
  const most = /\.\.\.\]?$/.test(parameters.at(-1) ?? "") ? Infinity : parameters.length;
  if (words.length >= least && words.length <= most) return;
  const takes = most === 0 ? "no arguments" : most === 1 ? "1 argument" : `${parameters.length} arguments`;
  const last = words.at(-1) ?? "";
  const hints = [
    ...(name === "put" && words.length > most ? ["quote a value with spaces, or use set"] : []),
    // "delete member 3" must not lead to a command that deletes the key "member".
    ...(!command.destructive && words.length === most + 1 && isNodeNumber(last)
      ? [`a node comes before the command: drafty client ${[last, name, ...parameters].join(" ")}`]
      : []),
  ];
  const usage = `drafty ${written ?? ["client", name, ...parameters].join(" ")}`;
  throw new UsageError([`client ${name} takes ${takes}, not ${words.length}: ${usage}`, ...hints].join("; "));
}

/** The parser accepts the options of all commands. This refuses those that belong to other commands. */
export function refuseOthersOptions(command: ClientCommand | undefined, { flags, values }: Arguments): void {
  const own = new Set([...REQUEST_OPTIONS, ...command?.options ?? []].map((option) => option.name));
  const other = [...flags, ...values.keys()].find((name) => !own.has(name));
  if (other === undefined) return;
  const whose = CLIENT_COMMANDS.filter(({ options }) => options.some(({ name }) => name === other))
    .map(({ name }) => name).join(", ");
  throw new UsageError(
    command === undefined
      ? `--${other} goes with a command; give one of ${whose}`
      : `--${other} goes with ${whose}, not with ${command.name}; leave it out`,
  );
}
