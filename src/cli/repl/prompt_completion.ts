/**
 * Completes what is typed at the prompt. The commands and options come from their table, and the keys and members from
 * the cluster.
 *
 * @module
 */
import type { RpcClient } from "../../client/mod.ts";
import { textOf } from "../../diagnostics/explain/json.ts";
import { CLIENT_COMMANDS, REQUEST_OPTIONS } from "../commands/client/client_commands.ts";
import { findCommand, nextWords } from "../command.ts";
import type { Completion } from "./line_editor.ts";
import { isNodeNumber } from "../values.ts";
import { quoted, wordsOf } from "./tokenizer.ts";

/** How long people wait after Tab. */
const LIMIT_MS = 300;
/** Nobody reads more keys than this. */
const MAX_KEYS = 100;

/** What the completion knows of the cluster. */
export interface Known {
  readonly client: Pick<RpcClient, "stream">;
  members(timeoutMs: number): Promise<readonly { readonly id: number }[]>;
}

export async function completionOf(typed: string, known: Known): Promise<Completion> {
  const words = wordsOf(typed);
  const last = words.at(-1);
  const isBegun = last !== undefined && (last.openQuote !== undefined || !/\s$/.test(typed));
  const before = (isBegun ? words.slice(0, -1) : words).map(({ text }) => text);
  const begun = isBegun ? last.text : "";
  const replaced = isBegun ? typed.slice(last.start) : "";
  const quote = /^["']/.exec(replaced)?.[0] ?? '"';

  const found = (await choicesAfter(before, begun, known)).filter((choice) => choice.startsWith(begun));
  const choices = found.map((choice) => quoted(choice, quote));
  // A single choice is complete, so the next word can follow.
  return { choices: choices.length === 1 ? [`${choices[0]} `] : choices, replaced };
}

async function choicesAfter(
  before: readonly string[],
  begun: string,
  known: Known,
): Promise<readonly string[]> {
  const words = before.filter((word, at) => at > 0 || !isNodeNumber(word));
  const [name] = words;
  const namesAfter = (parent?: string) => nextWords(CLIENT_COMMANDS, parent).map(({ name }) => name);
  if (name === undefined) return [...namesAfter(), "help", "exit"];
  if (name.toLowerCase() === "help") return words.length <= 2 ? namesAfter(words[1]) : [];
  const found = findCommand(CLIENT_COMMANDS, words);
  if (found === undefined) return words.length === 1 ? namesAfter(name) : [];
  const { command, rest } = found;

  const options = [...REQUEST_OPTIONS, ...command.options];
  const optionBefore = options.find((option) => `--${option.name}` === words.at(-1));
  if (optionBefore?.value !== undefined) return optionBefore.value === "N" ? await nodes(known) : [];
  if (begun.startsWith("-")) return options.map((option) => `--${option.name}`);

  const valued = new Set(
    options.filter(({ value }) => value !== undefined).map((option) => `--${option.name}`),
  );
  const given = rest.filter((word, at) => !word.startsWith("--") && !valued.has(rest[at - 1] ?? ""));
  const { parameters } = command;
  const last = parameters.at(-1);
  const parameter = parameters[given.length] ?? (last?.includes("...") === true ? last : undefined);
  switch (parameter?.replaceAll(/[[\].]/g, "")) {
    case "K":
    case "PREFIX":
      return await keysFrom(begun, known);
    case "N":
    case "ID":
      return await nodes(known);
    default:
      return [];
  }
}

async function nodes(known: Known): Promise<string[]> {
  return (await known.members(LIMIT_MS)).map(({ id }) => `${id}`);
}

/** The keys that begin with `begun`. They arrive in order, and later ones are not waited for. */
async function keysFrom(begun: string, { client }: Known): Promise<string[]> {
  const keys: string[] = [];
  try {
    const request = { type: "DataRequest", mode: "stale" } as const;
    for await (const { pairs } of client.stream(request, "DataResponse", { timeoutMs: LIMIT_MS })) {
      for (const pair of pairs) {
        const key = textOf(pair.key);
        if (key?.startsWith(begun) === true && !/\p{C}/u.test(key)) keys.push(key);
        else if (keys.length > 0 || (key !== undefined && key > begun)) return keys;
        if (keys.length === MAX_KEYS) return andMore(keys, begun);
      }
    }
  } catch {
    // The keys that have arrived in time are still useful.
    return andMore(keys, begun);
  }
  return keys;
}

/**
 * Marks that more keys exist. Only the typed text is sure to be common to all of them, so nothing more is completed.
 */
function andMore(keys: readonly string[], begun: string): string[] {
  return keys.length === 0 ? [] : [...keys, `${begun}…`];
}
