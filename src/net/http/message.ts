/**
 * Requests and responses as handlers see them, for both HTTP/1.1 and HTTP/2. They are plain objects, because
 * WHATWG `Request`, `Response` and streams cost more than the rest of a small call and have no trailers.
 *
 * @module
 */
import { type ByteWriter, printable } from "../../../packraft/mod.ts";
import type { Scheduler, Share, ShareHolder } from "../../runtime/mod.ts";
import type { HttpCertificate } from "../mod.ts";

/** Header or trailer fields, with lowercase names. Frozen ones are validated and encoded only once. */
export type Fields = Readonly<Record<string, string>>;

/** A client connection. All requests on it share this object. */
export interface ConnectionHandle {
  /** The IP address of the client. */
  readonly peerHost: string;
  readonly certificate?: HttpCertificate | undefined;
  /** True for HTTP/2. */
  readonly isMultiplexed?: boolean;
  /** How many of the connection's requests have a handler that has not responded yet. */
  readonly handlerCount?: number;
  /**
   * The node's scheduler. A handler is timed only up to its first `await`, so later work whose cost the
   * client controls must run through the scheduler.
   */
  readonly scheduler: Pick<Scheduler, "run">;
}

export interface RequestHead {
  readonly method: string;
  /** The `:authority` or Host field. Empty if there is none. */
  readonly authority: string;
  /** Not percent-decoded. */
  readonly path: string;
  /** Without the question mark. */
  readonly query: string;
  /** Names are lowercase, and repeated fields are joined. */
  readonly headers: ReadonlyMap<string, string>;
  /**
   * The declared length of the body, which the transport enforces. Undefined if the length is not known in
   * advance.
   */
  readonly contentLength: number | undefined;
}

/** A request, which reaches its handler before its body does. */
export interface HttpRequest extends RequestHead {
  readonly connection: ConnectionHandle;
  /**
   * The identity whose shares of the memory pools this request uses. This does not replace authentication.
   */
  readonly holder?: ShareHolder | undefined;
  /**
   * Marks the request as a long-lived stream. The memory that the transport holds for it is charged to
   * `memory` from then on.
   */
  keepOpen(memory: Share): void;
  /**
   * Resolves to the length of the body once all of it has arrived, or to undefined once more than `maxBytes`
   * have or the request is closed. Unlike `read`, it does not let the client send more.
   */
  measureBody(maxBytes: number): Promise<number | undefined>;
  /**
   * Resolves to the body bytes that have arrived, or to undefined at the end. One call may be pending, also
   * while the response is streaming. Not reading applies backpressure. Rejects with an `HttpError` once the
   * request is closed.
   *
   * @param destination gets the bytes that arrive while this call waits, and the result then omits them. That
   * spares a large upload several copies. The caller must have reserved the memory.
   */
  read(destination?: ByteWriter): Promise<Uint8Array | undefined>;
  /** Whether `read` is known to have returned the whole body. */
  readonly isFullyRead?: boolean;
  /** True once the response has been sent, or either side has cancelled the request. */
  readonly isClosed: boolean;
  /**
   * Whether an HTTP/1 client has closed its side of the connection, or a pipelined request hides whether it
   * has. It may still be waiting for the response.
   */
  readonly hasHungUp?: boolean;
  /** Calls `listener` when the request closes, or immediately if it is closed. */
  onClose(listener: () => void): void;
  /**
   * Like `onClose`, but also when an HTTP/1 client closes its side of the connection, which is the only sign
   * that it has left a long poll. There can be one listener, and it may be called twice.
   */
  onHangUp(listener: () => void): void;
  /**
   * Called whenever part of the response body has been sent. A handler that sets it accounts for the body's
   * memory itself.
   */
  onProgress: (() => void) | undefined;
  /** Cancels the response, and logs the reason if there is one. Other HTTP/2 streams are unaffected. */
  abort(reason?: string): void;
}

/** Tells whether a request's client is still there. */
export type HttpPresence = Pick<HttpRequest, "isClosed" | "hasHungUp" | "onHangUp">;

/** A body in several non-empty buffers, which are not copied into one. */
export class ByteParts {
  readonly length: number;

  constructor(readonly parts: readonly Uint8Array[]) {
    this.length = parts.reduce((sum, { length }) => sum + length, 0);
  }
}

export interface HttpResponse {
  readonly status: number;
  /**
   * The response's header fields. The transport adds Date, Content-Length, Transfer-Encoding and Connection.
   */
  readonly headers?: Fields;
  /**
   * The response's content. An iterable is streamed. Its next chunk is requested once the previous one has
   * been sent, so each stream holds one chunk, which its handler must account for. If the iterable throws,
   * the stream is reset. Release resources in {@linkcode HttpRequest.onClose}: a generator that is waiting,
   * or never started, does not run its `finally`.
   */
  readonly body?: string | Uint8Array | ByteParts | AsyncIterable<Uint8Array>;
  /**
   * Whether a streamed body ends by itself, unlike a watch. If so, sending continues after a half-close and
   * during a shutdown's grace period, as for a body that is not streamed.
   */
  readonly isFinite?: boolean;
  /**
   * The response's trailer fields. They are read after the body has ended, so a stream may fill them in late.
   * HTTP/1.1 sends them only after a streamed body.
   */
  readonly trailers?: Fields;
}

/** Whether a response lasts until its client or its handler ends it, like a watch. */
export function isOpenEnded({ body, isFinite }: HttpResponse): boolean {
  return typeof body === "object" && Symbol.asyncIterator in body && !isFinite;
}

/**
 * Produces the response to a request. A thrown `HttpError` becomes the response. Any other error is logged
 * and becomes a 500.
 */
export type HttpHandler = (request: HttpRequest) => HttpResponse | Promise<HttpResponse>;

/** A one-line plain text response. */
export function textResponse(status: number, text: string, headers: Fields = {}): HttpResponse {
  return {
    status,
    headers: { "content-type": "text/plain; charset=utf-8", "cache-control": "no-store", ...headers },
    body: `${printable(text)}\n`,
  };
}

export function jsonResponse(value: unknown): HttpResponse {
  const headers = { "content-type": "application/json", "cache-control": "no-store" };
  return { status: 200, headers, body: JSON.stringify(value) };
}
