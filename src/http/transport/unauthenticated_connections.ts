/**
 * Decides what becomes of connections that have shown no token: they are served, sent away, or closed.
 *
 * @module
 */
import type { HttpConnection } from "./connection.ts";
import { StrangerBudget } from "./unauthenticated_budget.ts";
import { StrangerBytes, weightOf } from "./unauthenticated_bytes.ts";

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
