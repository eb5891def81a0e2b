/**
 * Builds JSON text as UTF-8, so that keys and values reach a response without becoming strings.
 *
 * @module
 */
import { bytesToJson } from "../text/mod.ts";

const encoder = new TextEncoder();
const SPACE = 0x20, QUOTE = 0x22, ZERO = 0x30, BACKSLASH = 0x5c, MAX_ASCII = 0x7f;
/** The spare capacity after growing, so that the fields after a large value do not double the buffer. */
const SPARE_BYTES = 512;

/**
 * A growable buffer of JSON text. The caller writes the punctuation. Unlike `ByteWriter`, it encodes text and
 * digits in place, and does not double its buffer for the few bytes after a large value.
 */
export class JsonWriter {
  #buffer: Uint8Array<ArrayBuffer>;
  #length = 0;

  constructor(initialBytes = 0) {
    this.#buffer = new Uint8Array(initialBytes);
  }

  /** The number of bytes written. */
  get length(): number {
    return this.#length;
  }

  /** Discards the contents but keeps the buffer. */
  reset(): void {
    this.#length = 0;
  }

  /** Returns the contents without copying them. Valid until the next write. */
  view(): Uint8Array<ArrayBuffer> {
    return this.#buffer.subarray(0, this.#length);
  }

  /** Returns a copy of the contents from the offset `start` on. */
  copy(start = 0): Uint8Array<ArrayBuffer> {
    return this.#buffer.slice(start, this.#length);
  }

  /** Writes text that is known to be ASCII, unescaped. For short text, it is faster than `text`. */
  ascii(text: string): this {
    const buffer = this.#reserve(text.length);
    const start = this.#length;
    for (let i = 0; i < text.length; i++) buffer[start + i] = text.charCodeAt(i);
    this.#length += text.length;
    return this;
  }

  /** Writes any text, unescaped. */
  text(text: string): this {
    // Most text takes one byte per character. Reserving the possible three would triple a large buffer.
    for (let rest = text; rest !== "";) {
      const { read, written } = encoder.encodeInto(
        rest,
        this.#reserve(rest.length + 3).subarray(this.#length),
      );
      this.#length += written;
      rest = rest.slice(read);
    }
    return this;
  }

  /** Writes JSON that is already encoded. */
  raw(bytes: Uint8Array): this {
    this.#reserve(bytes.length).set(bytes, this.#length);
    this.#length += bytes.length;
    return this;
  }

  /** Writes a non-negative safe integer, or `null` for undefined. */
  integer(value: number | undefined): this {
    if (value === undefined) return this.ascii("null");
    let digitCount = 1;
    for (let bound = 10; value >= bound; bound *= 10) digitCount++;
    const buffer = this.#reserve(digitCount);
    for (let at = this.#length + digitCount - 1, rest = value; at >= this.#length; at--) {
      const quotient = Math.floor(rest / 10);
      buffer[at] = ZERO + (rest - quotient * 10);
      rest = quotient;
    }
    this.#length += digitCount;
    return this;
  }

  /** Writes a key or value in the form of {@linkcode bytesToJson}. */
  bytes(value: Uint8Array): this {
    if (needsConversion(value)) return this.text(JSON.stringify(bytesToJson(value)));
    return this.ascii('"').raw(value).ascii('"');
  }

  /** Returns the buffer, with space for `count` more bytes. */
  #reserve(count: number): Uint8Array {
    const neededBytes = this.#length + count;
    if (neededBytes <= this.#buffer.length) return this.#buffer;
    const grown = new Uint8Array(Math.max(2 * this.#buffer.length, neededBytes + SPARE_BYTES));
    grown.set(this.view());
    return this.#buffer = grown;
  }
}

/** Whether the bytes are anything but ASCII text that a JSON string can contain unescaped. */
function needsConversion(bytes: Uint8Array): boolean {
  for (let i = 0; i < bytes.length; i++) {
    const byte = bytes[i]!;
    if (byte < SPACE || byte > MAX_ASCII || byte === QUOTE || byte === BACKSLASH) return true;
  }
  return false;
}
