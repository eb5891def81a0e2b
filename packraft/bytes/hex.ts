/**
 * Hexadecimal text, for the code that also runs on Deno 2.1, which lacks `bytes.toHex()` and
 * `Uint8Array.fromHex()`.
 *
 * @module
 */

const DIGITS = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));

/** Formats each byte as two lowercase hex digits, with `separator` between the bytes. */
export function formatHex(bytes: Uint8Array, separator = ""): string {
  let text = "";
  for (const byte of bytes) text += (text === "" ? "" : separator) + DIGITS[byte];
  return text;
}

/** @throws {SyntaxError} unless `digits` consists of pairs of hex digits */
export function parseHex(digits: string): Uint8Array<ArrayBuffer> {
  if (digits.length % 2 === 1 || /[^0-9a-f]/i.test(digits)) {
    throw new SyntaxError(`expected pairs of hex digits, got "${digits}"`);
  }
  return new Uint8Array(digits.length / 2).map((_, i) => Number.parseInt(digits.slice(2 * i, 2 * i + 2), 16));
}
