/**
 * Limits the bytes that those without a token may send to Deno's server.
 *
 * Nobody can tell how much of them that server still holds, or in what form: an empty frame of 9 bytes takes over 150.
 * So all that a connection has ever sent counts, until it shows a token or ends.
 *
 * @module
 */

/** What those who have asked without a token may have sent together. */
const ALL_BYTES = 1024 * 1024;
/** A request counts as so many bytes more. It may be three bytes long, and its answer may never be taken. */
const REQUEST_BYTES = 128;

/** What a connection counts for in the limit for all. */
export function weightOf(sentBytes: number, requestCount: number): number {
  return sentBytes + requestCount * REQUEST_BYTES;
}

export class StrangerBytes<Connection extends object> {
  /** Only those that have asked. The server makes nothing bigger of the bytes before the first request. */
  readonly #counts = new Map<Connection, number>();
  readonly #close: (connection: Connection) => void;
  readonly #maxBytes: number;
  #allBytes = 0;

  /** @param close closes a connection to make room */
  constructor(close: (connection: Connection) => void, maxBytes = ALL_BYTES) {
    this.#maxBytes = maxBytes;
    this.#close = close;
  }

  get isHalfFull(): boolean {
    return this.#allBytes > this.#maxBytes / 2;
  }

  /** Notes what a stranger has sent so far. If that is too much in all, those go who have sent most. */
  note(connection: Connection, sentBytes: number, requestCount: number): void {
    this.forget(connection);
    const bytes = weightOf(sentBytes, requestCount);
    this.#counts.set(connection, bytes);
    this.#allBytes += bytes;
    while (this.#allBytes > this.#maxBytes) {
      const [most] = [...this.#counts].reduce((a, b) => b[1] > a[1] ? b : a);
      this.forget(most);
      this.#close(most);
    }
  }

  /** The connection has shown a token, or has ended. */
  forget(connection: Connection): void {
    this.#allBytes -= this.#counts.get(connection) ?? 0;
    this.#counts.delete(connection);
  }
}
