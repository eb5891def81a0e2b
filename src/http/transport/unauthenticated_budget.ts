/**
 * Limits the requests of those without a token. Each is cheap, but a connection of HTTP/2 brings two hundred at once,
 * and Deno serves all that have come before it looks at a timer. A leader would send no heartbeats meanwhile.
 *
 * @module
 */

/** How many requests all strangers together may send in a second. */
const ALL_PER_SECOND = 1_000;
/** How many each connection may send beyond that, so that probes of health get through a flood. */
const EACH_PER_SECOND = 4;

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
