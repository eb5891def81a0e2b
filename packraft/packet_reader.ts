/**
 * Packets out of a stream of bytes, in whatever pieces they come.
 *
 * A frame that lies whole in one piece is decoded where it is. A frame that does not is gathered in a buffer
 * that grows with what has come, never with what a header merely announces: sixteen bytes must not cost 4 MiB. A
 * long one grows in place, and goes back to the system at once after use. Left to the garbage collector, the
 * buffers of some hundred long frames that never ended took 240 MB, most of which the process kept for good.
 *
 * @module
 */
import { ByteArena } from "./bytes/byte_arena.ts";
import { ByteReader } from "./bytes/byte_reader.ts";
import { crc32 } from "./bytes/crc32.ts";
import { Fifo } from "./bytes/fifo.ts";
import { PackraftError } from "./errors.ts";
import {
  checkChecksum,
  checkHeaderStart,
  decodeFrame,
  FRAME_HEADER_BYTES,
  frameBytes,
  headerChecksumOf,
} from "./frame.ts";
import { MAX_FRAME_BYTES, MAX_LUID_BYTES } from "./limits.ts";
import { CLIENT_ENVELOPE, type Packet } from "./messages/messages.ts";

/** What a reader accepts, and how it hands it on. */
export interface PacketReaderOptions {
  /** The longest frame to accept, header included; by default the protocol's limit. */
  readonly maxFrameBytes?: number;
  /**
   * For a reader of requests. With it, a frame that only exceeds `maxFrameBytes`, and not the protocol's limit, is no
   * error. It is passed over and not kept, and `next` calls this at its end.
   */
  readonly onTooLong?: (transactionId: string, frameBytes: number) => void;
  /** The families of messages that this end accepts; by default all. */
  readonly families?: readonly Packet["family"][];
  /**
   * Whether packets are copied, so that what was pushed may be written to once `next` has returned undefined, and a packet
   * that is kept keeps little else. By default packets may share the memory that was pushed.
   */
  readonly copiesPackets?: boolean;
}

/** Each packet that is kept may keep a whole shared buffer alive, so these buffers are small. */
const SHARED_BYTES = 8 * 1024;
const ALL_FAMILIES = ["peer", "request", "response"] as const;
/** From this size on, a buffer for an incomplete frame has memory pages of its own. */
const LONG_BYTES = 64 * 1024;
const NO_BYTES = new Uint8Array(0);
/** Shared: making an error costs more than reading a message, and each one-shot connection closes its reader. */
const CLOSED = new PackraftError("truncated", "the reader was closed");

/**
 * Reads packets incrementally.
 *
 * ```ts
 * import { encodePacket } from "./frame.ts";
 * import { PacketReader } from "./packet_reader.ts";
 *
 * const reader = new PacketReader({ families: ["request"] });
 * const message = { type: "PingRequest" } as const;
 * reader.push(encodePacket({ family: "request", envelope: { transactionId: "t-1" }, message }));
 * const packet = reader.next();
 * if (packet?.message.type !== "PingRequest") throw new Error("unreachable");
 * ```
 */
export class PacketReader {
  readonly #maxFrameBytes: number;
  /** A header that announces more is an error. */
  readonly #maxAnnouncedBytes: number;
  readonly #onTooLong: PacketReaderOptions["onTooLong"];
  readonly #families: readonly Packet["family"][];
  /** Holds the copies of packets that need memory of their own. */
  readonly #arena: ByteArena | undefined;
  /** Pieces that came. The first is used up to `#offset`. */
  readonly #pieces = new Fifo<Uint8Array>();
  #offset = 0;
  #unreadBytes = 0;
  /** The beginning of a frame whose rest has not come. */
  #partial: Uint8Array<ArrayBuffer> = NO_BYTES;
  #partialBytes = 0;
  /** The length of the frame in `#partial`; 0 until its header is whole and has been checked. */
  #wholeBytes = 0;
  /** Set if that frame is too long. Then `#partial` keeps its header only. */
  #skipped: SkippedFrame | undefined;
  #failure: PackraftError | undefined;

  /** A reader for one connection. */
  constructor(options: PacketReaderOptions = {}) {
    this.#maxFrameBytes = options.maxFrameBytes ?? MAX_FRAME_BYTES;
    this.#onTooLong = options.onTooLong;
    this.#maxAnnouncedBytes = options.onTooLong === undefined ? this.#maxFrameBytes : MAX_FRAME_BYTES;
    this.#families = options.families ?? ALL_FAMILIES;
    if (options.copiesPackets === true) this.#arena = new ByteArena(SHARED_BYTES);
  }

  /** How many bytes have come that belong to no packet yet; 0 after an error. */
  get pendingBytes(): number {
    return this.#partialBytes + this.#unreadBytes;
  }

  /** Whether bytes have come that {@linkcode PacketReader.next} has not looked at yet. */
  get hasUnread(): boolean {
    return this.#unreadBytes > 0;
  }

  /** Takes the next bytes. They must not be written to while they are unread, nor while a packet shares their memory. */
  push(bytes: Uint8Array): void {
    if (bytes.length === 0 || this.#failure !== undefined) return;
    this.#pieces.push(bytes);
    this.#unreadBytes += bytes.length;
  }

  /**
   * The next packet, or undefined until more bytes have come. Throws {@linkcode PackraftError} for bytes that
   * are no packet, and the same again from then on: after an error nobody knows where the next frame begins.
   */
  next(): Packet | undefined {
    if (this.#failure !== undefined) throw this.#failure;
    try {
      for (let piece = this.#pieces.first; piece !== undefined; piece = this.#pieces.first) {
        const packet = (this.#partialBytes === 0 ? this.#readWhole(piece) : undefined) ?? this.#gather(piece);
        if (packet !== undefined) return packet;
      }
      return undefined;
    } catch (error) {
      if (error instanceof PackraftError) this.#die(error);
      throw error;
    }
  }

  /** Says that no more bytes will come, once `next` has given all packets. Throws `truncated` if some are left. */
  end(): void {
    if (this.pendingBytes === 0) return;
    const wanted = this.#wholeBytes === 0 ? `at least ${FRAME_HEADER_BYTES}` : this.#wholeBytes;
    const cameBytes = this.#skipped ? this.#wholeBytes - this.#skipped.leftBytes : this.pendingBytes;
    const error = new PackraftError("truncated", `incomplete frame: ${cameBytes} of ${wanted} B`);
    this.#die(error);
    throw error;
  }

  /** No more will be read: gives back at once the memory of an incomplete frame. */
  close(): void {
    this.#die(CLOSED);
  }

  /** The packet whose frame begins at the start of what is unread, if that lies whole in the piece. */
  #readWhole(piece: Uint8Array): Packet | undefined {
    const start = this.#offset;
    if (piece.length - start < FRAME_HEADER_BYTES) return undefined;
    const end = start + frameBytes(piece, start, this.#maxAnnouncedBytes, this.#families);
    if (end > piece.length || end - start > this.#maxFrameBytes) return undefined;
    this.#use(piece, end - start);
    if (this.#arena === undefined) return decodeFrame(piece, start, end);
    return decodeFrame(this.#arena.copy(piece.subarray(start, end)), 0, end - start);
  }

  /** Adds what the piece has of the partial frame: first the header, then the rest. Decodes it once it is whole. */
  #gather(piece: Uint8Array): Packet | undefined {
    if (this.#wholeBytes > this.#maxFrameBytes) return void this.#skip(piece);
    const upTo = this.#wholeBytes || FRAME_HEADER_BYTES;
    const count = Math.min(upTo - this.#partialBytes, piece.length - this.#offset);
    this.#reserve(this.#partialBytes + count, upTo);
    this.#partial.set(piece.subarray(this.#offset, this.#offset + count), this.#partialBytes);
    this.#partialBytes += count;
    this.#use(piece, count);
    if (this.#wholeBytes === 0) {
      if (this.#partialBytes < FRAME_HEADER_BYTES) checkHeaderStart(this.#partial, this.#partialBytes);
      else this.#wholeBytes = frameBytes(this.#partial, 0, this.#maxAnnouncedBytes, this.#families);
    }
    // A body has at least one byte, so a header alone is never a whole frame.
    if (this.#partialBytes !== this.#wholeBytes) return undefined;
    const end = this.#wholeBytes;
    // The packet shares the memory of its frame.
    const frame = this.#partial.buffer.resizable ? this.#partial.slice(0, end) : this.#partial;
    this.#forgetPartial();
    return decodeFrame(frame, 0, end);
  }

  /** Passes over what the piece has of a frame that is too long. */
  #skip(piece: Uint8Array): void {
    const wholeBytes = this.#wholeBytes;
    const skipped = this.#skipped ??= new SkippedFrame(this.#partial, wholeBytes);
    const bytes = piece.subarray(this.#offset, this.#offset + skipped.leftBytes);
    skipped.pass(bytes);
    this.#use(piece, bytes.length);
    if (skipped.leftBytes > 0) return;
    this.#forgetPartial();
    this.#onTooLong?.(skipped.transactionId(), wholeBytes);
  }

  /** Counts bytes of the first unread piece as read. */
  #use(piece: Uint8Array, count: number): void {
    this.#offset += count;
    this.#unreadBytes -= count;
    if (this.#offset < piece.length) return;
    this.#offset = 0;
    this.#pieces.shift();
  }

  /**
   * Makes room for `bytes` of at most `upTo`: at least twice as much as before, so that copying adds up to no
   * more than twice the frame however small the pieces are.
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

  #forgetPartial(): void {
    if (this.#partial.buffer.resizable) this.#partial.buffer.resize(0);
    this.#partial = NO_BYTES;
    this.#partialBytes = 0;
    this.#wholeBytes = 0;
    this.#skipped = undefined;
  }

  #die(error: PackraftError): void {
    this.#failure ??= error;
    this.#pieces.clear();
    this.#offset = 0;
    this.#unreadBytes = 0;
    this.#forgetPartial();
  }
}

/**
 * A request that the protocol allows, and that is longer than this end takes. Its bytes pass by, and only its transaction
 * id is kept. To close the connection would tell the client nothing: it would send the request again and again, and all
 * other requests on that connection would fail with it.
 */
class SkippedFrame {
  readonly #header: Uint8Array;
  /** The beginning of the body: the length of the transaction id, and the id. */
  readonly #envelope = new Uint8Array(1 + MAX_LUID_BYTES);
  readonly #bodyBytes: number;
  #passedBytes = 0;
  #checksum: number;

  constructor(header: Uint8Array, frameBytes: number) {
    this.#header = header;
    this.#bodyBytes = frameBytes - FRAME_HEADER_BYTES;
    this.#checksum = headerChecksumOf(header, 0);
  }

  get leftBytes(): number {
    return this.#bodyBytes - this.#passedBytes;
  }

  /** Takes the next bytes of the body. */
  pass(bytes: Uint8Array): void {
    const wantedBytes = this.#envelope.length - this.#passedBytes;
    if (wantedBytes > 0) this.#envelope.set(bytes.subarray(0, wantedBytes), this.#passedBytes);
    this.#checksum = crc32(bytes, this.#checksum);
    this.#passedBytes += bytes.length;
  }

  /** When all has passed. Throws for a damaged frame: its id might be that of a request which was carried out. */
  transactionId(): string {
    checkChecksum(this.#header, 0, this.#checksum);
    const end = Math.min(this.#envelope.length, this.#bodyBytes);
    return CLIENT_ENVELOPE.read(new ByteReader(this.#envelope, 0, end)).transactionId;
  }
}
