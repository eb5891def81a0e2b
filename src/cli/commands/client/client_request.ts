/**
 * Resolves a client command and validates its arguments.
 *
 * @module
 */
import type { Arguments } from "../../arguments.ts";
import { CLIENT_COMMANDS, REQUEST_OPTIONS } from "./client_commands.ts";
import type { ClientCommand } from "./client_context.ts";
import { findCommand, rejectUnknownCommand } from "../../command.ts";
import { UsageError } from "../../errors.ts";
import { isNodeId, parseNodeId } from "../../values.ts";

export interface Request {
  readonly command: ClientCommand;
  readonly words: readonly string[];
  readonly node: number | undefined;
}

/** Throws a {@linkcode UsageError} for invalid arguments. */
export async function parseRequest(args: Arguments): Promise<Request> {
  const positionals = [...args.positionals];
  const nodes: number[] = [];
  const flag = args.values.get("node");
  if (flag !== undefined) nodes.push(parseNodeId("node", flag));
  // Only a number before the command selects a node: "put price 10 2" has one argument too many.
  if (isNodeId(positionals[0] ?? "")) nodes.push(Number(positionals.shift()));
  const { command, rest: words } = findCommand(CLIENT_COMMANDS, positionals) ??
    await rejectUnknownCommand(CLIENT_COMMANDS, positionals);
  if (command.name === "get" && args.values.has("prefix")) {
    throw new UsageError("get reads a single key; use drafty list PREFIX");
  }
  checkArgumentCount(command, words);
  if (command.parameters[0] === "[N]" && words[0] !== undefined) nodes.push(parseNodeId("node", words[0]));
  if (nodes.length > 1) throw new UsageError(`node specified more than once (${nodes.join(", ")})`);
  rejectInapplicableOptions(command, args);
  return { command, words, node: nodes[0] };
}

function checkArgumentCount(command: ClientCommand, words: readonly string[]): void {
  const { name, parameters, usage: [customUsage] = [] } = command;
  const min = parameters.filter((parameter) => !parameter.startsWith("[")).length;
  const max = /\.\.\.\]?$/.test(parameters.at(-1) ?? "") ? Infinity : parameters.length;
  if (words.length >= min && words.length <= max) return;
  const takes = max === 0 ? "no arguments" : max === 1 ? "1 argument" : `${parameters.length} arguments`;
  const last = words.at(-1) ?? "";
  const hints = [
    ...(name === "put" && words.length > max ? ["quote a value with spaces, or use set"] : []),
    ...(name === "snapshot" && words[0] === "save" ? ["for a backup, use drafty backup FILE"] : []),
    ...(name === "lock" && words[0] === "list" ? ["to list locks, use drafty locks"] : []),
    // "delete member 3" must not lead to a command that deletes the key "member".
    ...(!command.destructive && words.length === max + 1 && isNodeId(last)
      ? [`to select a node, use --node ${last}`]
      : []),
  ];
  const usage = `drafty ${customUsage ?? [name, ...parameters].join(" ")}`;
  throw new UsageError([`${name} takes ${takes}, got ${words.length}; usage: ${usage}`, ...hints].join("; "));
}

/** Each takes a point in the past, so they are easily confused. */
const POINT_OPTIONS = ["at", "after", "to"];

/** Needed because the parser accepts the options of every client command. */
export function rejectInapplicableOptions(
  command: ClientCommand | undefined,
  { flags, values }: Arguments,
): void {
  const own = new Set([...REQUEST_OPTIONS, ...command?.options ?? []].map((option) => option.name));
  const other = [...flags, ...values.keys()].find((name) => !own.has(name));
  if (other === undefined) return;
  const synonym = POINT_OPTIONS.includes(other) && POINT_OPTIONS.find((name) => own.has(name));
  const owners = CLIENT_COMMANDS.filter(({ options }) => options.some(({ name }) => name === other))
    .map(({ name }) => name).join(", ");
  throw new UsageError(
    command === undefined
      ? `--${other} requires one of these commands: ${owners}`
      : `--${other} is not an option of ${command.name}; ${
        synonym ? `use --${synonym}` : `it applies to ${owners}`
      }`,
  );
}
