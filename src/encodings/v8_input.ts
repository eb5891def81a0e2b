/**
 * A bounds-checked reader for the primitives of V8's serialization format: tags, varints, numbers and
 * strings.
 *
 * @module
 */
import { NEWEST_VERSION, OLDEST_VERSION, TAG } from "./v8_tags.ts";

const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });
/**
 * The most characters that one `String.fromCharCode` call decodes, to stay below the engine's argument limit.
 */
const DECODE_CHUNK_LENGTH = 4_096;
/** Above this length, a TextDecoder is faster than a loop. It only serves for ASCII, which is UTF-8. */
const MAX_LOOPED_LENGTH = 64;
const MAX_VARINT_BYTES = 8;

export class V8Input {
  readonly version: number;
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #offset = 0;

  /** Throws if the version header is missing or unsupported. */
  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    if (bytes[0] !== TAG.version) throw this.malformed("missing version header");
    this.#offset = 1;
    this.version = this.varint();
    if (this.version < OLDEST_VERSION || this.version > NEWEST_VERSION) {
      throw this.malformed(
        `unsupported version ${this.version} (expected ${OLDEST_VERSION} to ${NEWEST_VERSION})`,
      );
    }
  }

  get remaining(): number {
    return this.#bytes.length - this.#offset;
  }

  malformed(reason: string): TypeError {
    return new TypeError(`invalid V8 value (${this.#bytes.length} B): ${reason} at offset ${this.#offset}`);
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
    const start = this.#offset;
    if (this.remaining > 0 && this.tag() === tag) return true;
    this.#offset = start;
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
    throw this.malformed("varint too long");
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
    const digits = this.raw(Math.floor(bits / 2)).reverse().toHex();
    const magnitude = digits === "" ? 0n : BigInt(`0x${digits}`);
    return bits % 2 === 1 ? -magnitude : magnitude;
  }

  /** The next `count` bytes, as a copy. */
  raw(count: number): Uint8Array<ArrayBuffer> {
    // Copy with the constructor: the input may be a Node Buffer, whose `slice()` returns a view.
    return new Uint8Array(this.view(count));
  }

  /** The next `count` bytes, without copying. */
  view(count: number): Uint8Array {
    const start = this.#skip(count);
    return this.#bytes.subarray(start, start + count);
  }

  /** Reads the number after `tag`; undefined if `tag` is not a numeric tag. */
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

  /** Reads the string after `tag`, truncated to `maxBytes`; undefined if `tag` is not a string tag. */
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
    if (!Number.isInteger(count)) throw this.malformed("UTF-16 string with an odd byte length");
    let at = this.#skip(count * width);
    if (width === 1 && count > MAX_LOOPED_LENGTH) {
      const bytes = this.#bytes.subarray(at, at + Math.min(count, maxBytes));
      const decoded = utf8.decode(bytes);
      // A byte above 0x7f either joins the next into one character, or becomes U+FFFD.
      if (decoded.length === bytes.length && !decoded.includes("\ufffd")) return decoded;
    }
    let text = "";
    for (let left = Math.min(count, Math.floor(maxBytes / width)); left > 0; left -= DECODE_CHUNK_LENGTH) {
      const units = new Array<number>(Math.min(left, DECODE_CHUNK_LENGTH));
      for (let i = 0; i < units.length; i++, at += width) {
        units[i] = width === 1 ? this.#view.getUint8(at) : this.#view.getUint16(at, true);
      }
      text += String.fromCharCode.apply(null, units);
    }
    return text;
  }

  byte(): number {
    const byte = this.#bytes[this.#offset];
    if (byte === undefined) throw this.malformed("unexpected end of input");
    this.#offset++;
    return byte;
  }

  #skip(count: number): number {
    if (count > this.remaining) throw this.malformed(`expected ${count} B but only ${this.remaining} remain`);
    const start = this.#offset;
    this.#offset += count;
    return start;
  }
}
