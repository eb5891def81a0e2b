/**
 * Just enough HTTP/2 to send what no real client would.
 *
 * @module
 */
import { concat } from "@std/bytes";

const [DATA, HEADERS, RST_STREAM, SETTINGS, PING, WINDOW_UPDATE] = [0, 1, 3, 4, 6, 8];
const [END_STREAM, END_HEADERS] = [1, 4];
const CANCEL = 8;
const INITIAL_WINDOW_SIZE = 4;
const HEAD_BYTES = 9;
const encoder = new TextEncoder();

/** What a connection begins with. */
export const PREFACE = concat([
  encoder.encode("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
  frame(SETTINGS, 0, 0, new Uint8Array()),
]);

export const PING_FRAME = frame(PING, 0, 0, new Uint8Array(8));

/** After it the server may send no byte of any body, so its answers are never taken. */
export const NO_WINDOW_FRAME = frame(SETTINGS, 0, 0, Uint8Array.of(0, INITIAL_WINDOW_SIZE, 0, 0, 0, 0));

/** Each stream has a window of 2 MiB, as with Deno's client. Another setting stands before that one. */
export const WIDE_STREAMS_FRAME = frame(
  SETTINGS,
  0,
  0,
  Uint8Array.of(0, 2, 0, 0, 0, 0, 0, INITIAL_WINDOW_SIZE, 0, 32, 0, 0),
);

/** A first request, a GET, that does not end: so many frames without a byte follow its head. */
export function endlessRequest(
  path: string,
  headers: Readonly<Record<string, string>>,
  frameCount: number,
): Uint8Array {
  const fields = requestFrames(0, path, headers).subarray(HEAD_BYTES);
  const empty = frame(DATA, 0, streamOf(0), new Uint8Array());
  return concat([frame(HEADERS, END_HEADERS, streamOf(0), fields), ...Array(frameCount).fill(empty)]);
}

/** The request with this number on its connection, counted from 0. With a body it is a POST. */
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
    }).flatMap((texts) => [Uint8Array.of(0), ...texts.map((text) => counted(encoder.encode(text)))]),
  );
  const stream = streamOf(number);
  if (body === undefined) return frame(HEADERS, END_HEADERS | END_STREAM, stream, fields);
  return concat([frame(HEADERS, END_HEADERS, stream, fields), frame(DATA, END_STREAM, stream, body)]);
}

/** Takes back the request with this number. */
export function resetFrame(number: number): Uint8Array {
  return frame(RST_STREAM, 0, streamOf(number), Uint8Array.of(0, 0, 0, CANCEL));
}

/** Gives room to the request with this number; without one, to the connection. */
export function windowFrame(byteCount: number, number?: number): Uint8Array {
  const increment = new DataView(new ArrayBuffer(4));
  increment.setUint32(0, byteCount);
  return frame(
    WINDOW_UPDATE,
    0,
    number === undefined ? 0 : streamOf(number),
    new Uint8Array(increment.buffer),
  );
}

/** Up to 126 bytes after their length, as protobuf and HTTP/2 both write them. */
export function counted(bytes: Uint8Array): Uint8Array {
  return concat([Uint8Array.of(bytes.length), bytes]);
}

function streamOf(number: number): number {
  return 2 * number + 1;
}

function frame(type: number, flags: number, stream: number, payload: Uint8Array): Uint8Array {
  const head = new DataView(new ArrayBuffer(HEAD_BYTES));
  head.setUint32(0, payload.length << 8 | type);
  head.setUint8(4, flags);
  head.setUint32(5, stream);
  return concat([new Uint8Array(head.buffer), payload]);
}
