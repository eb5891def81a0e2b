/**
 * Observes a connection's HTTP/2 frames to track open streams, which Deno's server does not expose. Parses
 * only frame headers and window sizes, and leaves validation to the server.
 *
 * @module
 */
import type { SendProgress } from "../exchange.ts";

const PREFACE = new TextEncoder().encode("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
const HEADER_BYTES = 9;
/** Maximum payload parsed from a SETTINGS or WINDOW_UPDATE frame. */
const PAYLOAD_BYTES = 60;
const SETTING_BYTES = 6;
const INITIAL_WINDOW_SIZE = 4;
const [DATA, HEADERS, RST_STREAM, SETTINGS, WINDOW_UPDATE] = [0, 1, 3, 4, 8];
const [END_STREAM, PADDED] = [1, 8];
/** Deno's memory overhead per frame. Legitimate clients do not split a body into smaller frames. */
const FRAME_OVERHEAD_BYTES = 256;

/**
 * Deno's server drops a connection if one read contains more than 20 streams that are already reset. That
 * would lose write responses and cause duplicate writes, so the relay waits for the server after this many
 * resets.
 */
const MAX_RESETS_PER_READ = 8;

/** Initial connection flow control window (RFC 9113, 6.9.2). */
const INITIAL_WINDOW_BYTES = 65_535;
/** Part of the client's window that watches may not use. Deno's client has a 5 MiB window. */
const RESERVE_BYTES = 192 * 1024;
/**
 * The reserve applies only to windows at least this large. With smaller ones, data blocked on the stream
 * windows of paused watches would appear to fill the connection window.
 */
const WIDE_WINDOW_BYTES = 4 * 1024 * 1024;
const WIDE_STREAM_BYTES = 1024 * 1024;

/** `after` is the offset just past the frame header in the current buffer. */
type OnFrame = (type: number, flags: number, stream: number, length: number, after: number) => void;

/** Incrementally parses frame headers in one direction. */
class FrameHeaderParser {
  readonly #header = new DataView(new ArrayBuffer(HEADER_BYTES + PAYLOAD_BYTES));
  /** Start of the current SETTINGS or WINDOW_UPDATE payload. Valid during the callback. */
  readonly payload = new DataView(this.#header.buffer, HEADER_BYTES);
  readonly #onFrame: OnFrame;
  #headerBytes = 0;
  #skippedBytes = 0;

  constructor(onFrame: OnFrame) {
    this.#onFrame = onFrame;
  }

  read(bytes: Uint8Array, from = 0): void {
    const header = this.#header;
    let at = from + this.#skippedBytes;
    while (at < bytes.length) {
      header.setUint8(this.#headerBytes++, bytes[at++] ?? 0);
      if (this.#headerBytes < HEADER_BYTES) continue;
      const [length, type] = [header.getUint32(0) >>> 8, header.getUint8(3)];
      const readBytes = type === WINDOW_UPDATE || type === SETTINGS ? Math.min(length, PAYLOAD_BYTES) : 0;
      if (this.#headerBytes < HEADER_BYTES + readBytes) continue;
      this.#headerBytes = 0;
      this.#onFrame(type, header.getUint8(4), header.getUint32(5) & 0x7fff_ffff, length, at);
      at += length - readBytes;
    }
    this.#skippedBytes = at - bytes.length;
  }
}

export class Http2Streams implements SendProgress {
  /** Open streams whose response headers have been sent. */
  respondedCount = 0;
  sentBytes = 0;
  onProgress: (() => void) | undefined;
  readonly #open = new Map<number, { hasResponse: boolean; retainedBytes: number; sentBytes: number }>();
  readonly #in = new FrameHeaderParser((...frame) => this.#fromClient(...frame));
  readonly #out = new FrameHeaderParser((type, flags, id, length) =>
    this.#fromServer(type, flags, id, length)
  );
  /** Preface bytes matched so far, or -1 after a mismatch. */
  #prefaceBytes = 0;
  #lastStream = 0;
  #retainedBytes = 0;
  #resetCount = 0;
  #stops: number[] | undefined;
  /** The connection's remaining send window. */
  #windowBytes = INITIAL_WINDOW_BYTES;
  #isWide = false;
  #hasWideStreams = false;

  get isHttp2(): boolean {
    return this.#prefaceBytes === PREFACE.length;
  }

  /** Streams whose response has not been fully sent. */
  get openCount(): number {
    return this.#open.size;
  }

  /**
   * Memory that Deno may hold for surplus DATA frames: tiny ones, and those that arrive after the response
   * started.
   */
  get retainedBytes(): number {
    // Streams count too, because the server never closes those opened after its GOAWAY.
    return this.#retainedBytes + this.#open.size * FRAME_OVERHEAD_BYTES;
  }

  get spareBytes(): number {
    return this.#isWide && this.#hasWideStreams ? this.#windowBytes - RESERVE_BYTES : Infinity;
  }

  /** Returns the offsets, if any, at which the relay must wait for the server to catch up. */
  onRead(bytes: Uint8Array): readonly number[] | undefined {
    let at = 0;
    while (at < bytes.length && this.#prefaceBytes >= 0 && !this.isHttp2) {
      this.#prefaceBytes = bytes[at++] === PREFACE[this.#prefaceBytes] ? this.#prefaceBytes + 1 : -1;
    }
    this.#stops = undefined;
    const windowBytes = this.#windowBytes;
    if (this.isHttp2) this.#in.read(bytes, at);
    if (this.#windowBytes > windowBytes) this.onProgress?.();
    return this.#stops;
  }

  onWritten(bytes: Uint8Array): void {
    if (!this.isHttp2) return;
    this.#out.read(bytes);
    this.onProgress?.();
  }

  #fromClient(type: number, flags: number, id: number, length: number, after: number): void {
    if (id === 0) return this.#updateWindows(type, Math.min(length, PAYLOAD_BYTES));
    if (type === RST_STREAM) {
      const isEarly = this.#open.get(id)?.hasResponse === false;
      if (isEarly && ++this.#resetCount % MAX_RESETS_PER_READ === 0) (this.#stops ??= []).push(after);
      return this.#closeStream(id);
    }
    if (type === HEADERS && id > this.#lastStream) {
      this.#open.set(this.#lastStream = id, { hasResponse: false, retainedBytes: 0, sentBytes: 0 });
    }
    const stream = this.#open.get(id);
    if (type !== DATA || stream === undefined) return;
    // Padding can make an empty frame look long.
    const isTiny = (length < FRAME_OVERHEAD_BYTES || (flags & PADDED) !== 0) && (flags & END_STREAM) === 0;
    const bytes = stream.hasResponse || isTiny ? FRAME_OVERHEAD_BYTES + length : 0;
    stream.retainedBytes += bytes;
    this.#retainedBytes += bytes;
  }

  #updateWindows(type: number, length: number): void {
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
    if (type === RST_STREAM || (type <= HEADERS && (flags & END_STREAM) !== 0)) return this.#closeStream(id);
    const stream = this.#open.get(id);
    if (stream === undefined) return;
    if (type === DATA) {
      stream.sentBytes += length;
      this.sentBytes += length;
    } else if (type === HEADERS && !stream.hasResponse) {
      stream.hasResponse = true;
      this.respondedCount++;
    }
  }

  #closeStream(id: number): void {
    const stream = this.#open.get(id);
    if (stream === undefined) return;
    this.#open.delete(id);
    this.#retainedBytes -= stream.retainedBytes;
    this.sentBytes -= stream.sentBytes;
    if (stream.hasResponse) this.respondedCount--;
  }
}
