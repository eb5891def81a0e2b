/**
 * What the gateways on the HTTP port share: one client per principal, and the memory pools.
 *
 * @module
 */
import type { Limits } from "../../config/mod.ts";
import { type MemoryPools, Semaphore, TokenLimit } from "../../node/mod.ts";
import type { PoolReport } from "../../observability/metrics/mod.ts";
import type { Exchange } from "../exchange.ts";
import { HttpError } from "../http_error.ts";
import type { ConnectStore } from "../kv_connect/store.ts";
import { BodyReader, REQUEST_BYTES } from "../limits/bodies.ts";
import { FrameBudget } from "../limits/frame_budget.ts";
import { PendingResponse, PendingResponses } from "../limits/pending_responses.ts";
import { Writers } from "../limits/writers.ts";
import type { ClusterStore } from "./cluster_store.ts";
import { Principals, type PrincipalsOptions } from "./principals.ts";

/**
 * Larger read responses are streamed so that they can be accounted for until sent. Streaming adds 25% to the
 * cost of a small get, and Deno's own overhead per unread response is almost this size.
 */
export const SMALL_RESPONSE_BYTES = 16 * 1024;
/** Fixed memory cost of a watch, 75% of it in Deno's server (docs/internals/design/http.md). */
const WATCH_BYTES = 64 * 1024;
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

export interface ResourceOptions<Store> extends PrincipalsOptions<Store> {
  readonly pools: Pick<MemoryPools, "httpRequestBytes" | "httpResponseBytes">;
  readonly limits: Pick<Limits, "frameTimeoutMs" | "idleTimeoutMs" | "tokenPercent">;
}

export class GatewayResources<Store extends ConnectStore = ClusterStore> {
  readonly principals: Principals<Store>;
  readonly bodies: BodyReader;
  readonly writers: Writers;
  readonly responses: PendingResponses;
  readonly #reads: Semaphore;
  readonly #watches: Semaphore;
  readonly #frames: FrameBudget;
  readonly #options: ResourceOptions<Store>;

  constructor(options: ResourceOptions<Store>) {
    const { clock, pools, limits } = options;
    this.#options = options;
    this.bodies = new BodyReader(clock, pools.httpRequestBytes);
    this.writers = new Writers(clock, limits.idleTimeoutMs);
    this.responses = new PendingResponses(clock, pools.httpResponseBytes, limits, this.writers);
    this.#reads = new Semaphore(READ_POOL_FRACTION * pools.httpRequestBytes / REQUEST_BYTES, {
      reservePerHolder: 1,
    });
    this.#watches = new Semaphore(WATCH_POOL_FACTOR * pools.httpResponseBytes / WATCH_BYTES, {
      reservePerHolder: RESERVED_WATCHES_PER_TOKEN,
    });
    this.#frames = new FrameBudget({
      limitBytes: pools.httpResponseBytes,
      clock,
      frameTimeoutMs: limits.frameTimeoutMs,
      mayClose: (connection) => this.writers.mayClose(connection),
    });
    this.principals = new Principals(options, {
      responses: this.responses,
      frames: this.#frames,
      permits: this.#watches,
      permitsPerToken: new TokenLimit(
        Math.max(this.#watches.capacity, MIN_WATCHES_FOR_TOKEN_LIMIT),
        limits.tokenPercent,
      ),
      writers: this.writers,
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
      { pool: "http_frames", bytes: this.#frames.bytes, limitBytes: this.#frames.limitBytes },
    ];
  }

  get maxReads(): number {
    return this.#reads.capacity;
  }

  /**
   * Builds a read's response body and, if it is large, charges it to the `http_responses` pool until it is sent. If the
   * pool is full, waits for capacity and calls `build` again. Rejects with an `HttpError` if the node is overloaded.
   */
  async limitRead(
    { connection, whenSent }: Exchange,
    build: (isRetry: boolean) => Promise<Uint8Array<ArrayBuffer>>,
  ): Promise<BodyInit> {
    const releasePermit = this.#reads.tryAcquire(1, connection);
    if (releasePermit === undefined) {
      throw new HttpError(
        "overloaded",
        `too many pending reads on this node: the limit is ${this.maxReads} (limits.memory_bytes)`,
      );
    }
    try {
      const response = await this.responses.build(connection, SMALL_RESPONSE_BYTES, build);
      if (!(response instanceof PendingResponse)) return response;
      void whenSent().then(response.release);
      return response.stream();
    } finally {
      releasePermit();
    }
  }

  /** Closes all watches gracefully and rejects new ones. */
  close(): void {
    this.principals.close();
    this.bodies.close();
    this.responses.close();
    this.#frames.close();
  }

  /** Aborts in-flight requests. */
  abort(): void {
    this.principals.abort();
  }
}
