/**
 * Quotes invalid input in error messages.
 *
 * @module
 */
const EXCERPT_CHARACTERS = 80;

/** The start of some input, for error messages. */
export function truncate(text: string): string {
  return text.length > EXCERPT_CHARACTERS ? `${text.slice(0, EXCERPT_CHARACTERS)}…` : text;
}

/** The start of a parsed JSON value, for error messages. */
export function jsonExcerpt(value: unknown): string {
  try {
    return truncate(`${JSON.stringify(value)}`);
  } catch {
    // A parsed value can be nested so deeply that JSON.stringify overflows the stack.
    return "a deeply nested value";
  }
}
