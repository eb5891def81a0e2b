/**
 * Follows the frames of a connection of HTTP/2, to know which requests Deno's server still holds. That server does not
 * tell. Only heads and the sizes of windows are read, and nothing is changed or checked: that is the server's work.
 *
 * @module
 */
import type { Outflow } from "../exchange.ts";

const PREFACE = new TextEncoder().encode("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
const HEAD_BYTES = 9;
/** How much is read of a frame that sets windows. */
const PAYLOAD_BYTES = 60;
const SETTING_BYTES = 6;
const INITIAL_WINDOW_SIZE = 4;
const [DATA, HEADERS, RST_STREAM, SETTINGS, WINDOW_UPDATE] = [0, 1, 3, 4, 8];
const [END_STREAM, PADDED] = [1, 8];
/** What Deno takes for a frame beside its data. No client cuts a body into frames that are shorter than this. */
const FRAME_BYTES = 256;

/**
 * Deno's server ends a connection if it finds, in one go, more than 20 requests that were taken back already. The answers
 * to its writes would be lost, and its client would send them again. So the server has to read after this many.
 */
const RESETS_AT_ONCE = 8;

/** How much a server may send on a new connection (RFC 9113, 6.9.2). */
const FIRST_WINDOW_BYTES = 65_535;
/** What watches leave free of the client's window. Deno's client has one of 5 MiB. */
const RESERVE_BYTES = 192 * 1024;
/**
 * With narrower windows than these there is no reserve. What Deno holds for paused watches would seem to fill the
 * connection, though it waits for their streams.
 */
const WIDE_WINDOW_BYTES = 4 * 1024 * 1024;
const WIDE_STREAM_BYTES = 1024 * 1024;

/** `after` is where the head ends in the bytes that are being read. */
type OnFrame = (type: number, flags: number, stream: number, length: number, after: number) => void;

/** Finds the heads of the frames in one direction. */
class FrameHeads {
  readonly #head = new DataView(new ArrayBuffer(HEAD_BYTES + PAYLOAD_BYTES));
  /** The beginning of the SETTINGS or WINDOW_UPDATE that is being told. */
  readonly payload = new DataView(this.#head.buffer, HEAD_BYTES);
  readonly #onFrame: OnFrame;
  #headBytes = 0;
  #skippedBytes = 0;

  constructor(onFrame: OnFrame) {
    this.#onFrame = onFrame;
  }

  read(bytes: Uint8Array, from = 0): void {
    const head = this.#head;
    let at = from + this.#skippedBytes;
    while (at < bytes.length) {
      head.setUint8(this.#headBytes++, bytes[at++] ?? 0);
      if (this.#headBytes < HEAD_BYTES) continue;
      const [length, type] = [head.getUint32(0) >>> 8, head.getUint8(3)];
      const readBytes = type === WINDOW_UPDATE || type === SETTINGS ? Math.min(length, PAYLOAD_BYTES) : 0;
      if (this.#headBytes < HEAD_BYTES + readBytes) continue;
      this.#headBytes = 0;
      this.#onFrame(type, head.getUint8(4), head.getUint32(5) & 0x7fff_ffff, length, at);
      at += length - readBytes;
    }
    this.#skippedBytes = at - bytes.length;
  }
}

export class Http2Streams implements Outflow {
  /** How many of the open streams have the head of their answer. */
  answeredCount = 0;
  takenBytes = 0;
  onTaken: (() => void) | undefined;
  readonly #open = new Map<number, { isAnswered: boolean; surplusBytes: number; takenBytes: number }>();
  readonly #in = new FrameHeads((...frame) => this.#fromClient(...frame));
  readonly #out = new FrameHeads((type, flags, id, length) => this.#fromServer(type, flags, id, length));
  /** How much of the preface has come; -1 if something else has. */
  #prefaceBytes = 0;
  #lastStream = 0;
  #surplusBytes = 0;
  #resetCount = 0;
  #stops: number[] | undefined;
  /** How much the server may still send on the connection. */
  #windowBytes = FIRST_WINDOW_BYTES;
  #isWide = false;
  #hasWideStreams = false;

  get isHttp2(): boolean {
    return this.#prefaceBytes === PREFACE.length;
  }

  /** The requests whose answers have not left to their end. */
  get openCount(): number {
    return this.#open.size;
  }

  /** What Deno may keep of frames that no request needs: tiny ones, and those that come after the answer has begun. */
  get surplusBytes(): number {
    // A stream counts too. The server does not end those that come after its goodbye.
    return this.#surplusBytes + this.#open.size * FRAME_BYTES;
  }

  get spareBytes(): number {
    return this.#isWide && this.#hasWideStreams ? this.#windowBytes - RESERVE_BYTES : Infinity;
  }

  /** Returns the offsets in these bytes at which the server has to read, if there are any. */
  came(bytes: Uint8Array): readonly number[] | undefined {
    let at = 0;
    while (at < bytes.length && this.#prefaceBytes >= 0 && !this.isHttp2) {
      this.#prefaceBytes = bytes[at++] === PREFACE[this.#prefaceBytes] ? this.#prefaceBytes + 1 : -1;
    }
    this.#stops = undefined;
    const windowBytes = this.#windowBytes;
    if (this.isHttp2) this.#in.read(bytes, at);
    if (this.#windowBytes > windowBytes) this.onTaken?.();
    return this.#stops;
  }

  left(bytes: Uint8Array): void {
    if (!this.isHttp2) return;
    this.#out.read(bytes);
    this.onTaken?.();
  }

  #fromClient(type: number, flags: number, id: number, length: number, after: number): void {
    if (id === 0) return this.#noteWindows(type, Math.min(length, PAYLOAD_BYTES));
    if (type === RST_STREAM) {
      const isEarly = this.#open.get(id)?.isAnswered === false;
      if (isEarly && ++this.#resetCount % RESETS_AT_ONCE === 0) (this.#stops ??= []).push(after);
      return this.#end(id);
    }
    if (type === HEADERS && id > this.#lastStream) {
      this.#open.set(this.#lastStream = id, { isAnswered: false, surplusBytes: 0, takenBytes: 0 });
    }
    const stream = this.#open.get(id);
    if (type !== DATA || stream === undefined) return;
    // Padding can make an empty frame look long.
    const isTiny = (length < FRAME_BYTES || (flags & PADDED) !== 0) && (flags & END_STREAM) === 0;
    const bytes = stream.isAnswered || isTiny ? FRAME_BYTES + length : 0;
    stream.surplusBytes += bytes;
    this.#surplusBytes += bytes;
  }

  #noteWindows(type: number, length: number): void {
    const { payload } = this.#in;
    if (type === WINDOW_UPDATE) {
      this.#windowBytes += payload.getUint32(0) & 0x7fff_ffff;
      this.#isWide ||= this.#windowBytes >= WIDE_WINDOW_BYTES;
    }
    if (type !== SETTINGS) return;
    for (let at = 0; at + SETTING_BYTES <= length; at += SETTING_BYTES) {
      if (payload.getUint16(at) !== INITIAL_WINDOW_SIZE) continue;
      this.#hasWideStreams = payload.getUint32(at + 2) >= WIDE_STREAM_BYTES;
    }
  }

  #fromServer(type: number, flags: number, id: number, length: number): void {
    if (type === DATA) this.#windowBytes -= length;
    if (type === RST_STREAM || (type <= HEADERS && (flags & END_STREAM) !== 0)) return this.#end(id);
    const stream = this.#open.get(id);
    if (stream === undefined) return;
    if (type === DATA) {
      stream.takenBytes += length;
      this.takenBytes += length;
    } else if (type === HEADERS && !stream.isAnswered) {
      stream.isAnswered = true;
      this.answeredCount++;
    }
  }

  #end(id: number): void {
    const stream = this.#open.get(id);
    if (stream === undefined) return;
    this.#open.delete(id);
    this.#surplusBytes -= stream.surplusBytes;
    this.takenBytes -= stream.takenBytes;
    if (stream.isAnswered) this.answeredCount--;
  }
}
