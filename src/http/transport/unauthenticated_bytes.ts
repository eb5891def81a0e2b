/**
 * Limits the bytes that unauthenticated clients may send to Deno's server.
 *
 * The server's buffering is not observable and can amplify input: an empty 9-byte frame takes over 150 bytes.
 * So everything a connection has sent counts until it authenticates or closes.
 *
 * @module
 */

/** Combined limit for all unauthenticated connections. */
const MAX_TOTAL_BYTES = 1024 * 1024;
/** Surcharge per request. A request can be three bytes long, and its response may never be read. */
const REQUEST_BYTES = 128;

/** A connection's charge against the combined limit. */
export function connectionWeight(sentBytes: number, requestCount: number): number {
  return sentBytes + requestCount * REQUEST_BYTES;
}

export class UnauthenticatedBytes<Connection extends object> {
  /** Only connections that have sent a request. The server does not amplify input before that. */
  readonly #counts = new Map<Connection, number>();
  readonly #close: (connection: Connection) => void;
  readonly #maxBytes: number;
  #totalBytes = 0;

  /** @param close evicts a connection */
  constructor(close: (connection: Connection) => void, maxBytes = MAX_TOTAL_BYTES) {
    this.#maxBytes = maxBytes;
    this.#close = close;
  }

  get isHalfFull(): boolean {
    return this.#totalBytes > this.#maxBytes / 2;
  }

  /** Records a connection's totals, then evicts the heaviest senders until usage is within the limit. */
  record(connection: Connection, sentBytes: number, requestCount: number): void {
    this.remove(connection);
    const bytes = connectionWeight(sentBytes, requestCount);
    this.#counts.set(connection, bytes);
    this.#totalBytes += bytes;
    while (this.#totalBytes > this.#maxBytes) {
      const [heaviest] = [...this.#counts].reduce((a, b) => b[1] > a[1] ? b : a);
      this.remove(heaviest);
      this.#close(heaviest);
    }
  }

  /** Call when the connection authenticates or closes. */
  remove(connection: Connection): void {
    this.#totalBytes -= this.#counts.get(connection) ?? 0;
    this.#counts.delete(connection);
  }
}
