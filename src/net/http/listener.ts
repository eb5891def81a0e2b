/**
 * The HTTP/1.1 and HTTP/2 server. It needs only a port and timers, so it runs on any platform
 * (docs/internals/design/http.md).
 *
 * @module
 */
import { ANONYMOUS, type Identity } from "../../auth/mod.ts";
import {
  type ByteStream,
  computeMemoryPools,
  FALLBACK_LIMITS,
  LoopBudget,
  type NodeLimits,
  type Platform,
  Pool,
  type Port,
  Semaphore,
  Share,
  type Timers,
} from "../../runtime/mod.ts";
import {
  checkEncryption,
  checkHttpCertificate,
  type ConnectionCounts,
  ResponseBuffers,
  type TrustConfig,
} from "../mod.ts";
import type { PoolReport } from "../../observability/metrics/mod.ts";
import { HttpError } from "./http_error.ts";
import { type HttpHandler, type HttpRequest, type HttpResponse, textResponse } from "./message.ts";
import { Admission } from "./admission.ts";
import { HttpConnection, type PortContext } from "./connection.ts";
import { type Exchange, MAX_OVERDRAFT_RATIO } from "./exchange.ts";

/** On shutdown, in-flight requests get `GRACE_MS` to finish, and then their responses get `FLUSH_MS` to be sent. */
const GRACE_MS = 1_000;
const FLUSH_MS = 500;
/** For each direction. */
const BYTES_PER_ITERATION = 4 * 1024 * 1024;
const WORK_MS_PER_ITERATION = 5;
/** Allows about 250 requests per iteration, since their asynchronous work is not timed. */
const REQUEST_COST_BYTES = 16 * 1024;
/** Shared by all unauthenticated connections. Beyond it, the one that holds the most is closed. */
const UNAUTHENTICATED_BYTES = 8 * 1024 * 1024;
/** Requests allowed per connection even if the pool is overdrawn, so that a few clients cannot lock out the rest. */
const RESERVED_REQUESTS = 4;
/** Of 64 KiB each, for the connections that receive the most. */
const MAX_LARGE_BUFFERS = 256;

/** Handles the listener's requests. */
export interface HttpService {
  readonly handle: HttpHandler;
  /** Expresses an overload in the request's protocol. The default is plain text. */
  reject?(request: HttpRequest, error: HttpError): HttpResponse | undefined;
  /** Ends long-lived streaming responses and rejects new ones. */
  close(): void;
}

/** The defaults are those of a cluster without TLS, tokens or a `[limits]` table. */
export interface HttpListenerOptions {
  readonly port: Port;
  readonly timers: Timers & Pick<Platform, "wallNow">;
  readonly limits?: NodeLimits;
  /** Shared with the client port. */
  readonly connections?: Pool;
  readonly trust?: TrustConfig;
  /** Memory for the open requests and unsent responses of authenticated connections. */
  readonly poolBytes?: number;
  /** Decides whose limits apply. Handlers must still authenticate every request. */
  readonly identify?: (request: HttpRequest) => Identity | undefined;
  /** `kind` groups warnings by cause. */
  readonly onWarning?: (kind: string, message: string) => void;
}

export class HttpListener {
  readonly #service: HttpService;
  readonly #options: Required<HttpListenerOptions>;
  readonly #connections: Admission;
  readonly #memory: Pool;
  readonly #context: PortContext;
  #connectionCount = 0;
  #date = { second: NaN, text: "" };
  #onDrained: (() => void) | undefined;
  #closed: Promise<void> | undefined;

  constructor(service: HttpService, options: HttpListenerOptions) {
    this.#service = service;
    this.#options = {
      limits: FALLBACK_LIMITS,
      connections: new Pool("connections", Infinity),
      trust: { clusterId: "", tls: undefined },
      poolBytes: computeMemoryPools(undefined, 0).httpStreamBytes,
      identify: () => ANONYMOUS,
      onWarning: () => {},
      ...options,
    };
    const { port, timers, limits, connections, poolBytes, onWarning } = this.#options;
    this.#connections = new Admission(limits, connections, timers, onWarning);
    this.#memory = new Pool("http_streams", poolBytes, limits.tokenPercent);
    this.#context = {
      timers,
      idleTimeoutMs: limits.idleTimeoutMs,
      readBudget: new LoopBudget(BYTES_PER_ITERATION, timers, 0, WORK_MS_PER_ITERATION),
      writeBudget: new LoopBudget(BYTES_PER_ITERATION, timers, 0, WORK_MS_PER_ITERATION),
      buffers: new ResponseBuffers(),
      largeBuffers: new Semaphore(MAX_LARGE_BUFFERS),
      unauthenticatedMemory: new Semaphore(UNAUTHENTICATED_BYTES),
      formatDate: () => this.#formatDate(),
      hasQueue: () => this.#connections.hasQueue,
      enforceMemoryLimit: () => this.#enforceMemoryLimit(),
      onRequest: (connection, exchange) => this.#onRequest(connection, exchange),
      onWarning,
    };
    port.start((stream) => this.#serve(stream), ({ message, isShortage }) => {
      onWarning("accept", `http port: accept failed: ${message}`);
      if (isShortage) this.#connections.shedConnections();
    });
  }

  get counts(): ConnectionCounts {
    return this.#connections.counts;
  }

  get memory(): readonly PoolReport[] {
    const { used, capacity } = this.#context.unauthenticatedMemory;
    return [this.#memory.report, { pool: "http_unauthenticated", bytes: used, limitBytes: capacity }];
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
    const released = new Promise<void>((resolve) => this.#options.port.close(resolve));
    this.#service.close();
    this.#connections.shutdown();
    await this.#whenDrained(GRACE_MS);
    abort();
    await this.#whenDrained(FLUSH_MS);
    this.#connections.pending.closeAll();
    this.#connections.admitted.closeAll();
    await released;
  }

  async #whenDrained(timeoutMs: number): Promise<void> {
    if (this.#connections.size === 0) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#onDrained = resolve;
    await promise.finally(this.#options.timers.after(timeoutMs, resolve));
  }

  #serve(stream: ByteStream): void {
    if (this.#closed !== undefined) return stream.close();
    const luid = `http-connection-${++this.#connectionCount}`;
    const certificate = checkHttpCertificate(stream, this.#options.trust);
    const connection = new HttpConnection(luid, stream, certificate, this.#context);
    connection.onClose = () => {
      this.#connections.delete(connection);
      if (this.#connections.size === 0) this.#onDrained?.();
    };
    this.#connections.pending.add(connection);
  }

  #onRequest(connection: HttpConnection, exchange: Exchange): void {
    this.#context.readBudget.spend(REQUEST_COST_BYTES);
    const identity = exchange.holder = this.#options.identify(exchange);
    if (connection.state === "admitted") return this.#dispatch(connection, exchange);
    const problem = checkEncryption(connection.stream, this.#options.trust);
    if (problem !== undefined) {
      connection.shutdown();
      return exchange.respond(this.#toErrorResponse(new HttpError("badRequest", `${problem}; use https://`)));
    }
    if (identity === undefined) return this.#dispatch(connection, exchange);
    connection.state = "queued";
    connection.chargeTo(this.#memory.share(identity));
    this.#connections.admit(connection, identity, (exceededLimit) => {
      connection.state = exceededLimit === undefined ? "admitted" : "unauthenticated";
      connection.wake();
      if (exceededLimit === undefined) return this.#dispatch(connection, exchange);
      connection.chargeTo(this.#context.unauthenticatedMemory);
      connection.warn("capacity", `rejected: ${exceededLimit}`);
      connection.shutdown();
      exchange.respond(this.#toRejection(exchange, exceededLimit));
    });
  }

  #toRejection(exchange: Exchange, message: string): HttpResponse {
    const error = new HttpError("overloaded", message);
    return this.#service.reject?.(exchange, error) ?? this.#toErrorResponse(error);
  }

  #dispatch(connection: HttpConnection, exchange: Exchange): void {
    // A proxy sends the requests of several tokens on one connection.
    const share = exchange.holder && this.#memory.share(exchange.holder);
    if (share !== undefined && share !== connection.memory) exchange.chargeTo(share);
    const { memory } = exchange;
    const hasReserve = connection.handlerCount + connection.responseCount < RESERVED_REQUESTS;
    const overdraftRatio = -memory.available / memory.capacity;
    if (!hasReserve && overdraftRatio > MAX_OVERDRAFT_RATIO && memory instanceof Share) {
      const message = memory.describeLimit();
      this.#options.onWarning("overloaded", `http port: request rejected: ${message}`);
      const response = this.#toRejection(exchange, message);
      // Rejections pile up too if the client blocks their bodies through flow control.
      return exchange.respond(
        overdraftRatio > MAX_OVERDRAFT_RATIO + 1 / 2 ? { ...response, body: "" } : response,
      );
    }
    connection.handlerCount++;
    const respond = (response: HttpResponse) => this.#respond(connection, exchange, response);
    const fail = (error: unknown) => respond(this.#toErrorResponse(error));
    try {
      const response = this.#service.handle(exchange);
      if (response instanceof Promise) response.then(respond, fail);
      else respond(response);
    } catch (error) {
      fail(error);
    }
  }

  #respond(connection: HttpConnection, exchange: Exchange, response: HttpResponse): void {
    try {
      exchange.respond(response);
    } catch (error) {
      exchange.respond(this.#toErrorResponse(error));
    }
    connection.handlerCount--;
    const counter = exchange.isOpenEnded ? "streamingCount" : "responseCount";
    connection[counter]++;
    exchange.onClose(() => connection[counter]--);
  }

  #toErrorResponse(error: unknown): HttpResponse {
    if (error instanceof HttpError) return textResponse(error.status, error.message, error.headers);
    this.#options.onWarning("internal", `http port: responding with 500: ${error}`);
    return textResponse(500, "internal error");
  }

  #enforceMemoryLimit(): void {
    const { pending } = this.#connections;
    while (this.#context.unauthenticatedMemory.available < 0) {
      const holders = [...pending].filter(({ state, chargedBytes }) =>
        state !== "queued" && chargedBytes > 0
      );
      if (holders.length === 0) return;
      const heaviest = holders.reduce((a, b) => b.chargedBytes > a.chargedBytes ? b : a);
      const detail =
        `unauthenticated requests hold over ${UNAUTHENTICATED_BYTES} B, and this connection the most`;
      pending.closeAs("capacity", heaviest, detail);
    }
  }

  #formatDate(): string {
    const second = Math.floor(this.#options.timers.wallNow() / 1_000);
    if (second !== this.#date.second) this.#date = { second, text: new Date(second * 1_000).toUTCString() };
    return this.#date.text;
  }
}
