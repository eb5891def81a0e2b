/**
 * Tells a client, in its own protocol, that it has connected to the wrong port. The responses are constant, so
 * they reveal nothing about the node and need no parser.
 *
 * @module
 */
import { encodePacket, type PackraftError } from "../../packraft/mod.ts";
import type { ByteStream, Timers } from "../runtime/mod.ts";

/** Lets an HTTP/2 client open its first stream, and any client read the response before the close resets it. */
const PAUSE_MS = 250;

const USE_HTTP_PORT = "wrong port: this one serves drafty's binary protocol; use http_port (default 9101)";
const USE_CLIENT_PORT = "this is the peer port";

const encode = (text: string) => new TextEncoder().encode(text);

/** RFC 9113, 4.1, for a payload of under 256 bytes. */
function encodeFrame(type: number, flags: number, stream: number, payload: Iterable<number>): number[] {
  const bytes = [...payload];
  return [0, 0, bytes.length, type, flags, 0, 0, 0, stream, ...bytes];
}

/** RFC 7541, 6.2.2, for ASCII strings of under 127 bytes. */
function encodeField(name: string, value: string): number[] {
  return [0, name.length, ...encode(name), value.length, ...encode(value)];
}

/** The writes for each kind of client. */
const RESPONSES: Partial<Record<NonNullable<PackraftError["detected"]>, readonly Uint8Array[]>> = {
  http: [encode(
    "HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\n" +
      `content-length: ${USE_HTTP_PORT.length + 1}\r\n\r\n${USE_HTTP_PORT}\n`,
  )],
  http2: [
    Uint8Array.from(encodeFrame(4, 0, 0, [])), // SETTINGS
    Uint8Array.from([
      // HEADERS with END_HEADERS. Go's gRPC clients show an unexpected content type, but not always the body.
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
    message: {
      type: "ErrorResponse",
      code: "badRequest",
      outcome: "notDone",
      retryAfterMs: 0,
      reason: "wrongPort",
      message: USE_CLIENT_PORT,
    },
  })],
};

/** Describes for the log why a connection is closed. */
export function formatProtocolError({ detected, message }: PackraftError): string {
  if (detected === undefined || !(detected in RESPONSES)) return message;
  return `${message}; the client should use ${detected === "request" ? "client_port" : "http_port"}`;
}

interface Connection {
  readonly stream: ByteStream;
  close(): void;
}

/** Takes over the writes of a connection that has sent nothing yet, and closes it after the response. */
export class WrongPortResponder {
  readonly #connection: Connection;
  readonly #timers: Pick<Timers, "after">;
  readonly #writes: Uint8Array[];
  #cancelPause: (() => void) | undefined;

  constructor({ detected }: PackraftError, connection: Connection, timers: Pick<Timers, "after">) {
    this.#connection = connection;
    this.#timers = timers;
    this.#writes = [...(detected && RESPONSES[detected]) ?? []];
  }

  /** Closes the connection if there is nothing left to write, as for an unrecognized protocol. */
  writeNext(): void {
    const bytes = this.#writes.shift();
    if (bytes === undefined) this.#connection.close();
    else this.#connection.stream.write(bytes);
  }

  onWritten(bytesLeft: number): void {
    if (bytesLeft === 0) this.#cancelPause = this.#timers.after(PAUSE_MS, () => this.writeNext());
  }

  cancel(): void {
    this.#cancelPause?.();
  }
}
