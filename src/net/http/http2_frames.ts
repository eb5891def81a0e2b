/**
 * HTTP/2 framing (RFC 9113, 4 and 6). A frame is a 9-byte header and a payload:
 *
 * ```
 * payload length (24 bits) | type (8) | flags (8) | reserved (1) | stream id (31)
 * ```
 *
 * @module
 */
import { readU32 } from "../../../packraft/bytes/byte_reader.ts";
import { ByteWriter } from "../../../packraft/mod.ts";

export const PREFACE = new TextEncoder().encode("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
const HEADER_BYTES = 9;
/** The default of SETTINGS_MAX_FRAME_SIZE, used in both directions. */
export const MAX_PAYLOAD_BYTES = 16_384;
/** The largest stream id and window size. */
export const MAX_U31 = 0x7fff_ffff;

export const FRAME = {
  data: 0,
  headers: 1,
  priority: 2,
  rstStream: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;

export const FLAG = { ack: 0x1, endStream: 0x1, endHeaders: 0x4, padded: 0x8, priority: 0x20 } as const;

export const SETTING = {
  headerTableSize: 1,
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
  maxHeaderListSize: 6,
} as const;

export const ERROR = {
  noError: 0,
  protocolError: 1,
  internalError: 2,
  flowControlError: 3,
  streamClosed: 5,
  frameSizeError: 6,
  refusedStream: 7,
  cancel: 8,
  compressionError: 9,
  enhanceYourCalm: 11,
} as const;

export type ErrorName = keyof typeof ERROR;

/**
 * An HTTP/2 connection error (RFC 9113, 5.4.1). It is not an `Error`, whose stack trace would make malformed
 * input expensive.
 */
export class ConnectionFailure {
  constructor(readonly code: ErrorName, readonly message: string) {}
}

export interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly streamId: number;
  /** Valid only while the frame is being handled. */
  readonly payload: Uint8Array;
}

export const SETTING_BYTES = 6;
export const PRIORITY_BYTES = 5;

/**
 * For each frame type, whether it belongs to a stream or to the connection, and which payload lengths are not
 * a connection error.
 */
const FRAME_RULES: Readonly<Record<number, { hasStream?: boolean; allows?: (length: number) => boolean }>> = {
  [FRAME.data]: { hasStream: true },
  [FRAME.headers]: { hasStream: true },
  [FRAME.priority]: { hasStream: true },
  [FRAME.rstStream]: { hasStream: true, allows: (length) => length === 4 },
  [FRAME.settings]: { hasStream: false, allows: (length) => length % SETTING_BYTES === 0 },
  [FRAME.ping]: { hasStream: false, allows: (length) => length === 8 },
  [FRAME.goAway]: { hasStream: false, allows: (length) => length >= 8 },
  [FRAME.windowUpdate]: { allows: (length) => length === 4 },
};

/** Splits a client's input into frames. Only those that span reads are copied. */
export class FrameReader {
  readonly #onFrame: (frame: Frame) => void;
  readonly #partial = new ByteWriter(0);
  #prefaceBytes = 0;

  constructor(onFrame: (frame: Frame) => void) {
    this.#onFrame = onFrame;
  }

  get pendingBytes(): number {
    return this.#partial.length;
  }

  /**
   * Consumes at most one frame and returns the new offset.
   *
   * @throws {ConnectionFailure}
   */
  read(bytes: Uint8Array, start: number, end: number): number {
    while (this.#prefaceBytes < PREFACE.length && start < end) {
      if (bytes[start++] !== PREFACE[this.#prefaceBytes++]) {
        throw new ConnectionFailure("protocolError", "invalid connection preface");
      }
    }
    const partial = this.#partial;
    if (partial.length === 0) {
      const frameEnd = start + measureFrame(bytes, start, end);
      if (frameEnd <= end) {
        this.#onFrame(parseFrame(bytes, start, frameEnd));
        return frameEnd;
      }
    }
    const countMissing = () => measureFrame(partial.view(), 0, partial.length) - partial.length;
    const next = Math.min(end, start + countMissing());
    partial.raw(bytes.subarray(start, next));
    if (countMissing() === 0) {
      const frame = partial.take();
      this.#onFrame(parseFrame(frame, 0, frame.length));
      // Free a full-size frame's buffer now. Such a frame is longer than a TLS record, so with TLS it is
      // usually reassembled here, and a large upload would otherwise leave a full copy of itself as garbage.
      if (frame.length > MAX_PAYLOAD_BYTES) frame.buffer.transfer(0);
    }
    return next;
  }
}

/** The size of the frame at `start`, or of a header if that is incomplete. */
function measureFrame(bytes: Uint8Array, start: number, end: number): number {
  const length = end - start < HEADER_BYTES ? 0 : readU32(bytes, start) >>> 8;
  if (length <= MAX_PAYLOAD_BYTES) return HEADER_BYTES + length;
  throw new ConnectionFailure("frameSizeError", `frame of ${length} bytes exceeds ${MAX_PAYLOAD_BYTES}`);
}

function parseFrame(bytes: Uint8Array, start: number, end: number): Frame {
  const type = bytes[start + 3]!;
  const streamId = readU32(bytes, start + 5) & MAX_U31;
  const payload = bytes.subarray(start + HEADER_BYTES, end);
  const rules = FRAME_RULES[type];
  if (rules?.hasStream === (streamId === 0)) {
    throw new ConnectionFailure("protocolError", `frame of type ${type} on stream ${streamId}`);
  }
  if (rules?.allows?.(payload.length) === false) {
    throw new ConnectionFailure("frameSizeError", `frame of type ${type} with ${payload.length} bytes`);
  }
  return { type, flags: bytes[start + 4]!, streamId, payload };
}

/** The payload of a DATA or HEADERS frame without its padding. It must have at least `minBytes`. */
export function stripPadding({ flags, payload }: Frame, minBytes = 0): Uint8Array {
  const isPadded = (flags & FLAG.padded) !== 0;
  if (payload.length < minBytes + Number(isPadded)) {
    throw new ConnectionFailure("frameSizeError", "frame is too short for its flags");
  }
  if (!isPadded) return payload;
  const end = payload.length - payload[0]!;
  if (end <= minBytes) throw new ConnectionFailure("protocolError", "padding exceeds the frame");
  return payload.subarray(1, end);
}
