/**
 * The server side of HTTP/1.1 (RFC 9112). Pipelined requests are not parsed until the previous response has
 * been sent.
 *
 * @module
 */
import { type Fields, type HttpResponse, type RequestHead, textResponse } from "./message.ts";
import { Exchange, type Framing, type SessionHost } from "./exchange.ts";
import { writeLatin1 } from "./fields.ts";
import { ParseFailure, RequestParser } from "./http1_parser.ts";

/**
 * The most input that one call to `receive` parses. A limit is needed because the input may consist of
 * thousands of tiny chunks.
 */
const PARSE_BYTES = 8 * 1024;
/** Reading pauses while this much of a request body is waiting for its handler to read it. */
const MAX_UNREAD_BYTES = 64 * 1024;
const CR = 0x0d;
const LF = 0x0a;
const CLOSE_OPTION = /\bclose\b/i;

/** The reason phrase for each status code. Phrases are optional, but clients show them to users. */
export const REASON_PHRASES: Readonly<Record<number, string>> = {
  200: "OK",
  201: "Created",
  204: "No Content",
  304: "Not Modified",
  400: "Bad Request",
  401: "Unauthorized",
  403: "Forbidden",
  404: "Not Found",
  405: "Method Not Allowed",
  409: "Conflict",
  412: "Precondition Failed",
  413: "Content Too Large",
  429: "Too Many Requests",
  500: "Internal Server Error",
  501: "Not Implemented",
  503: "Service Unavailable",
  504: "Gateway Timeout",
};

export class Http1Session implements Framing {
  readonly #host: SessionHost;
  readonly #parser = new RequestParser({
    onHead: (...head) => this.#onHead(...head),
    onBody: (bytes) => this.#exchange?.receiveBody(bytes),
    onEnd: () => {
      this.#isInBody = this.#expectsContinue = false;
      this.#exchange?.receiveEnd();
    },
  });
  /**
   * The current request. Undefined once its response has been sent; the rest of the request body is then
   * discarded.
   */
  #exchange: Exchange | undefined;
  #isInBody = false;
  #isHttp10 = false;
  #expectsContinue = false;
  #isLastRequest = false;
  #hasFailed = false;
  #hasInputEnded = false;

  constructor(host: SessionHost) {
    this.#host = host;
  }

  get pendingBytes(): number {
    return this.#parser.pendingBytes;
  }

  get isFinished(): boolean {
    return this.#isLastRequest && this.#exchange === undefined;
  }

  get expectsInput(): boolean {
    return this.#isInBody || this.#hasFailed;
  }

  receive(bytes: Uint8Array, start: number, end: number): number {
    const exchange = this.#exchange;
    const maxUnreadBytes = exchange?.memory.hasCapacity ? MAX_UNREAD_BYTES : PARSE_BYTES;
    if (exchange !== undefined && !this.#isInBody) {
      // Skip the extra CRLF that some clients send after a body (RFC 9112, section 2.2).
      if (end - start === 2 && bytes[start] === CR && bytes[start + 1] === LF) return end;
      // These bytes are a pipelined request, so reading pauses until the current response is sent. A
      // disconnect would go unnoticed meanwhile, so assume that the client has hung up. If the current
      // request is a write to the store, it is then attempted but not retried.
      exchange.hasHungUp = true;
      return start;
    }
    if (exchange !== undefined && exchange.unreadBytes >= maxUnreadBytes) return start;
    try {
      return this.#parser.parse(bytes, start, Math.min(end, start + PARSE_BYTES));
    } catch (error) {
      if (!(error instanceof ParseFailure)) throw error;
      this.#fail(error);
      return end;
    }
  }

  /**
   * Handles the end of the client's input. A client may half-close and wait for its response, so the request
   * normally continues. An open-ended response is ended, because this is the only sign that its client has
   * left.
   */
  receiveEnd(): void {
    this.#hasInputEnded = this.#isLastRequest = true;
    if (this.#isInBody || this.#exchange?.isOpenEnded) this.close();
    else this.#exchange?.receiveHangUp();
  }

  shutdown(): void {
    this.#isLastRequest = true;
  }

  close(): void {
    this.#isLastRequest = true;
    this.#closeExchange();
  }

  reset(): void {
    this.close();
    this.#host.wake();
  }

  onBodyRead(): void {
    this.#sendContinue();
    this.#host.wake();
  }

  onBodyAvailable(): void {
    this.#host.wake();
  }

  sendHead({ isStreaming, isOpenEnded }: Exchange, response: HttpResponse, length: number | undefined): void {
    if (isStreaming) this.#sendContinue();
    // Close after this response if other connections are waiting for a slot, or if the client still expects
    // "100 Continue". Such a client may or may not send its body, so the start of its next request is
    // unknown.
    this.#isLastRequest ||= this.#expectsContinue || this.#host.isSlotWanted;
    this.#writeHead(response, length, isStreaming && !this.#isHttp10);
    if (isOpenEnded && this.#hasInputEnded) this.close();
  }

  fill(): void {
    const exchange = this.#exchange;
    if (exchange === undefined) return;
    const isChunked = exchange.isStreaming && !this.#isHttp10;
    const byteCount = Math.min(exchange.unsent.length, exchange.maxWriteBytes);
    if (byteCount > 0) {
      if (isChunked) this.#write(`${byteCount.toString(16)}\r\n`);
      exchange.sendBody(byteCount);
      if (isChunked) this.#write("\r\n");
    }
    if (!exchange.isLastChunk || exchange.unsent.length > 0) return;
    if (isChunked) this.#write(`0\r\n${formatFields(exchange.trailers)}\r\n`);
    this.#closeExchange();
  }

  #onHead(head: RequestHead, headerBytes: number, isHttp10: boolean): void {
    this.#isInBody = true;
    this.#isHttp10 = isHttp10;
    this.#isLastRequest ||= isHttp10 || CLOSE_OPTION.test(head.headers.get("connection") ?? "");
    this.#expectsContinue = !isHttp10 && head.headers.get("expect")?.toLowerCase() === "100-continue";
    this.#exchange = new Exchange(this, this.#host, head, headerBytes);
    this.#host.onRequest(this.#exchange);
  }

  #fail({ status, message }: ParseFailure): void {
    const hasResponded = this.#isInBody &&
      (this.#exchange === undefined || this.#exchange.response !== undefined);
    this.#hasFailed = true;
    this.#host.warn("protocol", `closed, ${message}`);
    this.fill();
    this.reset();
    if (hasResponded) return;
    this.#writeHead(textResponse(status, message), message.length + 1, false);
    this.#write(`${message}\n`);
  }

  #closeExchange(): void {
    const exchange = this.#exchange;
    this.#exchange = undefined;
    exchange?.close();
  }

  #sendContinue(): void {
    if (this.#expectsContinue) this.#write("HTTP/1.1 100 Continue\r\n\r\n");
    this.#expectsContinue = false;
  }

  #writeHead({ status, headers }: HttpResponse, length: number | undefined, isChunked: boolean): void {
    this.#write(`HTTP/1.1 ${status} ${REASON_PHRASES[status] ?? ""}\r\n${formatFields(headers)}`);
    if (length !== undefined) this.#write(`content-length: ${length}\r\n`);
    if (isChunked) this.#write("transfer-encoding: chunked\r\n");
    if (this.#isLastRequest) this.#write("connection: close\r\n");
    this.#write(`date: ${this.#host.date}\r\n\r\n`);
  }

  #write(text: string): void {
    writeLatin1(this.#host.output, text);
  }
}

function formatFields(fields: Fields = {}): string {
  return Object.entries(fields).map(([name, value]) => `${name}: ${value}\r\n`).join("");
}
