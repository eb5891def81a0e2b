/**
 * Decodes the primitives that {@linkcode ByteWriter} encodes. Every length is bounds-checked before
 * allocating.
 *
 * @module
 */
import { PackraftError } from "../errors.ts";

// ignoreBOM preserves a leading U+FEFF, so that text round-trips.
const textDecoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
/**
 * The longest ASCII text that is decoded with a plain loop, which up to this size is several times faster
 * than TextDecoder. Ids and host names are usually short ASCII.
 */
const SHORT_TEXT_BYTES = 64;
const EMPTY: Uint8Array = new Uint8Array();

/**
 * A read cursor over borrowed bytes. Returned byte strings are views, not copies. Truncated or invalid input
 * throws {@linkcode PackraftError}.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 * import { ByteReader } from "../mod.ts";
 *
 * const reader = new ByteReader(Uint8Array.of(0xac, 0x02, 2, 0x68, 0x69));
 * assertEquals(reader.varint(), 300);
 * assertEquals(reader.text(16), "hi");
 * ```
 */
export class ByteReader {
  readonly #bytes: Uint8Array;
  readonly #end: number;
  #offset: number;

  /** Reads `bytes` from `start` (inclusive) to `end` (exclusive); by default all of them. */
  constructor(bytes: Uint8Array, start = 0, end = bytes.length) {
    this.#bytes = bytes;
    this.#offset = start;
    this.#end = end;
  }

  /** The offset of the next byte to read. */
  get offset(): number {
    return this.#offset;
  }

  /** The number of unread bytes. */
  get remaining(): number {
    return this.#end - this.#offset;
  }

  /** Reads one byte. */
  u8(): number {
    return this.#byteAt(this.#offset++);
  }

  /** Reads a big-endian 16-bit unsigned integer. */
  u16(): number {
    return this.u8() * 0x100 + this.u8();
  }

  /** Reads a big-endian 32-bit unsigned integer. */
  u32(): number {
    return this.u16() * 0x10000 + this.u16();
  }

  /** Reads a varint of up to 8 bytes. Throws if it exceeds 2^53-1 or is not minimally encoded. */
  varint(): number {
    // Fast path: four bytes fit in 32-bit arithmetic. Invalid varints fall back to #longVarint.
    if (this.#end - this.#offset >= 4) {
      const bytes = this.#bytes;
      let at = this.#offset;
      let byte = bytes[at++] ?? 0;
      let value = byte & 0x7f;
      for (let shift = 7; byte > 0x7f && shift < 28; shift += 7) {
        byte = bytes[at++] ?? 0;
        value |= (byte & 0x7f) << shift;
        if (byte === 0) return this.#longVarint();
      }
      if (byte < 0x80) {
        this.#offset = at;
        return value;
      }
      // Varints of five to eight bytes need a fast path too: every heartbeat carries clock readings, which
      // can be too large for four bytes.
      let high = 0;
      for (let shift = 0; byte > 0x7f && shift < 28 && at < this.#end; shift += 7) {
        byte = bytes[at++] ?? 0;
        high |= (byte & 0x7f) << shift;
        if (byte === 0) return this.#longVarint();
      }
      if (byte < 0x80 && high < 0x2000000) {
        this.#offset = at;
        return high * 0x10000000 + value;
      }
    }
    return this.#longVarint();
  }

  #longVarint(): number {
    let value = 0;
    let scale = 1;
    for (let count = 1; count <= 8; count++) {
      const byte = this.u8();
      value += (byte & 0x7f) * scale;
      if (value > Number.MAX_SAFE_INTEGER) break;
      if (byte < 0x80) {
        if (byte === 0 && count > 1) {
          throw new PackraftError("nonCanonicalVarint", `varint of ${count} B ends in a zero byte`);
        }
        return value;
      }
      scale *= 128;
    }
    throw new PackraftError("integerOutOfRange", `varint exceeds ${Number.MAX_SAFE_INTEGER}`);
  }

  /** Passes over `expected` if those bytes come next, and returns whether they do. */
  skipIfNext(expected: Uint8Array): boolean {
    if (expected.length > this.remaining) return false;
    for (let at = 0; at < expected.length; at++) {
      if (this.#bytes[this.#offset + at] !== expected[at]) return false;
    }
    this.#offset += expected.length;
    return true;
  }

  /** Returns a view of all bytes that are left. */
  rest(): Uint8Array {
    return this.raw(this.remaining);
  }

  /** Returns a view of the next `count` bytes. */
  raw(count: number): Uint8Array {
    this.#need(count);
    const start = this.#offset;
    this.#offset += count;
    return this.#bytes.subarray(start, this.#offset);
  }

  /** Returns a view of a length-prefixed byte string. */
  bytes(maxBytes: number): Uint8Array {
    const length = this.#length(maxBytes, "byte string");
    // Most optional fields are empty, and a view takes about 100 bytes of heap.
    return length === 0 ? EMPTY : this.raw(length);
  }

  /** Validates and skips a length-prefixed byte string. Returns its length. */
  skipBytes(maxBytes: number): number {
    const length = this.#length(maxBytes, "byte string");
    this.#need(length);
    this.#offset += length;
    return length;
  }

  /** Reads length-prefixed UTF-8. */
  text(maxBytes: number): string {
    const length = this.#length(maxBytes, "text");
    this.#need(length);
    const short = length <= SHORT_TEXT_BYTES ? this.#readShortAscii(length) : undefined;
    if (short !== undefined) return short;
    try {
      return textDecoder.decode(this.raw(length));
    } catch {
      throw new PackraftError("invalidText", "text is not valid UTF-8");
    }
  }

  /** The next `length` bytes as text, or undefined if they are not all ASCII. */
  #readShortAscii(length: number): string | undefined {
    const units = new Array<number>(length);
    for (let i = 0; i < length; i++) {
      const byte = this.#bytes[this.#offset + i] ?? 0xff;
      if (byte > 0x7f) return undefined;
      units[i] = byte;
    }
    this.#offset += length;
    return String.fromCharCode.apply(null, units);
  }

  #byteAt(offset: number): number {
    const byte = offset < this.#end ? this.#bytes[offset] : undefined;
    if (byte === undefined) throw truncated(1, 0);
    return byte;
  }

  #length(maxBytes: number, what: string): number {
    const length = this.varint();
    if (length > maxBytes) {
      throw new PackraftError("limitExceeded", `${what} of ${length} B exceeds ${maxBytes}`);
    }
    return length;
  }

  #need(count: number): void {
    if (count > this.remaining) throw truncated(count, this.remaining);
  }
}

/** Reads a big-endian u32. Creating a DataView would cost more than decoding a small message. */
export function readU32(bytes: Uint8Array, at: number): number {
  const high = (bytes[at] ?? 0) << 8 | (bytes[at + 1] ?? 0);
  return (high << 16 | (bytes[at + 2] ?? 0) << 8 | (bytes[at + 3] ?? 0)) >>> 0;
}

function truncated(wantedBytes: number, leftBytes: number): PackraftError {
  return new PackraftError(
    "truncated",
    `unexpected end of input: need ${wantedBytes} B, have ${leftBytes} B`,
  );
}
