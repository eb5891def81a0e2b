/**
 * Shell quoting. The REPL's quoting (`tokenizer.ts`) is not safe for shells, which expand `$` inside double
 * quotes.
 *
 * @module
 */

/**
 * Wraps text in single quotes for a shell. Backslashes go outside the quotes, because fish treats them as
 * escapes even within single quotes.
 */
export function shellQuoted(text: string): string {
  return `'${text.replace(/['\\]/g, "'\\$&'")}'`;
}

/** Returns text as one shell word, quoted only if necessary. */
export function shellWord(text: string): string {
  return /^[\p{L}\p{N}_./-]+$/u.test(text) ? text : shellQuoted(text);
}
