/**
 * Byte strings hold one character per byte, so that bytes can be used as `Map` keys.
 *
 * @module
 */
import type { ByteWriter } from "../../packraft/mod.ts";

/**
 * Scratch space for character codes. `String.fromCharCode.apply` is several times faster with a plain array
 * than with a typed array.
 */
const codes: number[] = [];

/**
 * Converts bytes to a string with one character per byte. Limited to some tens of kilobytes, because each
 * byte becomes a function argument.
 */
export function toByteString(bytes: Uint8Array): string {
  if (codes.length !== bytes.length) codes.length = bytes.length;
  for (let i = 0; i < bytes.length; i++) codes[i] = bytes[i] ?? 0;
  return String.fromCharCode.apply(null, codes);
}

export function fromByteString(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}

/** Writes no length prefix. */
export function writeByteString(writer: ByteWriter, text: string): void {
  for (let i = 0; i < text.length; i++) writer.u8(text.charCodeAt(i));
}

export function byteStringEquals(text: string, bytes: Uint8Array): boolean {
  if (text.length !== bytes.length) return false;
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) !== bytes[i]) return false;
  return true;
}
