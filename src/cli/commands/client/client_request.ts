/**
 * Finds the requested command in `client_commands.ts`, and parses its arguments. Errors name the possible commands.
 *
 * @module
 */
import type { Arguments } from "../../arguments.ts";
import { CLIENT_COMMANDS, REQUEST_OPTIONS } from "./client_commands.ts";
import type { ClientCommand } from "./client_context.ts";
import { findCommand, rejectUnknownCommand } from "../../command.ts";
import { UsageError } from "../../errors.ts";
import { isNodeNumber, nodeNumber } from "../../values.ts";

/** A command with its arguments, and the node that was named with it. */
export interface Request {
  readonly command: ClientCommand;
  readonly words: readonly string[];
  readonly node: number | undefined;
}

/** Throws a {@linkcode UsageError} if the arguments are wrong. */
export async function requestOf(given: Arguments): Promise<Request> {
  const typed = [...given.positionals];
  const nodes: number[] = [];
  const flag = given.values.get("node");
  if (flag !== undefined) nodes.push(nodeNumber("node", flag));
  // A number before the command must be a node. After it, a number is an argument: "put price 10 2" has one too many.
  if (isNodeNumber(typed[0] ?? "")) nodes.push(Number(typed.shift()));
  const { command, rest: words } = findCommand(CLIENT_COMMANDS, typed) ??
    await rejectUnknownCommand(CLIENT_COMMANDS, typed);
  requireCount(command, words);
  if (command.parameters[0] === "[N]" && words[0] !== undefined) nodes.push(nodeNumber("node", words[0]));
  if (nodes.length > 1) throw new UsageError(`the node is named twice (${nodes.join(", ")}); name it once`);
  refuseOthersOptions(command, given);
  return { command, words, node: nodes[0] };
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
      ? [`to select a node, use --node ${last}`]
      : []),
  ];
  const usage = `drafty ${written ?? [name, ...parameters].join(" ")}`;
  throw new UsageError([`${name} takes ${takes}, not ${words.length}: ${usage}`, ...hints].join("; "));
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
