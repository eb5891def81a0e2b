/**
 * Texts as words of a shell. The prompt has other rules (`words.ts`): within its double quotes a shell would expand `$`.
 *
 * @module
 */

/** One word that means exactly this text. */
export function shellQuoted(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}

/** The same for people to read: without quotes where none are needed. */
export function shellWord(text: string): string {
  return /^[\p{L}\p{N}_./-]+$/u.test(text) ? text : shellQuoted(text);
}
