/**
 * Tab completion for the REPL. Commands and options come from the command table, keys and node IDs from the
 * cluster.
 *
 * @module
 */
import type { RpcClient } from "../../client/mod.ts";
import { tryDecodeUtf8 } from "../../observability/diagnostics/explain/json.ts";
import { CLIENT_COMMANDS, REQUEST_OPTIONS } from "../commands/client/client_commands.ts";
import { findCommand, nextWords } from "../command.ts";
import type { Completion } from "./line_editor.ts";
import { isNodeId } from "../values.ts";
import { quoted, tokenize } from "./tokenizer.ts";

/** Keeps Tab responsive. */
const TIMEOUT_MS = 1_000;
const MAX_KEYS = 100;

export interface CompletionSource {
  readonly client: Pick<RpcClient, "stream">;
  members(timeoutMs: number): Promise<readonly { readonly id: number }[]>;
}

export async function completeLine(input: string, source: CompletionSource): Promise<Completion> {
  const words = tokenize(input);
  const last = words.at(-1);
  const isPartial = last !== undefined && (last.openQuote !== undefined || !/\s$/.test(input));
  const before = (isPartial ? words.slice(0, -1) : words).map(({ text }) => text);
  const prefix = isPartial ? last.text : "";
  const replaced = isPartial ? input.slice(last.start) : "";
  const quote = /^["']/.exec(replaced)?.[0] ?? '"';

  const found = (await choicesAfter(before, prefix, source)).filter((choice) => choice.startsWith(prefix));
  const choices = found.map((choice) => quoted(choice, quote));
  // A single choice is complete, so the next word can follow.
  return { choices: choices.length === 1 ? [`${choices[0]} `] : choices, replaced };
}

async function choicesAfter(
  before: readonly string[],
  prefix: string,
  source: CompletionSource,
): Promise<readonly string[]> {
  const words = before.filter((word, i) => i > 0 || !isNodeId(word));
  const [name] = words;
  const namesAfter = (parent?: string) => nextWords(CLIENT_COMMANDS, parent).map(({ name }) => name);
  if (name === undefined) return [...namesAfter(), "help", "exit"];
  if (name.toLowerCase() === "help") return words.length <= 2 ? namesAfter(words[1]) : [];
  const found = findCommand(CLIENT_COMMANDS, words);
  if (found === undefined) return words.length === 1 ? namesAfter(name) : [];
  const { command, rest } = found;

  const options = [...REQUEST_OPTIONS, ...command.options];
  const optionBefore = options.find((option) => `--${option.name}` === words.at(-1));
  if (optionBefore?.value !== undefined) return optionBefore.value === "N" ? await nodes(source) : [];
  if (prefix.startsWith("-")) return options.map((option) => `--${option.name}`);

  const valued = new Set(
    options.filter(({ value }) => value !== undefined).map((option) => `--${option.name}`),
  );
  const positionals = rest.filter((word, i) => !word.startsWith("--") && !valued.has(rest[i - 1] ?? ""));
  const { parameters } = command;
  const last = parameters.at(-1);
  const parameter = parameters[positionals.length] ?? (last?.includes("...") === true ? last : undefined);
  switch (parameter?.replaceAll(/[[\].]/g, "")) {
    case "K":
    case "PREFIX":
      return await findKeys(prefix, source);
    case "N":
    case "ID":
      return await nodes(source);
    default:
      return [];
  }
}

async function nodes(source: CompletionSource): Promise<string[]> {
  return (await source.members(TIMEOUT_MS)).map(({ id }) => `${id}`);
}

/** Keys arrive in order, so the scan stops after the last match. */
async function findKeys(prefix: string, { client }: CompletionSource): Promise<string[]> {
  const keys: string[] = [];
  try {
    const request = { type: "DataRequest", mode: "stale" } as const;
    for await (const { entries } of client.stream(request, "DataResponse", { timeoutMs: TIMEOUT_MS })) {
      for (const entry of entries) {
        const key = tryDecodeUtf8(entry.key);
        if (key?.startsWith(prefix) === true && !/\p{C}/u.test(key)) keys.push(key);
        else if (keys.length > 0 || (key !== undefined && key > prefix)) return keys;
        if (keys.length === MAX_KEYS) return markTruncated(keys, prefix);
      }
    }
  } catch {
    // Partial results are still useful.
    return markTruncated(keys, prefix);
  }
  return keys;
}

/**
 * Adds a placeholder to a truncated list, so that readline does not complete a prefix that the omitted keys
 * may not share.
 */
function markTruncated(keys: readonly string[], prefix: string): string[] {
  return keys.length === 0 ? [] : [...keys, `${prefix}…`];
}
