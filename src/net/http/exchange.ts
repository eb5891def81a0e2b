/**
 * One request and its response, and the interface between a connection and its protocol.
 *
 * @module
 */
import { ByteArena, ByteWriter } from "../../../packraft/mod.ts";
import { Account, type Share, type ShareHolder } from "../../runtime/mod.ts";
import type { Session } from "../mod.ts";
import { HttpError } from "./http_error.ts";
import {
  ByteParts,
  type ConnectionHandle,
  type Fields,
  type HttpRequest,
  type HttpResponse,
  type RequestHead,
} from "./message.ts";
import { validateFields } from "./fields.ts";

/** Memory of an open request, excluding its fields and bodies. */
const EXCHANGE_BYTES = 2 * 1024;
/**
 * How far HTTP requests may overdraw their share of a memory pool before they can be rejected, as a multiple
 * of the share's capacity. Some overdraft is unavoidable, because clients may use the flow-control windows
 * that they had before backpressure began.
 */
export const MAX_OVERDRAFT_RATIO = 2;
/** What a connection may buffer even if its pool is overdrawn. */
const RESERVED_BYTES = 128 * 1024;
/** Target size of one write. */
export const WRITE_BYTES = 64 * 1024;
/**
 * The target size of one write of an open-ended response while memory is low. It fits the smallest write
 * buffer. See `maxWriteBytes`.
 */
const SMALL_WRITE_BYTES = 4_000;
const NO_BYTES = new Uint8Array();
/**
 * Allocates copies of request bodies. Its blocks are small, because a pending request retains its whole
 * block.
 */
const arena = new ByteArena(8 * 1024);
const encoder = new TextEncoder();

/**
 * The HTTP/1.1 or HTTP/2 protocol state of a connection. Its `fill` appends response bodies to the output, up
 * to about `WRITE_BYTES`.
 */
export interface Framing extends Session {
  /** @param length undefined for a stream, and for a status that has no content */
  sendHead(exchange: Exchange, response: HttpResponse, length: number | undefined): void;
  /** Called when the exchange has more of its response body to send, or has reached the end of it. */
  onBodyAvailable(exchange: Exchange): void;
  /** Called when the handler has taken the buffered part of the request body, or is waiting for more. */
  onBodyRead(exchange: Exchange): void;
  reset(exchange: Exchange, cause: "cancel" | "internalError"): void;
}

/** A connection as seen by its session. */
export interface SessionHost extends ConnectionHandle {
  /** The buffer for the connection's next write, to which the session appends its output. */
  readonly output: ByteWriter;
  /** The value of the Date field. */
  readonly date: string;
  /** Whether other connections are waiting for this one's slot. */
  readonly isSlotWanted: boolean;
  readonly account: Account;
  now(): number;
  /** Schedules `fill`, a write, and `receive` if it had applied backpressure. */
  wake(): void;
  onRequest(exchange: Exchange): void;
  warn(kind: "protocol" | "stalled" | "internal" | "overloaded", message: string): void;
}

export class Exchange implements HttpRequest {
  readonly method: string;
  readonly authority: string;
  readonly path: string;
  readonly query: string;
  readonly headers: ReadonlyMap<string, string>;
  readonly contentLength: number | undefined;
  readonly connection: SessionHost;
  onProgress: (() => void) | undefined;
  holder: ShareHolder | undefined;
  isLongLived = false;
  /** Whether the handler has started to read the body. */
  hasReader = false;
  isClosed = false;
  hasHungUp = false;
  isRequestComplete = false;
  response: HttpResponse | undefined;
  isStreaming = false;
  /** What is left of the response body, or of its current chunk. */
  unsent: Uint8Array = NO_BYTES;
  /** Whether `unsent` is the end of the body. */
  isLastChunk = false;
  readonly #session: Framing;
  /**
   * The part of the request body that has arrived but has not been read. It is one buffer rather than a list,
   * so that tiny frames cost no more than their content.
   */
  #unread: Uint8Array | ByteWriter = NO_BYTES;
  /**
   * The buffer that a waiting `read` has supplied. While it is set, arriving body bytes go there instead of
   * to `#unread`.
   */
  #destination: ByteWriter | undefined;
  readonly #closeListeners: (() => void)[] = [];
  /** What follows `unsent` in a body that is not streamed, in reverse order. */
  #parts: Uint8Array[] | undefined;
  #chunks: AsyncIterator<Uint8Array> | undefined;
  #wakeReader: (() => void) | undefined;
  /** A waiting reader is woken once more than this many bytes of the body are unread. */
  #awaitedBytes = 0;
  /**
   * The account to which this request's memory is charged. It is the connection's account, unless `chargeTo`
   * has moved the request to another share.
   */
  #account: Account;
  #chargedBytes = 0;
  #hasInputEnded = false;
  #hangUpListener: (() => void) | undefined;

  /** Every exchange must get a call to `respond`, even if it closes first. */
  constructor(session: Framing, connection: SessionHost, head: RequestHead, headerBytes: number) {
    this.#session = session;
    this.connection = connection;
    this.#account = connection.account;
    this.method = head.method;
    this.authority = head.authority;
    this.path = head.path;
    this.query = head.query;
    this.headers = head.headers;
    this.contentLength = head.contentLength;
    this.#charge(EXCHANGE_BYTES + headerBytes);
  }

  get memory(): Share {
    return this.#account.share;
  }

  /** Whether the handler is blocked until more input arrives. */
  get isAwaitingBody(): boolean {
    return this.#wakeReader !== undefined;
  }

  /**
   * Whether buffering more of the request body would take too much memory. Never true while a handler that
   * has yet to respond is reading the body, because the handler has reserved memory for it.
   */
  get isOverdrawn(): boolean {
    const { memory } = this;
    if (!memory.isOverdrawn || (this.hasReader && this.response === undefined)) return false;
    if (!this.isLongLived && memory.available >= -MAX_OVERDRAFT_RATIO * memory.capacity) return false;
    return this.#account === this.connection.account
      ? this.#account.bytes > RESERVED_BYTES
      : !this.isAwaitingBody;
  }

  chargeTo(memory: Share): void {
    this.#account.charge(-this.#chargedBytes);
    this.#account = Account.open(memory, this.#chargedBytes);
  }

  keepOpen(memory: Share): void {
    this.isLongLived = true;
    this.chargeTo(memory);
    // Wake the connection so that it resumes reading. It may have paused until this request ends, and a
    // long-lived request may never end.
    this.connection.wake();
  }

  measureBody(maxBytes: number): Promise<number | undefined> {
    return new Promise((resolve) => {
      const finish = () => resolve(this.isRequestComplete ? this.unreadBytes : undefined);
      if (this.isRequestComplete || this.isClosed || this.unreadBytes > maxBytes) return finish();
      this.#awaitedBytes = maxBytes;
      this.#wakeReader = finish;
      this.#session.onBodyRead(this);
    });
  }

  async read(destination?: ByteWriter): Promise<Uint8Array | undefined> {
    this.hasReader = true;
    if (this.unreadBytes === 0 && !this.isRequestComplete && !this.isClosed) {
      this.#session.onBodyRead(this);
      this.#destination = destination;
      await new Promise<void>((wake) => this.#wakeReader = wake);
      this.#destination = undefined;
    }
    if (this.isClosed) throw new HttpError("badRequest", "incomplete request body; request not applied");
    if (this.unreadBytes === 0) return this.isRequestComplete ? undefined : NO_BYTES;
    const bytes = this.#unread instanceof ByteWriter ? this.#unread.finish() : this.#unread;
    this.#unread = NO_BYTES;
    this.#charge(-bytes.length);
    if (!this.isRequestComplete) this.#session.onBodyRead(this);
    return bytes;
  }

  onClose(listener: () => void): void {
    if (this.isClosed) listener();
    else this.#closeListeners.push(listener);
  }

  onHangUp(listener: () => void): void {
    this.#hangUpListener = listener;
    if (this.#hasInputEnded) listener();
    else this.onClose(listener);
  }

  receiveHangUp(): void {
    this.hasHungUp = this.#hasInputEnded = true;
    this.#hangUpListener?.();
  }

  abort(reason?: string): void {
    if (this.isClosed) return;
    if (reason !== undefined) this.connection.warn("stalled", `response cancelled, ${reason}`);
    // Reset a long-lived gRPC stream (one with trailers) with an internal error. etcd's clients resume a
    // stream after that, but not after a cancellation.
    this.#session.reset(this, this.isLongLived && this.trailers ? "internalError" : "cancel");
  }

  get isFullyRead(): boolean {
    return this.isRequestComplete && this.unreadBytes === 0;
  }

  get isOpenEnded(): boolean {
    return this.isStreaming && !this.response?.isFinite;
  }

  get unreadBytes(): number {
    return this.#unread.length;
  }

  get trailers(): Fields | undefined {
    return this.response?.trailers;
  }

  /** Copies part of the request body. */
  receiveBody(bytes: Uint8Array, isLast = false): void {
    if (this.isClosed || bytes.length === 0) return;
    if (this.#destination !== undefined) {
      this.#destination.raw(bytes);
      return this.#notifyReader();
    }
    const unread = this.#unread;
    if (unread.length === 0) this.#unread = arena.copy(bytes);
    else {
      if (unread instanceof Uint8Array) (this.#unread = new ByteWriter(0)).raw(unread);
      (this.#unread as ByteWriter).raw(bytes);
    }
    this.#charge(bytes.length);
    if (!isLast && this.unreadBytes > this.#awaitedBytes) this.#notifyReader();
  }

  receiveEnd(): void {
    this.isRequestComplete = true;
    this.#notifyReader();
  }

  /** @throws {TypeError} if a field is invalid, in which case nothing was sent */
  respond(response: HttpResponse): void {
    const { status, headers, trailers, body = NO_BYTES } = response;
    validateFields(headers);
    validateFields(trailers);
    this.response = response;
    if (this.isClosed) return this.#charge(-this.#chargedBytes);
    const content = typeof body === "string" ? encoder.encode(body) : body;
    const isComplete = content instanceof Uint8Array || content instanceof ByteParts;
    const hasContent = status !== 204 && status !== 304;
    if (hasContent && this.method !== "HEAD") {
      if (isComplete) this.#parts = content instanceof ByteParts ? content.parts.toReversed() : [content];
      else this.#chunks = content[Symbol.asyncIterator]();
    }
    this.isStreaming = this.#chunks !== undefined;
    this.#nextPart();
    if (isComplete && this.onProgress === undefined) this.#charge(content.length);
    this.#session.sendHead(this, response, hasContent && isComplete ? content.length : undefined);
    this.connection.wake();
    if (this.isStreaming) void this.#pull();
  }

  /**
   * How large a write of this response may be. A watcher that has vanished leaves its last write in the
   * connection's buffer, even if its stream is cancelled. Hundreds of them must not fill the transport pool.
   */
  get maxWriteBytes(): number {
    return this.isOpenEnded && !this.connection.account.share.isHalfFree ? SMALL_WRITE_BYTES : WRITE_BYTES;
  }

  /** Moves the start of `unsent` to the output. */
  sendBody(byteCount: number): void {
    const { unsent } = this;
    const isAll = byteCount === unsent.length;
    this.connection.output.raw(isAll ? unsent : unsent.subarray(0, byteCount));
    if (isAll) this.#nextPart();
    else this.unsent = unsent.subarray(byteCount);
    this.onProgress?.();
    if (isAll && this.isStreaming && !this.isLastChunk) void this.#pull();
  }

  #nextPart(): void {
    this.unsent = this.#parts?.pop() ?? NO_BYTES;
    this.isLastChunk ||= !this.isStreaming && !this.#parts?.length;
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.unsent = NO_BYTES;
    // Release the memory only if the handler has responded. A cancelled request stays charged while its
    // handler runs, or a client could start unlimited handlers by opening and resetting streams rapidly.
    if (this.response !== undefined) this.#charge(-this.#chargedBytes);
    this.#notifyReader();
    for (const listener of this.#closeListeners) listener();
    this.#chunks?.return?.().catch(() => {});
  }

  async #pull(): Promise<void> {
    // Yield first, so that the body's iterator cannot reenter the session while it is writing a frame.
    await undefined;
    try {
      while (!this.isClosed && this.unsent.length === 0 && !this.isLastChunk) {
        const next = await this.#chunks?.next();
        if (next !== undefined && !next.done) this.unsent = next.value;
        else this.isLastChunk = true;
      }
      if (this.isClosed) return;
      if (this.isLastChunk) validateFields(this.trailers);
      this.#session.onBodyAvailable(this);
    } catch (error) {
      if (this.isClosed) return;
      this.connection.warn("internal", `response stream failed: ${error}`);
      this.#session.reset(this, "internalError");
    }
  }

  #notifyReader(): void {
    this.#wakeReader?.();
    this.#wakeReader = undefined;
    this.#awaitedBytes = 0;
  }

  #charge(deltaBytes: number): void {
    this.#chargedBytes += deltaBytes;
    this.#account.charge(deltaBytes);
  }
}
