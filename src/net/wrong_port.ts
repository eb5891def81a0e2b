/**
 * Tells a client, in its own protocol, that it has connected to the wrong port. The responses are constant,
 * so they reveal nothing about the node and need no parser.
 *
 * @module
 */
import { createErrorResponse, encodePacket, type PackraftError } from "../../packraft/mod.ts";
import type { Connection } from "./connection.ts";

/**
 * The delay between the SETTINGS frame and the error response, which lets an HTTP/2 client open its first
 * stream.
 */
const PAUSE_MS = 250;

const USE_HTTP_PORT = "wrong port: this one serves drafty's binary protocol; use http_port (default 9101)";
const USE_CLIENT_PORT = "this is the peer port";

const encode = (text: string) => new TextEncoder().encode(text);

/** Encodes an HTTP/2 frame (RFC 9113, 4.1) with a payload of under 256 bytes. */
function encodeFrame(type: number, flags: number, stream: number, payload: Iterable<number>): number[] {
  const bytes = [...payload];
  return [0, 0, bytes.length, type, flags, 0, 0, 0, stream, ...bytes];
}

/** Encodes a literal HPACK field (RFC 7541, 6.2.2) from ASCII strings of under 127 bytes. */
function encodeField(name: string, value: string): number[] {
  return [0, name.length, ...encode(name), value.length, ...encode(value)];
}

/** The "wrong port" response for each detected protocol, as a sequence of writes. */
const RESPONSES: Partial<Record<NonNullable<PackraftError["detected"]>, readonly Uint8Array[]>> = {
  http: [encode(
    "HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\n" +
      `content-length: ${USE_HTTP_PORT.length + 1}\r\n\r\n${USE_HTTP_PORT}\n`,
  )],
  http2: [
    Uint8Array.from(encodeFrame(4, 0, 0, [])), // SETTINGS
    Uint8Array.from([
      // HEADERS with END_HEADERS. The hint is repeated in the content type, because Go's gRPC clients show an
      // unexpected content type in their error, but not always the body.
      ...encodeFrame(1, 4, 1, [
        ...encodeField(":status", "400"),
        ...encodeField("content-type", `text/plain; error="${USE_HTTP_PORT}"`),
      ]),
      ...encodeFrame(0, 1, 1, encode(USE_HTTP_PORT)), // DATA with END_STREAM
    ]),
  ],
  request: [encodePacket({
    family: "response",
    envelope: { transactionId: "" },
    message: createErrorResponse("badRequest", USE_CLIENT_PORT, { reason: "wrongPort" }),
  })],
};

/** Describes for the log why a connection is closed. */
export function formatProtocolError({ detected, message }: PackraftError): string {
  if (detected === undefined || !(detected in RESPONSES)) return message;
  return `${message}; the client should use ${detected === "request" ? "client_port" : "http_port"}`;
}

/**
 * Closes a connection to which nothing has been sent yet. If the client's protocol was recognized, it first
 * sends a response that says that this is the wrong port.
 */
export function respondToWrongPort(connection: Connection, { detected }: PackraftError): void {
  const [first, second] = (detected && RESPONSES[detected]) ?? [];
  if (first === undefined) return connection.close();
  if (second === undefined) return connection.finish(first);
  const close = connection.host.timers.after(PAUSE_MS, () => connection.finish(second));
  connection.session = { receive: (_bytes, _start, end) => end, close };
  connection.output.raw(first);
  connection.wake();
}
