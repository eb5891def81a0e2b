/**
 * Admission control for unauthenticated connections: serve them, shut them down gracefully, or drop them.
 *
 * @module
 */
import type { HttpConnection } from "./connection.ts";
import { connectionWeight, UnauthenticatedBytes } from "./unauthenticated_bytes.ts";

/** Combined request rate limit for all unauthenticated connections. */
const MAX_TOTAL_PER_SECOND = 1_000;
/** Rate that each connection is always allowed, so that health probes get through a flood. */
const RESERVED_PER_SECOND = 4;

/** An unauthenticated connection is kept alive until it has sent this much. */
const KEEP_ALIVE_BYTES = 16 * 1024;

export class UnauthenticatedConnections {
  readonly #close: (connection: HttpConnection, reason: string) => void;
  readonly #requests = new UnauthenticatedRateLimiter<HttpConnection>(() => performance.now());
  readonly #bytes = new UnauthenticatedBytes<HttpConnection>((connection) =>
    this.#close(connection, "too much unauthenticated traffic; this connection sent the most")
  );

  constructor(close: (connection: HttpConnection, reason: string) => void) {
    this.#close = close;
  }

  recordBytes(connection: HttpConnection, byteCount: number): void {
    if (connection.isAuthenticated) return;
    connection.sentBytes += byteCount;
    this.#updateWeight(connection);
  }

  /** Counts an unauthenticated request. Returns false if that caused the connection to be closed. */
  admit(connection: HttpConnection, request: Request): boolean {
    connection.requestCount++;
    this.#updateWeight(connection);
    if (!this.#requests.allows(connection)) this.#close(connection, "too many unauthenticated requests");
    // Shut down keep-alive connections gracefully, well before evictions become necessary.
    const bytes = connectionWeight(connection.sentBytes, connection.requestCount) + announcedBytes(request);
    if (bytes > KEEP_ALIVE_BYTES || this.#bytes.isHalfFull) void connection.shutdown();
    return !connection.isClosed;
  }

  /** Call when the connection authenticates or closes. */
  remove(connection: HttpConnection): void {
    this.#bytes.remove(connection);
  }

  #updateWeight(connection: HttpConnection): void {
    if (connection.isClosed || !connection.isUnauthenticated()) return;
    this.#bytes.record(connection, connection.sentBytes, connection.requestCount);
  }
}

/** Upper bound on the body size according to the headers. */
function announcedBytes({ method, headers }: Request): number {
  return Number(headers.get("content-length") ?? (method === "GET" || method === "HEAD" ? 0 : Infinity));
}

/**
 * Rate-limits unauthenticated requests. Each is cheap, but an HTTP/2 connection can deliver 200 at a time,
 * and Deno serves all pending requests before running timers. That would delay a leader's heartbeats.
 */
export class UnauthenticatedRateLimiter<Connection extends object> {
  readonly #now: () => number;
  #windowEndMs = -Infinity;
  #totalCount = 0;
  #counts = new WeakMap<Connection, number>();

  constructor(now: () => number) {
    this.#now = now;
  }

  /** Counts a request. Returns whether it may be served. */
  allows(connection: Connection): boolean {
    if (this.#now() >= this.#windowEndMs) {
      this.#windowEndMs = this.#now() + 1_000;
      this.#totalCount = 0;
      this.#counts = new WeakMap();
    }
    const count = (this.#counts.get(connection) ?? 0) + 1;
    this.#counts.set(connection, count);
    return ++this.#totalCount <= MAX_TOTAL_PER_SECOND || count <= RESERVED_PER_SECOND;
  }
}
