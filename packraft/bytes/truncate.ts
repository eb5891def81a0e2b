/**
 * Truncates strings to fit size-limited message fields.
 *
 * @module
 */

/**
 * The longest prefix that fits in `maxBytes` of UTF-8. Replaces lone surrogates, which would crash the
 * encoder.
 */
export function truncateUtf8(text: string, maxBytes: number): string {
  const { read } = new TextEncoder().encodeInto(text, new Uint8Array(maxBytes));
  return text.slice(0, read).toWellFormed();
}
