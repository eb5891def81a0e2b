/**
 * Decides what becomes of connections that have shown no token: they are served, sent away, or closed.
 *
 * @module
 */
import type { HttpConnection } from "./connection.ts";
import { StrangerBytes, weightOf } from "./unauthenticated_bytes.ts";

/** How many requests all strangers together may send in a second. */
const ALL_PER_SECOND = 1_000;
/** How many each connection may send beyond that, so that probes of health get through a flood. */
const EACH_PER_SECOND = 4;

/** A stranger keeps its connection until it has sent so much. */
const KEPT_BYTES = 16 * 1024;

export class Strangers {
  readonly #close: (connection: HttpConnection, why: string) => void;
  readonly #requests = new StrangerBudget<HttpConnection>(() => performance.now());
  readonly #bytes = new StrangerBytes<HttpConnection>((connection) =>
    this.#close(connection, "those without a token have sent too much, and this one most")
  );

  constructor(close: (connection: HttpConnection, why: string) => void) {
    this.#close = close;
  }

  /** Counts bytes that a connection has sent, unless it is known. */
  noteBytes(connection: HttpConnection, byteCount: number): void {
    if (connection.isKnown) return;
    connection.sentBytes += byteCount;
    this.#weigh(connection);
  }

  /** Counts a request without a token. Returns false if the connection was closed for it. */
  admit(connection: HttpConnection, request: Request): boolean {
    connection.requestCount++;
    this.#weigh(connection);
    if (!this.#requests.allows(connection)) this.#close(connection, "too many requests without a token");
    // Who keeps its connection is sent away in the normal way, long before anybody has to be closed.
    const bytes = weightOf(connection.sentBytes, connection.requestCount) + announcedBytes(request);
    if (bytes > KEPT_BYTES || this.#bytes.isHalfFull) void connection.shutdown();
    return !connection.isClosed;
  }

  /** The connection has shown a token, or has ended. */
  forget(connection: HttpConnection): void {
    this.#bytes.forget(connection);
  }

  #weigh(connection: HttpConnection): void {
    if (connection.isClosed || !connection.isStranger()) return;
    this.#bytes.note(connection, connection.sentBytes, connection.requestCount);
  }
}

/** How long the body of a request may be, by what its head says. */
function announcedBytes({ method, headers }: Request): number {
  return Number(headers.get("content-length") ?? (method === "GET" || method === "HEAD" ? 0 : Infinity));
}

/**
 * Limits the requests of those without a token. Each is cheap, but a connection of HTTP/2 brings two hundred at once,
 * and Deno serves all that have come before it looks at a timer. A leader would send no heartbeats meanwhile.
 */
export class StrangerBudget<Connection extends object> {
  readonly #now: () => number;
  #endsMs = -Infinity;
  #allCount = 0;
  #counts = new WeakMap<Connection, number>();

  constructor(now: () => number) {
    this.#now = now;
  }

  /** Counts a request. Returns whether it may be served. */
  allows(connection: Connection): boolean {
    if (this.#now() >= this.#endsMs) {
      this.#endsMs = this.#now() + 1_000;
      this.#allCount = 0;
      this.#counts = new WeakMap();
    }
    const count = (this.#counts.get(connection) ?? 0) + 1;
    this.#counts.set(connection, count);
    return ++this.#allCount <= ALL_PER_SECOND || count <= EACH_PER_SECOND;
  }
}
