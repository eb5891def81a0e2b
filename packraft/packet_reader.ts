/**
 * A streaming packet decoder.
 *
 * A frame within a single chunk is decoded in place. Other frames are buffered. The buffer grows with the
 * bytes received, never with the declared length, so a 16-byte header cannot allocate 4 MiB. Large buffers
 * are resizable and freed eagerly: when left to the garbage collector, a few hundred unfinished frames used
 * 240 MB, most of which was never returned to the OS.
 *
 * @module
 */
import { ByteArena } from "./bytes/byte_arena.ts";
import { Fifo } from "./bytes/fifo.ts";
import { PackraftError } from "./errors.ts";
import { checkHeaderStart, decodeFrame, FRAME_HEADER_BYTES, frameBytes, TYPE_OFFSET } from "./frame.ts";
import { MAX_FRAME_BYTES } from "./limits.ts";
import type { Packet } from "./messages/messages.ts";

/** Options for {@linkcode PacketReader}. */
export interface PacketReaderOptions {
  /** The maximum frame size, including the header. Defaults to {@linkcode MAX_FRAME_BYTES}. */
  readonly maxFrameBytes?: number;
  /** The message families to accept. Defaults to all. */
  readonly families?: readonly Packet["family"][];
  /**
   * Copies each packet, so that pushed buffers can be reused once `next` returns `undefined` and a retained
   * packet pins little memory. By default, packets may be views into the pushed buffers.
   */
  readonly copiesPackets?: boolean;
}

/**
 * The size of each arena buffer into which `copiesPackets` copies frames. It is small, because one retained
 * packet pins a whole buffer.
 */
const SHARED_BYTES = 8 * 1024;
const ALL_FAMILIES = ["peer", "request", "response"] as const;
/** Partial frames of at least this size use a resizable buffer, which has its own memory pages. */
const LONG_BYTES = 64 * 1024;
const NO_BYTES = new Uint8Array(0);
/**
 * The failure of a closed reader. It becomes an Error only if the reader is used again, because every
 * connection closes its reader, and creating an Error costs more than decoding a message.
 */
const CLOSED = "the reader was closed";

/**
 * Decodes packets from a byte stream that arrives in arbitrary chunks.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 * import { encodePacket, PacketReader } from "./mod.ts";
 *
 * const message = { type: "PingRequest" } as const;
 * const frame = encodePacket({ family: "request", envelope: { transactionId: "t1" }, message });
 *
 * const reader = new PacketReader({ families: ["request"] });
 * reader.push(frame.subarray(0, 10));
 * assertEquals(reader.next(), undefined);
 * reader.push(frame.subarray(10));
 * assertEquals(reader.next()?.message, message);
 * ```
 */
export class PacketReader {
  readonly #maxFrameBytes: number;
  readonly #families: readonly Packet["family"][];
  /** The arena into which frames are copied. Set only with the `copiesPackets` option. */
  readonly #arena: ByteArena | undefined;
  /** Unread input. The first chunk has been consumed up to `#offset`. */
  readonly #chunks = new Fifo<Uint8Array>();
  #offset = 0;
  #unreadBytes = 0;
  /** The start of an incomplete frame. */
  #partial: Uint8Array<ArrayBuffer> = NO_BYTES;
  #partialBytes = 0;
  /** The total length of the frame in `#partial`, or 0 until its header has been validated. */
  #totalBytes = 0;
  #failure: PackraftError | typeof CLOSED | undefined;

  /** Creates a reader for one connection. */
  constructor(options: PacketReaderOptions = {}) {
    this.#maxFrameBytes = options.maxFrameBytes ?? MAX_FRAME_BYTES;
    this.#families = options.families ?? ALL_FAMILIES;
    if (options.copiesPackets === true) this.#arena = new ByteArena(SHARED_BYTES);
  }

  /** The number of buffered bytes not yet returned as packets; 0 after an error. */
  get pendingBytes(): number {
    return this.#partialBytes + this.#unreadBytes;
  }

  /** The type number of the incomplete frame, once its header has arrived. */
  get pendingType(): number | undefined {
    return this.#totalBytes === 0 ? undefined : this.#partial[TYPE_OFFSET];
  }

  /** The part of `pendingBytes` that {@linkcode PacketReader.next} has not examined. */
  get unreadBytes(): number {
    return this.#unreadBytes;
  }

  /** Appends input without copying. Don't modify `bytes` while it is unread or a packet references it. */
  push(bytes: Uint8Array): void {
    if (bytes.length === 0 || this.#failure !== undefined) return;
    this.#chunks.push(bytes);
    this.#unreadBytes += bytes.length;
  }

  /**
   * Returns the next packet, or `undefined` if more input is needed.
   *
   * @throws {PackraftError} on invalid input, and on every later call because the frame boundary is lost
   */
  next(): Packet | undefined {
    if (this.#failure === CLOSED) throw new PackraftError("truncated", CLOSED);
    if (this.#failure !== undefined) throw this.#failure;
    try {
      for (let chunk = this.#chunks.first; chunk !== undefined; chunk = this.#chunks.first) {
        const packet = (this.#partialBytes === 0 ? this.#readInPlace(chunk) : undefined) ??
          this.#bufferPartial(chunk);
        if (packet !== undefined) return packet;
      }
      return undefined;
    } catch (error) {
      if (error instanceof PackraftError) this.#fail(error);
      throw error;
    }
  }

  /** Signals the end of input, after `next` has been drained. Throws `truncated` if bytes remain. */
  end(): void {
    if (this.pendingBytes === 0) return;
    const wanted = this.#totalBytes === 0 ? `at least ${FRAME_HEADER_BYTES}` : this.#totalBytes;
    const error = new PackraftError("truncated", `incomplete frame: ${this.pendingBytes} of ${wanted} B`);
    this.#fail(error);
    throw error;
  }

  /** Stops reading and immediately frees any partial frame. */
  close(): void {
    this.#fail(CLOSED);
  }

  /** Decodes the next frame if it lies entirely within `chunk`. */
  #readInPlace(chunk: Uint8Array): Packet | undefined {
    const start = this.#offset;
    if (chunk.length - start < FRAME_HEADER_BYTES) return undefined;
    const end = start + frameBytes(chunk, start, this.#maxFrameBytes, this.#families);
    if (end > chunk.length) return undefined;
    this.#consume(chunk, end - start);
    if (this.#arena === undefined) return decodeFrame(chunk, start, end);
    return decodeFrame(this.#arena.copy(chunk.subarray(start, end)), 0, end - start);
  }

  /** Buffers the header and then the body. Returns the packet once the frame is complete. */
  #bufferPartial(chunk: Uint8Array): Packet | undefined {
    const upTo = this.#totalBytes || FRAME_HEADER_BYTES;
    const count = Math.min(upTo - this.#partialBytes, chunk.length - this.#offset);
    this.#reserve(this.#partialBytes + count, upTo);
    this.#partial.set(chunk.subarray(this.#offset, this.#offset + count), this.#partialBytes);
    this.#partialBytes += count;
    this.#consume(chunk, count);
    if (this.#totalBytes === 0) {
      if (this.#partialBytes < FRAME_HEADER_BYTES) checkHeaderStart(this.#partial, this.#partialBytes);
      else this.#totalBytes = frameBytes(this.#partial, 0, this.#maxFrameBytes, this.#families);
    }
    // The frame is incomplete unless all its bytes are here. The call that completes the header always
    // returns here, because a body has at least one byte.
    if (this.#partialBytes !== this.#totalBytes) return undefined;
    const end = this.#totalBytes;
    // Copy the frame out of a resizable buffer. `#clearPartial` frees such a buffer, and the decoded packet
    // holds views into the frame.
    const frame = this.#partial.buffer.resizable ? this.#partial.slice(0, end) : this.#partial;
    this.#clearPartial();
    return decodeFrame(frame, 0, end);
  }

  #consume(chunk: Uint8Array, count: number): void {
    this.#offset += count;
    this.#unreadBytes -= count;
    if (this.#offset < chunk.length) return;
    this.#offset = 0;
    this.#chunks.shift();
  }

  /**
   * Grows the buffer to at least `bytes` and at most `upTo`. Doubling bounds total copying at twice the frame
   * size.
   */
  #reserve(bytes: number, upTo: number): void {
    if (bytes <= this.#partial.length) return;
    const sizeBytes = Math.min(Math.max(bytes, this.#partial.length * 2), upTo);
    const { buffer } = this.#partial;
    if (buffer.resizable) return buffer.resize(sizeBytes);
    const isLong = sizeBytes >= LONG_BYTES;
    const grown = new Uint8Array(new ArrayBuffer(sizeBytes, isLong ? { maxByteLength: upTo } : undefined));
    grown.set(this.#partial);
    this.#partial = grown;
  }

  #clearPartial(): void {
    if (this.#partial.buffer.resizable) this.#partial.buffer.resize(0);
    this.#partial = NO_BYTES;
    this.#partialBytes = 0;
    this.#totalBytes = 0;
  }

  #fail(error: PackraftError | typeof CLOSED): void {
    this.#failure ??= error;
    this.#chunks.clear();
    this.#offset = 0;
    this.#unreadBytes = 0;
    this.#clearPartial();
  }
}
