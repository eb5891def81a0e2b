/**
 * Writes the primitives of V8's serialization format: tags, varints, numbers and strings.
 *
 * @module
 */
import { ByteWriter, varintBytes } from "../../packraft/mod.ts";
import { TAG, WRITTEN_VERSION } from "./v8_tags.ts";

const INITIAL_BUFFER_BYTES = 64;
/**
 * The largest buffer that is kept for encoding the next value, so that one large value does not pin its
 * memory.
 */
const MAX_REUSED_BYTES = 16 * 1024;
const BIGINT_DIGIT_BYTES = 8;
const scratch = new DataView(new ArrayBuffer(8));
const scratchBytes = new Uint8Array(scratch.buffer);
const latin1Scratch = new Uint8Array(1_024);

/**
 * The writer of the last finished `V8Output`, kept for reuse because growing a new buffer costs as much as
 * encoding a small value. The next output takes it over rather than sharing it, because outputs can overlap:
 * a getter may encode another value, and a sliced encoding pauses.
 */
let spareWriter: ByteWriter | undefined;

export class V8Output {
  readonly #writer: ByteWriter;

  constructor() {
    this.#writer = spareWriter ?? new ByteWriter(INITIAL_BUFFER_BYTES);
    spareWriter = undefined;
    this.#writer.reset();
    this.#writer.u8(TAG.version);
    this.#writer.varint(WRITTEN_VERSION);
  }

  /** Returns the encoded bytes. This object must not be used afterwards. */
  finish(): Uint8Array<ArrayBuffer> {
    if (this.#writer.capacity <= MAX_REUSED_BYTES) spareWriter = this.#writer;
    return this.#writer.finish();
  }

  tag(tag: number): void {
    this.#writer.u8(tag);
  }

  varint(value: number): void {
    this.#writer.varint(value);
  }

  raw(bytes: Uint8Array): void {
    this.#writer.raw(bytes);
  }

  double(value: number): void {
    scratch.setFloat64(0, Number.isNaN(value) ? NaN : value, true);
    this.#writer.raw(scratchBytes);
  }

  /** Writes a tagged number. As in V8, int32 values become zigzag varints. */
  number(value: number): void {
    if (value === (value | 0) && !Object.is(value, -0)) {
      this.tag(TAG.int32);
      this.varint(((value << 1) ^ (value >> 31)) >>> 0);
    } else {
      this.tag(TAG.double);
      this.double(value);
    }
  }

  /**
   * Writes the sign and byte count, then the little-endian magnitude. The caller writes the primitive or
   * boxed tag.
   */
  bigint(value: bigint): void {
    const isNegative = value < 0n;
    const digits = (isNegative ? -value : value).toString(16);
    const words = value === 0n ? 0 : Math.ceil(digits.length / (2 * BIGINT_DIGIT_BYTES));
    const byteCount = words * BIGINT_DIGIT_BYTES;
    this.varint(byteCount * 2 + (isNegative ? 1 : 0));
    if (byteCount > 0) this.#writer.raw(Uint8Array.fromHex(digits.padStart(2 * byteCount, "0")).reverse());
  }

  /** Writes a tagged string. */
  text(text: string): void {
    const { length } = text;
    const latin1 = tryEncodeLatin1(text);
    if (latin1 !== undefined) {
      this.tag(TAG.latin1);
      this.varint(length);
      return this.raw(latin1);
    }
    const byteCount = 2 * length;
    // V8 requires UTF-16 data to be 2-byte aligned.
    if ((this.#writer.length + 1 + varintBytes(byteCount)) % 2 === 1) this.tag(TAG.padding);
    this.tag(TAG.utf16);
    this.varint(byteCount);
    const bytes = new Uint8Array(byteCount);
    for (let i = 0; i < length; i++) {
      const unit = text.charCodeAt(i);
      bytes[2 * i] = unit & 0xff;
      bytes[2 * i + 1] = unit >> 8;
    }
    this.raw(bytes);
  }
}

/** Returns undefined if a character is outside Latin-1. The result is valid until the next call. */
function tryEncodeLatin1(text: string): Uint8Array | undefined {
  const bytes = text.length <= latin1Scratch.length
    ? latin1Scratch.subarray(0, text.length)
    : new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit > 0xff) return undefined;
    bytes[i] = unit;
  }
  return bytes;
}
