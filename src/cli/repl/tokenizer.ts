/**
 * Splits a line into words, for people who type commands without a shell. Blanks separate words. A quote at the start
 * of a word, or of the value in --option=value, keeps blanks together up to the next quote of its kind; within "..." \"
 * and \\ stand for " and \. All other characters stand for themselves, such as the backslashes of escaped keys and the
 * quote in "it's".
 *
 * @module
 */
import { UsageError } from "../errors.ts";

export interface Word {
  /** The text without its quotes. */
  readonly text: string;
  /** The position in the line where the word begins. */
  readonly start: number;
  /** The opening quote, if the word lacks the closing one. */
  readonly openQuote?: string;
}

/** The words of a complete line. Throws a {@linkcode UsageError} if a quote is not closed. */
export function splitWords(line: string): string[] {
  const words = wordsOf(line);
  const quote = words.at(-1)?.openQuote;
  if (quote !== undefined) throw new UsageError(`a quote is not closed; end the word with ${quote}`);
  return words.map(({ text }) => text);
}

/** The words of a line whose last word may be incomplete. */
export function wordsOf(line: string): Word[] {
  const words: Word[] = [];
  for (let at = 0;;) {
    while (isBlank(line[at])) at++;
    if (at >= line.length) return words;
    const start = at;
    // Found once for each word. To look at the growing text for each character takes minutes for a long value.
    const valueStart = start + (/^--[\w-]+=/.exec(line.slice(start))?.[0].length ?? 0);
    let text = "";
    let openQuote: string | undefined;
    while (at < line.length && (openQuote !== undefined || !isBlank(line[at]))) {
      const character = line[at++] ?? "";
      if (openQuote === undefined) {
        const mayQuote = at - 1 === start || at - 1 === valueStart;
        if (mayQuote && (character === '"' || character === "'")) openQuote = character;
        else text += character;
      } else if (character === openQuote) {
        openQuote = undefined;
      } else if (openQuote === '"' && character === "\\" && /["\\]/.test(line[at] ?? "")) {
        text += line[at++];
      } else {
        text += character;
      }
    }
    words.push({ text, start, ...(openQuote === undefined ? {} : { openQuote }) });
  }
}

/** Quotes a text, if necessary, so that it is one word. */
export function quoted(text: string, quote = '"'): string {
  if (text !== "" && !/[\s]/.test(text) && !/^(--[\w-]+=)?["']/.test(text)) return text;
  if (quote === "'" && !text.includes("'")) return `'${text}'`;
  return `"${text.replaceAll(/["\\]/g, "\\$&")}"`;
}

function isBlank(character: string | undefined): boolean {
  return character !== undefined && /\s/.test(character);
}
