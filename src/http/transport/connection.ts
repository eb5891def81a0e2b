/**
 * State of one HTTP connection: authentication, pending responses and read allowance.
 *
 * @module
 */
import { TrackedConnection } from "../../node/mod.ts";
import { HttpBacklog } from "./backlog.ts";
import type { ConnectionServer } from "../../platform/deno/mod.ts";
import { type ClientSocket, Relay } from "./relay.ts";

/**
 * Deno does not report when a small response has been sent, so its connection is exempt from eviction for
 * this long.
 */
const FLUSH_GRACE_MS = 1_000;
/**
 * Unauthenticated bytes read per event loop iteration, so that the server delivers a request before buffering
 * much.
 */
const SLICE_BYTES = 2 * 1024;
/** Bytes allowed before the first request. Exceeds Deno's maximum header size. */
const MAX_HEADER_BYTES = 80 * 1024;

export class HttpConnection extends TrackedConnection<Relay> {
  readonly backlog = new HttpBacklog();
  /** The backlog's current charge against the global budget. */
  chargedBytes = 0;
  server: ConnectionServer | undefined;
  /** Bytes that the client sent before authenticating. */
  sentBytes = 0;
  requestCount = 0;
  #isAuthenticated = false;
  #isShuttingDown = false;
  #pendingCount = 0;
  #lastResponseMs = -Infinity;
  /** Resumes the relay's reading. */
  #resume: (() => void) | undefined;
  readonly #closed = Promise.withResolvers<void>();
  readonly #onResponse = () => {
    this.#pendingCount--;
    this.recordWriteComplete();
    this.#lastResponseMs = this.lastContactMs;
  };
  /** Checked when the response is ready, since shutdown may have started after the request arrived. */
  readonly #finish = (response: Response) => this.#isShuttingDown ? withConnectionClose(response) : response;

  constructor(luid: string, socket: ClientSocket) {
    super(luid, new Relay(socket), () => performance.now());
  }

  /** Whether any request on this connection has authenticated. */
  get isAuthenticated(): boolean {
    return this.#isAuthenticated;
  }

  markAuthenticated(): void {
    this.#isAuthenticated = true;
  }

  onRequest(): void {
    const isFirst = !this.isEstablished;
    this.recordRead(true, 0);
    if (isFirst) this.#resume?.();
  }

  /**
   * How many bytes may be read next. If no request arrives, the connection table times the connection out.
   */
  readAllowance(): number | Promise<number> {
    if (this.isClosed) return Infinity;
    if (this.#isAuthenticated) return this.backlog.readAllowance();
    if (this.sentBytes === 0) return SLICE_BYTES;
    return new Promise((resolve) => {
      const timer = this.isEstablished || this.sentBytes < MAX_HEADER_BYTES
        ? setTimeout(() => this.#resume?.(), 0)
        : undefined;
      this.#resume = () => {
        this.#resume = undefined;
        clearTimeout(timer);
        resolve(SLICE_BYTES);
      };
    });
  }

  /** Prevents eviction until the response is sent, because clients resend a write whose response was lost. */
  trackResponse(response: Response): Response;
  trackResponse(response: Response | Promise<Response>): Response | Promise<Response>;
  trackResponse(response: Response | Promise<Response>): Response | Promise<Response> {
    if (!(response instanceof Promise)) return this.#finish(response);
    this.#pendingCount++;
    response.then(this.#onResponse, this.#onResponse);
    return response.then(this.#finish);
  }

  override hasPendingResponses(): boolean {
    return this.#isAuthenticated &&
      (this.#pendingCount > 0 || performance.now() < this.#lastResponseMs + FLUSH_GRACE_MS);
  }

  override isUnauthenticated(): boolean {
    return this.isEstablished && !this.#isAuthenticated;
  }

  /** Stops accepting requests. Resolves when the pending responses have been sent. */
  shutdown(): Promise<void> {
    this.#isShuttingDown = true;
    // Deno would wait indefinitely for a missing or incomplete first request.
    if (this.isEstablished) this.server?.shutdown();
    else this.close();
    return this.#closed.promise;
  }

  override close(): void {
    if (this.isClosed) return;
    super.close();
    this.server?.close();
    this.#resume?.();
    this.#closed.resolve();
  }
}

/**
 * Deno closes HTTP/1.1 connections without notice, which would lose the client's next request. With HTTP/2 it
 * strips this header and sends GOAWAY.
 */
function withConnectionClose(response: Response): Response {
  response.headers.set("connection", "close");
  return response;
}
