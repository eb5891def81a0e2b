/**
 * The HTTP/1.1 and HTTP/2 server. It needs only a port and timers, so it runs on any platform
 * (docs/internals/design/http.md).
 *
 * @module
 */
import type { Identity } from "../../auth/mod.ts";
import { countQueuedHttpConnections, type Port, UNAUTHENTICATED } from "../../runtime/mod.ts";
import {
  checkEncryption,
  checkHttpCertificate,
  type ConnectionCounts,
  Listener,
  type ListenerContext,
  ReadBuffers,
  type TrustConfig,
} from "../mod.ts";
import { HttpError } from "./http_error.ts";
import {
  type HttpHandler,
  type HttpRequest,
  type HttpResponse,
  isOpenEnded,
  textResponse,
} from "./message.ts";
import { SlotQueue } from "./slot_queue.ts";
import { type HttpHost, HttpSession } from "./session.ts";
import { type Exchange, MAX_OVERDRAFT_RATIO, WRITE_BYTES } from "./exchange.ts";

/**
 * On shutdown, in-flight requests get `GRACE_MS` to finish, and then their responses get `FLUSH_MS` to be
 * sent.
 */
const GRACE_MS = 1_000;
const FLUSH_MS = 500;
/**
 * The CPU cost that is charged to the scheduler for each HTTP request, as the number of bytes that take as
 * long to process. It allows about 250 requests per event loop iteration. A fixed cost is needed because
 * their asynchronous work is not timed.
 */
const REQUEST_COST_BYTES = 12 * 1024;
/**
 * Requests allowed per connection even if the pool is overdrawn, so that a few clients cannot lock out the
 * rest.
 */
const RESERVED_REQUESTS = 4;
/**
 * The most open-ended responses that a connection may have for requests without a token. A gRPC client opens
 * one health watch per connection, and needs no token for it.
 */
const MAX_UNAUTHENTICATED_STREAMS = 4;

/** Handles the listener's requests. */
export interface HttpService {
  readonly handle: HttpHandler;
  /** Expresses an overload in the request's protocol. The default is plain text. */
  reject?(request: HttpRequest, error: HttpError): HttpResponse | undefined;
  /** Ends long-lived streaming responses and rejects new ones. */
  close(): void;
}

export interface HttpListenerOptions extends ListenerContext {
  readonly port: Port;
  readonly wallNow: () => number;
  readonly trust: TrustConfig;
  /** Finds the identity whose limits apply to a request. Handlers must still authenticate every request. */
  readonly identify: (request: HttpRequest) => Identity | undefined;
  /**
   * Counts an open-ended response against its token's limit, and ends it when that token is revoked. Called
   * for every such response whose handler has not done so itself.
   *
   * @throws {HttpError} to reject the request
   */
  readonly openStream: (request: HttpRequest) => void;
}

export class HttpListener {
  readonly #service: HttpService;
  readonly #options: HttpListenerOptions;
  readonly #listener: Listener;
  readonly #slotQueue: SlotQueue;
  #date = { second: NaN, text: "" };
  #closed: Promise<void> | undefined;

  constructor(service: HttpService, options: HttpListenerOptions) {
    const { port, timers, trust, capacity: { limits } } = this.#options = options;
    this.#service = service;
    const host: HttpHost = {
      idleTimeoutMs: limits.idleTimeoutMs,
      formatDate: () => this.#formatDate(),
      hasQueue: () => this.#slotQueue.hasQueue,
      onRequest: (session, exchange) => this.#onRequest(session, exchange),
    };
    this.#listener = new Listener(options, {
      name: "http",
      maxConnections: limits.httpConnections,
      maxNew: countQueuedHttpConnections(limits),
      // Allow a long wait for the first request: a client that opens thousands of connections may be slow to
      // use them.
      firstFrameTimeoutMs: limits.idleTimeoutMs,
      // No idle timeout, because closing a connection can lose a request that is on its way. Idle connections
      // are closed only when the port is at capacity.
      idleTimeoutMs: Infinity,
      readBuffers: new ReadBuffers({ kib: 4 }, { kib: 16 }, { kib: 64, count: 256 }),
      maxBufferedBytes: WRITE_BYTES,
      serve(connection) {
        connection.session = new HttpSession(
          connection,
          checkHttpCertificate(connection.stream, trust),
          host,
        );
      },
    });
    this.#slotQueue = new SlotQueue(this.#listener.table, limits, timers);
    this.#listener.listen(port);
  }

  get counts(): ConnectionCounts {
    return this.#listener.table.counts;
  }

  /**
   * Shuts down gracefully: stops accepting requests, ends watches and drains in-flight requests.
   *
   * @param abort called after draining or when the grace period expires; must abort any remaining requests
   */
  close(abort = () => {}): Promise<void> {
    return this.#closed ??= this.#close(abort);
  }

  async #close(abort: () => void): Promise<void> {
    this.#service.close();
    this.#slotQueue.close();
    const closed = new Promise<void>((resolve) => this.#listener.close(GRACE_MS + FLUSH_MS, resolve));
    await new Promise<void>((resolve) =>
      closed.finally(this.#options.timers.after(GRACE_MS, resolve)).then(resolve)
    );
    abort();
    await closed;
  }

  #onRequest(session: HttpSession, exchange: Exchange): void {
    const { connection } = session;
    this.#options.scheduler.spend(REQUEST_COST_BYTES);
    const identity = exchange.holder = this.#options.identify(exchange);
    if (session.state === "holdingSlot") return this.#dispatch(session, exchange);
    const problem = checkEncryption(connection.stream, this.#options.trust);
    if (problem !== undefined) {
      connection.shutdown();
      return exchange.respond(this.#toErrorResponse(new HttpError("badRequest", `${problem}; use https://`)));
    }
    if (identity === undefined) return this.#dispatch(session, exchange);
    session.state = "queued";
    connection.chargeTo(identity);
    this.#slotQueue.acquire(session, identity, (exceededLimit) => {
      session.state = exceededLimit === undefined ? "holdingSlot" : "unauthenticated";
      if (!connection.isClosed) connection.recordRead(true, 0);
      connection.wake();
      if (exceededLimit === undefined) return this.#dispatch(session, exchange);
      connection.chargeTo(UNAUTHENTICATED);
      connection.warn("capacity", `rejected: ${exceededLimit}`);
      connection.shutdown();
      exchange.respond(this.#toRejection(exchange, exceededLimit));
    });
  }

  #toRejection(exchange: Exchange, message: string): HttpResponse {
    const error = new HttpError("overloaded", message);
    return this.#service.reject?.(exchange, error) ?? this.#toErrorResponse(error);
  }

  #dispatch(session: HttpSession, exchange: Exchange): void {
    // Charge the request to its own token, which may differ from the connection's: a proxy sends the requests
    // of several tokens on one connection.
    const share = exchange.holder && this.#options.capacity.transport.share(exchange.holder);
    if (share !== undefined && share !== session.account.share) exchange.chargeTo(share);
    const { memory } = exchange;
    const hasReserve = session.handlerCount + session.responseCount < RESERVED_REQUESTS;
    const overdraftRatio = -memory.available / memory.capacity;
    if (!hasReserve && overdraftRatio > MAX_OVERDRAFT_RATIO && session.isAccepted) {
      const message = memory.describeLimit();
      this.#listener.warn("overloaded", `http port: request rejected: ${message}`);
      const response = this.#toRejection(exchange, message);
      // If memory is even further over the limit, reject without a body. A client can block response bodies
      // through flow control, so the rejections would pile up too.
      return exchange.respond(
        overdraftRatio > MAX_OVERDRAFT_RATIO + 1 / 2 ? { ...response, body: "" } : response,
      );
    }
    session.handlerCount++;
    const respond = (response: HttpResponse) => this.#respond(session, exchange, response);
    const fail = (error: unknown) => respond(this.#toErrorResponse(error));
    try {
      const response = this.#service.handle(exchange);
      if (response instanceof Promise) response.then(respond, fail);
      else respond(response);
    } catch (error) {
      fail(error);
    }
  }

  #respond(session: HttpSession, exchange: Exchange, response: HttpResponse): void {
    try {
      exchange.respond(this.#countStream(session, exchange, response) ?? response);
    } catch (error) {
      exchange.respond(this.#toErrorResponse(error));
    }
    session.handlerCount--;
    const counter = exchange.isOpenEnded ? "streamingCount" : "responseCount";
    session[counter]++;
    exchange.onClose(() => session[counter]--);
  }

  /**
   * Counts an open-ended response against its token's limit on streams or, without a token, its connection's.
   * Such a response holds memory for as long as its client likes. Returns the rejection to send instead, if
   * the limit has been reached.
   */
  #countStream(session: HttpSession, exchange: Exchange, response: HttpResponse): HttpResponse | undefined {
    if (!isOpenEnded(response) || exchange.isLongLived || exchange.isClosed) return undefined;
    try {
      if (exchange.holder !== undefined) return void this.#options.openStream(exchange);
      if (session.unauthenticatedStreamCount === MAX_UNAUTHENTICATED_STREAMS) {
        const limit = `a connection can have at most ${MAX_UNAUTHENTICATED_STREAMS} streams without a token`;
        throw new HttpError("overloaded", `${limit}; close one, or send a token`);
      }
      session.unauthenticatedStreamCount++;
      exchange.onClose(() => session.unauthenticatedStreamCount--);
    } catch (error) {
      if (!(error instanceof HttpError)) throw error;
      this.#listener.warn("overloaded", `http port: request rejected: ${error.message}`);
      return this.#service.reject?.(exchange, error) ?? this.#toErrorResponse(error);
    }
  }

  #toErrorResponse(error: unknown): HttpResponse {
    if (error instanceof HttpError) return textResponse(error.status, error.message, error.headers);
    this.#listener.warn("internal", `http port: responding with 500: ${error}`);
    return textResponse(500, "internal error");
  }

  #formatDate(): string {
    const second = Math.floor(this.#options.wallNow() / 1_000);
    if (second !== this.#date.second) this.#date = { second, text: new Date(second * 1_000).toUTCString() };
    return this.#date.text;
  }
}
