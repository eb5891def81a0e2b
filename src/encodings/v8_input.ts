/**
 * Reads the parts of V8's value format: tags, varints, numbers and texts. It checks each length before it uses it.
 *
 * @module
 */
import { NEWEST_VERSION, OLDEST_VERSION, TAG } from "./v8_tags.ts";

const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });
/** How many characters become text in one call. An engine may refuse a call with more arguments. */
const CHARACTERS_AT_ONCE = 4_096;
const MAX_VARINT_BYTES = 8;
/** Each byte as two digits. */
const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));

export class V8Input {
  readonly version: number;
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #at = 0;

  /** Throws if the bytes do not begin like a value of V8. */
  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    if (bytes[0] !== TAG.version) throw this.broken("it does not begin with a version");
    this.#at = 1;
    this.version = this.varint();
    if (this.version < OLDEST_VERSION || this.version > NEWEST_VERSION) {
      throw this.broken(`its version is ${this.version}, not ${OLDEST_VERSION} to ${NEWEST_VERSION}`);
    }
  }

  get remaining(): number {
    return this.#bytes.length - this.#at;
  }

  broken(why: string): TypeError {
    return new TypeError(`these ${this.#bytes.length} B are no value of V8: ${why}, at ${this.#at}`);
  }

  /** The next tag. Skips padding. */
  tag(): number {
    for (;;) {
      const tag = this.byte();
      if (tag === TAG.objectCount) this.varint();
      else if (tag !== TAG.padding) return tag;
    }
  }

  /** Skips the next tag if it equals `tag`. Returns whether it did. */
  skipTag(tag: number): boolean {
    const start = this.#at;
    if (this.remaining > 0 && this.tag() === tag) return true;
    this.#at = start;
    return false;
  }

  varint(): number {
    let value = 0;
    let scale = 1;
    for (let count = 1; count <= MAX_VARINT_BYTES; count++) {
      const byte = this.byte();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
      scale *= 0x80;
    }
    throw this.broken("a number is too long");
  }

  int32(): number {
    const value = this.varint();
    return (value >>> 1) ^ -(value & 1);
  }

  double(): number {
    const at = this.#skip(8);
    return this.#view.getFloat64(at, true);
  }

  /** @param bits the sign and length, if the caller has already read them */
  bigint(bits = this.varint()): bigint {
    const bytes = this.raw(Math.floor(bits / 2));
    let digits = "";
    for (let i = bytes.length - 1; i >= 0; i--) digits += HEX[bytes[i] ?? 0];
    const magnitude = digits === "" ? 0n : BigInt(`0x${digits}`);
    return bits % 2 === 1 ? -magnitude : magnitude;
  }

  /** The next `count` bytes, as a copy. */
  raw(count: number): Uint8Array<ArrayBuffer> {
    return new Uint8Array(this.view(count)); // a copy, also of a Buffer
  }

  /** The next `count` bytes, without copying. */
  view(count: number): Uint8Array {
    const start = this.#skip(count);
    return this.#bytes.subarray(start, start + count);
  }

  /** The number that follows `tag`, which has been read; undefined if `tag` begins no number. */
  number(tag: number): number | bigint | undefined {
    switch (tag) {
      case TAG.int32:
        return this.int32();
      case TAG.uint32:
        return this.varint();
      case TAG.double:
        return this.double();
      case TAG.bigint:
        return this.bigint();
    }
  }

  /** The text that follows `tag`, which has been read; undefined if `tag` begins no text. Skips what exceeds `maxBytes`. */
  text(tag: number, maxBytes = Infinity): string | undefined {
    switch (tag) {
      case TAG.latin1:
        return this.#characters(this.varint(), 1, maxBytes);
      case TAG.utf16:
        return this.#characters(this.varint() / 2, 2, maxBytes);
      case TAG.utf8:
        return utf8.decode(this.view(this.varint()).subarray(0, maxBytes));
      default:
        return undefined;
    }
  }

  #characters(count: number, width: 1 | 2, maxBytes: number): string {
    if (!Number.isInteger(count)) throw this.broken("a text ends within a character");
    let at = this.#skip(count * width);
    let text = "";
    for (let left = Math.min(count, Math.floor(maxBytes / width)); left > 0; left -= CHARACTERS_AT_ONCE) {
      const units = new Array<number>(Math.min(left, CHARACTERS_AT_ONCE));
      for (let i = 0; i < units.length; i++, at += width) {
        units[i] = width === 1 ? this.#view.getUint8(at) : this.#view.getUint16(at, true);
      }
      text += String.fromCharCode.apply(null, units);
    }
    return text;
  }

  /** The next byte. Throws if there is none. */
  byte(): number {
    const byte = this.#bytes[this.#at];
    if (byte === undefined) throw this.broken("it is cut short");
    this.#at++;
    return byte;
  }

  #skip(count: number): number {
    if (count > this.remaining) throw this.broken(`${count} B are due where ${this.remaining} are left`);
    const start = this.#at;
    this.#at += count;
    return start;
  }
}
