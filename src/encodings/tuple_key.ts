/**
 * Tuple keys in the bytes of Deno KV, which are those of FoundationDB's tuple layer. The bytes are ordered as the
 * tuples are, part by part: bytes, text, BigInts, numbers, booleans. A tuple comes before longer ones that begin with
 * it.
 *
 * ```
 * bytes    01, the bytes with each 00 as 00 ff, 00
 * text     02, UTF-8 with each 00 as 00 ff, 00
 * bigint   14 + n, the magnitude in n bytes, big-endian; if negative 14 - n, and its ones' complement; n to 8
 *          longer: 1d, n, magnitude; if negative 0b and both of them complemented; n to 255
 * number   21, IEEE 754, big-endian, the sign bit flipped; if negative all bits
 * boolean  26 for false, 27 for true
 * ```
 *
 * @module
 */
import { ByteWriter } from "../../packraft/mod.ts";

/** A part of a key. */
export type KeyPart = Uint8Array | string | number | bigint | boolean;
/** A key of Deno KV. Keys are ordered by their parts. */
export type TupleKey = readonly KeyPart[];

const BYTES = 0x01;
const TEXT = 0x02;
const LONG_NEGATIVE = 0x0b;
const ZERO = 0x14;
const LONG_POSITIVE = 0x1d;
const NUMBER = 0x21;
const FALSE = 0x26;
const TRUE = 0x27;
/** Ends bytes and text. Where this byte occurs within them, an `ESCAPED` follows it. */
const END = 0x00;
const ESCAPED = 0xff;
const SHORT_INTEGER_BYTES = 8;
const LONGEST_INTEGER_BYTES = 255;
const KEY_BYTES = 64;

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Throws a `TypeError` in Deno's words if a part has a type that keys cannot have. */
export function encodeTupleKey(key: TupleKey): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter(KEY_BYTES);
  for (const part of key) writePart(writer, part);
  return writer.finish();
}

/** Throws a `TypeError` if the bytes are no tuple. */
export function decodeTupleKey(bytes: Uint8Array): KeyPart[] {
  const reader = new TupleReader(bytes);
  const parts: KeyPart[] = [];
  while (!reader.isAtEnd) parts.push(reader.part());
  return parts;
}

/** The same; undefined if the bytes are no tuple. The store takes any bytes for a key, and a client may send such. */
export function tupleIn(bytes: Uint8Array): KeyPart[] | undefined {
  try {
    return decodeTupleKey(bytes);
  } catch {
    return undefined;
  }
}

/** The range of all longer keys that begin with the parts of `prefix`: from `from` on and before `before`. */
export function prefixRangeOf(
  prefix: Uint8Array,
): { readonly from: Uint8Array; readonly before: Uint8Array } {
  const from = new Uint8Array(prefix.length + 1);
  from.set(prefix);
  const before = from.slice();
  before[prefix.length] = 0xff;
  return { from, before };
}

function writePart(writer: ByteWriter, part: KeyPart): void {
  switch (typeof part) {
    case "string":
      return writeEscaped(writer, TEXT, encoder.encode(part));
    case "number":
      return writeNumber(writer, part);
    case "bigint":
      return writeInteger(writer, part);
    case "boolean":
      return writer.u8(part ? TRUE : FALSE);
  }
  if (!ArrayBuffer.isView(part)) {
    throw new TypeError("expected string, number, bigint, ArrayBufferView, boolean");
  }
  writeEscaped(writer, BYTES, new Uint8Array(part.buffer, part.byteOffset, part.byteLength));
}

function writeEscaped(writer: ByteWriter, tag: number, bytes: Uint8Array): void {
  writer.u8(tag);
  let start = 0;
  for (let zero = bytes.indexOf(END); zero >= 0; zero = bytes.indexOf(END, start)) {
    writer.raw(bytes.subarray(start, zero + 1));
    writer.u8(ESCAPED);
    start = zero + 1;
  }
  writer.raw(bytes.subarray(start));
  writer.u8(END);
}

function writeNumber(writer: ByteWriter, value: number): void {
  const bytes = new Uint8Array(8);
  // A NaN can have several bit patterns. The engine must not choose, because the bits are a part of the key.
  if (Number.isNaN(value)) bytes.set([0x7f, 0xf8]);
  else new DataView(bytes.buffer).setFloat64(0, value);
  writer.u8(NUMBER);
  writer.raw(withSignFlipped(bytes, isNegative(bytes)));
}

function isNegative(bytes: Uint8Array): boolean {
  return ((bytes[0] ?? 0) & 0x80) !== 0;
}

/**
 * Changes `bytes` in place. For a negative number it flips all bits, because there the greater magnitude comes first.
 */
function withSignFlipped(bytes: Uint8Array, isAllFlipped: boolean): Uint8Array {
  if (isAllFlipped) return complemented(bytes);
  bytes[0] = (bytes[0] ?? 0) ^ 0x80;
  return bytes;
}

/** Changes `bytes` in place. */
function complemented(bytes: Uint8Array): Uint8Array {
  for (let i = 0; i < bytes.length; i++) bytes[i] = ~(bytes[i] ?? 0);
  return bytes;
}

function writeInteger(writer: ByteWriter, value: bigint): void {
  if (value === 0n) return writer.u8(ZERO);
  const isBelowZero = value < 0n;
  const magnitude = (isBelowZero ? -value : value).toString(16);
  const bytes = bytesOfHex(magnitude.length % 2 === 0 ? magnitude : `0${magnitude}`);
  const { length } = bytes;
  if (length > LONGEST_INTEGER_BYTES) {
    throw new TypeError(`BigUint requires more than ${LONGEST_INTEGER_BYTES} bytes to be represented`);
  }
  if (length <= SHORT_INTEGER_BYTES) writer.u8(isBelowZero ? ZERO - length : ZERO + length);
  else {
    writer.u8(isBelowZero ? LONG_NEGATIVE : LONG_POSITIVE);
    writer.u8(isBelowZero ? length ^ 0xff : length);
  }
  writer.raw(isBelowZero ? complemented(bytes) : bytes);
}

function bytesOfHex(digits: string): Uint8Array {
  return Uint8Array.from({ length: digits.length / 2 }, (_, i) => {
    return Number.parseInt(digits.slice(2 * i, 2 * i + 2), 16);
  });
}

class TupleReader {
  readonly #bytes: Uint8Array;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length;
  }

  part(): KeyPart {
    const tag = this.#byte();
    switch (tag) {
      case BYTES:
        return this.#escaped();
      case TEXT:
        return decoder.decode(this.#escaped());
      case NUMBER:
        return this.#number();
      case FALSE:
        return false;
      case TRUE:
        return true;
      case LONG_NEGATIVE:
        return -this.#magnitude(this.#byte() ^ 0xff, true);
      case LONG_POSITIVE:
        return this.#magnitude(this.#byte(), false);
    }
    const length = Math.abs(tag - ZERO);
    if (length > SHORT_INTEGER_BYTES) throw this.#broken(`${tag} begins no part`);
    return tag < ZERO ? -this.#magnitude(length, true) : this.#magnitude(length, false);
  }

  #byte(): number {
    const byte = this.#bytes[this.#at++];
    if (byte === undefined) throw this.#broken("a part is cut short");
    return byte;
  }

  #take(count: number): Uint8Array {
    const bytes = new Uint8Array(this.#bytes.subarray(this.#at, this.#at + count)); // a copy, also of a Buffer
    if (bytes.length < count) throw this.#broken("a part is cut short");
    this.#at += count;
    return bytes;
  }

  #escaped(): Uint8Array {
    const bytes: number[] = [];
    for (;;) {
      const byte = this.#byte();
      if (byte === END) {
        if (this.#bytes[this.#at] !== ESCAPED) return Uint8Array.from(bytes);
        this.#at++;
      }
      bytes.push(byte);
    }
  }

  #number(): number {
    const bytes = this.#take(8);
    withSignFlipped(bytes, !isNegative(bytes));
    return new DataView(bytes.buffer).getFloat64(0);
  }

  #magnitude(length: number, isComplemented: boolean): bigint {
    const bytes = this.#take(length);
    let value = 0n;
    for (const byte of isComplemented ? complemented(bytes) : bytes) value = value << 8n | BigInt(byte);
    return value;
  }

  #broken(why: string): TypeError {
    return new TypeError(`these ${this.#bytes.length} B are no tuple key: ${why}, at ${this.#at - 1}`);
  }
}
