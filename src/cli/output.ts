/**
 * The output layer that commands share: printing results as text or JSON, and asking for confirmation.
 *
 * @module
 */
import { CommandError, UsageError } from "./errors.ts";
import { jsonLine } from "./formats/json.ts";
import { escapeJson, printable } from "./formats/render.ts";
import type { CliIo } from "./terminal/io.ts";

export interface Result {
  /** The value to print on standard output with `--json`. */
  readonly json?: unknown;
  /**
   * What to print on standard output without `--json`. Pass stored values as bytes: they are escaped on a
   * terminal.
   */
  readonly text?: string | Uint8Array;
  /**
   * A line for standard error. With `--json`, it is printed there as `{"note": …}`, unless this result has a
   * `json` form, which must then carry the same facts.
   */
  readonly note?: string;
  /**
   * Further fields for the `{"note": …}` object that is printed with `--json`, which give the note's facts in
   * machine-readable form.
   */
  readonly noteFields?: object;
  readonly exitCode?: number;
}

export interface ItemFormat<Item> {
  /** The item as JSON text, on one line. */
  json(item: Item): string;
  text(item: Item): string;
  /** Prints JSON Lines instead of an array. */
  readonly lines?: boolean;
  /** Prints each item as it arrives. */
  readonly live?: boolean;
  readonly limit?: number;
}

export interface Question {
  /** Says how much is affected, and whether that can be undone. Returns undefined if nothing is at stake. */
  describe(): string | undefined | Promise<string | undefined>;
  /** A name that the user must type to confirm, instead of "y". */
  readonly name?: string;
  /**
   * What to do if there is no terminal and no `--yes`: "ask" reads the answer from standard input, and
   * "refuse" fails the command. By default, the command proceeds without asking. With `--json`, "refuse"
   * applies even on a terminal.
   */
  readonly withoutTerminal?: "ask" | "refuse";
}

export interface Output {
  readonly io: CliIo;
  /** Prints a result now, for what a command reports before it returns its final result. */
  print(result: Result): void;
  /**
   * Prints items incrementally, for a result that is too large to hold in memory, or never ends. Resolves to
   * the number of items.
   */
  printEach<Item>(items: AsyncIterable<Item> | Iterable<Item>, format: ItemFormat<Item>): Promise<number>;
  /** Rejects unless the user agrees or passed `--yes`. */
  confirm(question: Question): Promise<void>;
}

export const IRREVERSIBLE = "This cannot be undone.";
/** Approximate size of each write, in characters. The full output may exceed the maximum string length. */
const CHUNK_LENGTH = 64 * 1024;

/** The warning for a file with stored data whose mode could not be changed, as when another user owns it. */
export function formatPrivacyWarning(file: string): string {
  return `warning: this user cannot make ${file} private; have its owner run chmod 600 on it`;
}

export function createOutput(io: CliIo, args: Readonly<Record<string, unknown>>): Output {
  return {
    io,
    print({ json, text, note, noteFields }) {
      if (args.json) {
        if (json !== undefined) io.out(jsonLine(json));
        else if (note !== undefined) io.err(jsonLine({ note, ...noteFields }));
        return;
      }
      if (text !== undefined) io.out(text);
      if (note !== undefined) io.err(`${note}\n`);
    },
    async printEach(items, { json, text, lines, live, limit }) {
      let chunk = "";
      let count = 0;
      for await (const item of items) {
        if (!args.json) chunk += text(item);
        else if (lines) chunk += `${escapeJson(json(item))}\n`;
        else chunk += (count === 0 ? "[\n" : ",\n") + escapeJson(json(item));
        if (++count === limit) break;
        if (!live && chunk.length < CHUNK_LENGTH) continue;
        await io.print(chunk);
        chunk = "";
      }
      if (args.json && !lines) chunk += count === 0 ? "[]\n" : "\n]\n";
      if (chunk !== "") await io.print(chunk);
      return count;
    },
    async confirm({ describe, name, withoutTerminal }) {
      if (args.yes || (!io.canPrompt && withoutTerminal === undefined)) return;
      const description = await describe();
      if (description === undefined) return;
      if (withoutTerminal === "refuse" && (!io.canPrompt || args.json)) {
        throw new UsageError(
          "nothing was changed: with --json or without a terminal, use --dry-run or --yes",
        );
      }
      const question = name === undefined
        ? "Continue? [y/N] "
        : `Continue? Type the name (${printable(name)}): `;
      const answer = await io.prompt(`${description}\n${question}`) ?? "";
      if (name === undefined ? /^y(es)?$/i.test(answer) : answer === name) return;
      throw new CommandError("declined", "not confirmed; nothing was changed");
    },
  };
}
