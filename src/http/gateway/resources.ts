/**
 * What the gateways on the HTTP port share: the principals, and the memory pools.
 *
 * @module
 */
import type { Identity } from "../../auth/mod.ts";
import type { Limits } from "../../config/mod.ts";
import { type MemoryPools, Semaphore, TokenLimit } from "../../node/mod.ts";
import type { PoolReport } from "../../observability/metrics/mod.ts";
import type { HttpRequest } from "../message.ts";
import { HttpError } from "../http_error.ts";
import { BodyReader, REQUEST_BYTES } from "../limits/bodies.ts";
import { PendingResponse, PendingResponses, type Sized } from "../limits/pending_responses.ts";
import { Principals, type PrincipalsOptions } from "./principals.ts";
import { WATCH_BYTES } from "./watch_permits.ts";

/** Smaller responses never wait for memory. The listener's pool accounts for them. */
export const SMALL_RESPONSE_BYTES = 16 * 1024;
/** Size of the watch pool relative to the response pool. A factor of 1 would allow only 512 watches. */
const WATCH_POOL_FACTOR = 8;
/** Watches that each token may open even when the pool is full. */
const RESERVED_WATCHES_PER_TOKEN = 64;
/** The per-token limit assumes at least this pool size, so that its default allows 2,000 watches on a small host. */
const MIN_WATCHES_FOR_TOKEN_LIMIT = 2_667;
/**
 * Fraction of the request pool available to reads, plus one read per connection. Reads with large responses
 * can wait for seconds, so clients that never read could otherwise starve writes.
 */
const READ_POOL_FRACTION = 1 / 2;

export interface ResourceOptions extends PrincipalsOptions {
  readonly pools: Pick<MemoryPools, "httpRequestBytes" | "httpResponseBytes">;
  readonly limits: Pick<Limits, "frameTimeoutMs" | "idleTimeoutMs" | "tokenPercent">;
}

export class GatewayResources {
  readonly principals: Principals;
  readonly bodies: BodyReader;
  readonly responses: PendingResponses;
  readonly #reads: Semaphore;
  readonly #requestsPerToken: TokenLimit;
  readonly #watches: Semaphore;
  readonly #options: ResourceOptions;

  constructor(options: ResourceOptions) {
    const { clock, pools, limits } = options;
    this.#options = options;
    this.bodies = new BodyReader(clock, pools.httpRequestBytes);
    this.responses = new PendingResponses(clock, pools.httpResponseBytes, limits);
    this.#reads = new Semaphore(READ_POOL_FRACTION * pools.httpRequestBytes / REQUEST_BYTES, {
      reservePerHolder: 1,
    });
    this.#requestsPerToken = new TokenLimit(this.#reads.capacity, limits.tokenPercent);
    this.#watches = new Semaphore(WATCH_POOL_FACTOR * pools.httpResponseBytes / WATCH_BYTES, {
      reservePerHolder: RESERVED_WATCHES_PER_TOKEN,
    });
    this.principals = new Principals(options, {
      permits: this.#watches,
      permitsPerToken: new TokenLimit(
        Math.max(this.#watches.capacity, MIN_WATCHES_FOR_TOKEN_LIMIT),
        limits.tokenPercent,
      ),
      idleTimeoutMs: limits.idleTimeoutMs,
    });
  }

  /** Usage of the memory pools. */
  get memory(): readonly PoolReport[] {
    const { httpRequestBytes, httpResponseBytes } = this.#options.pools;
    return [
      { pool: "http_requests", bytes: this.bodies.bytes, limitBytes: httpRequestBytes },
      { pool: "http_responses", bytes: this.responses.bytes, limitBytes: httpResponseBytes },
      {
        pool: "http_watches",
        bytes: this.#watches.used * WATCH_BYTES,
        limitBytes: this.#watches.capacity * WATCH_BYTES,
      },
    ];
  }

  /** Returns a function that releases it. @throws {HttpError} if the token has too many pending requests */
  acquireRequestPermit({ name, role }: Identity): () => void {
    const release = this.#requestsPerToken.tryAcquire(1, { name, isAdmin: role === "admin" });
    if (release !== undefined) return release;
    throw new HttpError(
      "overloaded",
      `too many pending requests for token ${name} on this node (max ${this.#requestsPerToken.limit}); ` +
        "send fewer, or raise limits.token_percent or limits.memory_bytes",
    );
  }

  /**
   * Builds a read's response body and, if it is large, charges it to the `http_responses` pool until it is sent. If the
   * pool is full, waits for capacity and calls `build` again. Rejects with an `HttpError` if the node is overloaded.
   */
  async limitRead<Body extends Sized>(
    request: HttpRequest,
    build: (isRetry: boolean) => Promise<Body>,
  ): Promise<Body> {
    const releasePermit = this.#reads.tryAcquire(1, request.connection);
    if (releasePermit === undefined) {
      throw new HttpError(
        "overloaded",
        `too many pending reads on this node: the limit is ${this.#reads.capacity} (limits.memory_bytes)`,
      );
    }
    try {
      const response = await this.responses.build(request, SMALL_RESPONSE_BYTES, build);
      if (!(response instanceof PendingResponse)) return response;
      request.onClose(response.release);
      return response.bytes;
    } finally {
      releasePermit();
    }
  }

  /** Closes all watches gracefully and rejects new ones. */
  close(): void {
    this.principals.close();
    this.bodies.close();
    this.responses.close();
  }

  /** Aborts in-flight requests. */
  abort(): void {
    this.principals.abort();
  }
}
