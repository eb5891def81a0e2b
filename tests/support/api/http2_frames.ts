/**
 * Just enough HTTP/2 to send what no real client would.
 *
 * @module
 */
import { concat } from "@std/bytes";

const DATA = 0;
const HEADERS = 1;
const RST_STREAM = 3;
const SETTINGS = 4;
const PING = 6;
const WINDOW_UPDATE = 8;
const END_STREAM = 1;
const END_HEADERS = 4;
const CANCEL = 8;
const INITIAL_WINDOW_SIZE = 4;
const HEADER_BYTES = 9;
const encoder = new TextEncoder();

/** The connection preface. */
export const PREFACE = concat([
  encoder.encode("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
  frame(SETTINGS, 0, 0, new Uint8Array()),
]);

export const PING_FRAME = frame(PING, 0, 0, new Uint8Array(8));

/** Sets the initial stream window to 0, so that the server cannot send any response body. */
export const NO_WINDOW_FRAME = frame(SETTINGS, 0, 0, Uint8Array.of(0, INITIAL_WINDOW_SIZE, 0, 0, 0, 0));

/** An unterminated GET on the first stream: HEADERS followed by `frameCount` empty DATA frames. */
export function endlessRequest(
  path: string,
  headers: Readonly<Record<string, string>>,
  frameCount: number,
): Uint8Array {
  const fields = requestFrames(0, path, headers).subarray(HEADER_BYTES);
  const empty = frame(DATA, 0, streamId(0), new Uint8Array());
  return concat([frame(HEADERS, END_HEADERS, streamId(0), fields), ...Array(frameCount).fill(empty)]);
}

/** Encodes a connection's `number`th request (zero-based): a POST if it has a body, otherwise a GET. */
export function requestFrames(
  number: number,
  path: string,
  headers: Readonly<Record<string, string>>,
  body?: Uint8Array,
): Uint8Array {
  const fields = concat(
    Object.entries({
      ":method": body === undefined ? "GET" : "POST",
      ":scheme": "http",
      ":authority": "localhost",
      ":path": path,
      ...headers,
      ...(body && { "content-length": `${body.length}` }),
    }).flatMap((texts) => [Uint8Array.of(0), ...texts.map((text) => lengthPrefixed(encoder.encode(text)))]),
  );
  const stream = streamId(number);
  if (body === undefined) return frame(HEADERS, END_HEADERS | END_STREAM, stream, fields);
  return concat([frame(HEADERS, END_HEADERS, stream, fields), frame(DATA, END_STREAM, stream, body)]);
}

/** Cancels the `number`th request. */
export function resetFrame(number: number): Uint8Array {
  return frame(RST_STREAM, 0, streamId(number), Uint8Array.of(0, 0, 0, CANCEL));
}

/** A WINDOW_UPDATE for the `number`th request or, by default, for the connection. */
export function windowFrame(byteCount: number, number?: number): Uint8Array {
  const increment = new DataView(new ArrayBuffer(4));
  increment.setUint32(0, byteCount);
  return frame(
    WINDOW_UPDATE,
    0,
    number === undefined ? 0 : streamId(number),
    new Uint8Array(increment.buffer),
  );
}

/** Adds a one-byte length prefix, which is valid in both protobuf and HPACK for up to 126 bytes. */
export function lengthPrefixed(bytes: Uint8Array): Uint8Array {
  return concat([Uint8Array.of(bytes.length), bytes]);
}

function streamId(number: number): number {
  return 2 * number + 1;
}

export function frame(type: number, flags: number, stream: number, payload: Uint8Array): Uint8Array {
  const header = new DataView(new ArrayBuffer(HEADER_BYTES));
  header.setUint32(0, payload.length << 8 | type);
  header.setUint8(4, flags);
  header.setUint32(5, stream);
  return concat([new Uint8Array(header.buffer), payload]);
}
