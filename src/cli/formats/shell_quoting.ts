/**
 * Texts as words of a shell. The prompt has other rules (`tokenizer.ts`): within its double quotes a shell would expand `$`.
 *
 * @module
 */

/** One word that means exactly this text. Backslashes stand outside the quotes: within them, fish reads two as one. */
export function shellQuoted(text: string): string {
  return `'${text.replace(/['\\]/g, "'\\$&'")}'`;
}

/** The same for people to read: without quotes where none are needed. */
export function shellWord(text: string): string {
  return /^[\p{L}\p{N}_./-]+$/u.test(text) ? text : shellQuoted(text);
}
