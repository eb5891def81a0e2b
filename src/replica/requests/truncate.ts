/**
 * Cuts a text for a field of a message.
 *
 * @module
 */

/** As much of the text as fits into `maxBytes`. It has no half of a character: to encode one would end the node. */
export function startOf(text: string, maxBytes: number): string {
  const { read } = new TextEncoder().encodeInto(text, new Uint8Array(maxBytes));
  return text.slice(0, read).toWellFormed();
}
