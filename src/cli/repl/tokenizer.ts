/**
 * Splits a REPL line into words at whitespace. A quote is special only at the start of a word or of the value
 * in `--option=value`. Within double quotes, `\"` and `\\` are escapes. Everything else is literal, including
 * the backslashes of escaped keys and the apostrophe in "it's".
 *
 * @module
 */
import { UsageError } from "../errors.ts";
import { isOption } from "../arguments.ts";

export interface Word {
  /** The text without its quotes. */
  readonly text: string;
  /** The word's offset in the line. */
  readonly start: number;
  /** The offset after its last character. */
  readonly end: number;
  /** Whether text follows its closing quote, as in `"Ada",`. Such quotes were probably meant literally. */
  readonly isPartlyQuoted: boolean;
  /** The opening quote, if the word lacks the closing one. */
  readonly openQuote?: string;
}

/** The words of a complete line. Throws a {@linkcode UsageError} if its quotes are unclear. */
export function splitWords(line: string): string[] {
  const words = tokenize(line);
  requireClosedQuotes(line, words);
  requireClearQuotes(line, words);
  return words.map(({ text }) => text);
}

/**
 * Returns the quote that is open at the end of a line, if any. That includes a string inside a word, as in
 * JSON.
 */
export function findOpenQuote(line: string, words: readonly Word[] = tokenize(line)): string | undefined {
  // Skip a complete tuple, because a key may precede a value such as 5" nail.
  const json = words.find(({ start, end }) => /^(?!\[.*\]$|["']|--).*[[{(=:,]"/.test(line.slice(start, end)));
  const quotes = json && line.slice(json.start).replaceAll(/\\./g, "").match(/"/g);
  return words.at(-1)?.openQuote ?? (quotes && quotes.length % 2 === 1 ? '"' : undefined);
}

export function requireClosedQuotes(line: string, words: readonly Word[]): void {
  const quote = findOpenQuote(line, words);
  if (quote !== undefined) {
    throw new UsageError(
      `unterminated quote; add a closing ${quote}, or put a value that contains quotes inside the other kind`,
    );
  }
}

/**
 * Throws if several words, which would be joined into a value, seem to have a comment. A lone word such as
 * `#news` is a value, and so is a last word that is a colour, such as `#ff0000`.
 */
export function requireNoComment(line: string, words: readonly Word[]): void {
  const isValue = (text: string, i: number) =>
    words.length === 1 ? text !== "#" : i === words.length - 1 && /^#[\da-f]{6}([\da-f]{2})?$/i.test(text);
  if (words.every(({ text, start }, i) => line[start] !== "#" || isValue(text, i))) return;
  throw new UsageError(
    "# would be stored as part of the value; put a comment on a line of its own, or quote the whole value",
  );
}

/** Rejects a word whose meaning would change if its quotes were just removed. */
export function requireClearQuotes(line: string, words: readonly Word[]): void {
  let mayBeOption = true;
  for (const { text, start, end, isPartlyQuoted } of words) {
    const typed = line.slice(start, end);
    if (isPartlyQuoted) {
      throw new UsageError(
        `text follows the closing quote in ${typed}; put the whole argument in single quotes`,
      );
    }
    if (mayBeOption && isOption(text) && !typed.startsWith("-")) {
      throw new UsageError(`${typed} looks like an option; put -- before the arguments to use it as a value`);
    }
    if (typed === "--") mayBeOption = false;
  }
}

/**
 * Throws if `value`, which will be parsed as JSON, was typed as one word in double quotes. The tokenizer
 * removes those quotes, so `"123"` would be stored as a number.
 */
export function requireClearJson(line: string, value: string): void {
  const typed = `"${value}"`;
  if (/\s/.test(value) || !tokenize(line).some(({ start, end }) => line.slice(start, end) === typed)) return;
  throw new UsageError(`the quotes of ${typed} would be removed; for a JSON string, write '${typed}'`);
}

/** The words of a line whose last word may be incomplete. */
export function tokenize(line: string): Word[] {
  const words: Word[] = [];
  for (let i = 0;;) {
    while (isBlank(line[i])) i++;
    if (i >= line.length) return words;
    const start = i;
    // In --name="a b", a quote may also open after the "=". Find that position once per word: matching at
    // every character is quadratic and takes minutes for a long value.
    const valueStart = start + (/^--[\w-]+=/.exec(line.slice(start))?.[0].length ?? 0);
    let text = "";
    let openQuote: string | undefined;
    let isPartlyQuoted = false;
    while (i < line.length && (openQuote !== undefined || !isBlank(line[i]))) {
      const character = line[i++] ?? "";
      if (openQuote === undefined) {
        const mayQuote = i - 1 === start || i - 1 === valueStart;
        if (mayQuote && (character === '"' || character === "'")) openQuote = character;
        else text += character;
      } else if (character === openQuote) {
        openQuote = undefined;
        isPartlyQuoted = i < line.length && !isBlank(line[i]);
      } else if (openQuote === '"' && character === "\\" && /["\\]/.test(line[i] ?? "")) {
        text += line[i++];
      } else {
        text += character;
      }
    }
    words.push({ text, start, end: i, isPartlyQuoted, ...(openQuote === undefined ? {} : { openQuote }) });
  }
}

/** Quotes a text, if necessary, so that it is one word. */
export function quoted(text: string, quote = '"'): string {
  if (text !== "" && !/[\s]/.test(text) && !/^(--[\w-]+=)?["']/.test(text) && !findOpenQuote(text)) {
    return text;
  }
  if (quote === "'" && !text.includes("'")) return `'${text}'`;
  return `"${text.replaceAll(/["\\]/g, "\\$&")}"`;
}

function isBlank(character: string | undefined): boolean {
  return character !== undefined && /\s/.test(character);
}
