/**
 * Request handler for KV Connect, the protocol of `Deno.openKv("http://…")` and npm's `@deno/kv`.
 *
 * Clients retry 5xx responses indefinitely, and the protocol has no idempotency key. The gateway therefore
 * finds the leader itself, and returns 5xx only if the request was not applied and never will be.
 *
 * @module
 */
import { DEFAULT_DATABASE } from "../../../packraft/mod.ts";
import { parseBearerToken } from "../../auth/mod.ts";
import type { Limits } from "../../config/mod.ts";
import { type MemoryPools, Semaphore, TokenLimit } from "../../node/mod.ts";
import type { PoolReport } from "../../observability/metrics/mod.ts";
import type { HttpAudit } from "../audit.ts";
import { isFromProxy } from "../authenticator.ts";
import { BodyReader, type ChargeBytes, REQUEST_BYTES } from "../limits/bodies.ts";
import { FrameBudget } from "../limits/frame_budget.ts";
import { PendingResponse, PendingResponses } from "../limits/pending_responses.ts";
import { Writers } from "../limits/writers.ts";
import type { Exchange, ResponseLimiter } from "../exchange.ts";
import type { DatabaseMetrics } from "../admin/metrics.ts";
import { type Databases, parsePath } from "../router.ts";
import { HttpError } from "../http_error.ts";
import type { Failover } from "./failover.ts";
import { createMetadata } from "./metadata.ts";
import { type Principal, Principals, type PrincipalsOptions } from "./principals.ts";
import { handleRead } from "./reads.ts";
import { badRequest, toHttpError } from "./rejections.ts";
import { handleWrite } from "./writes.ts";

const NAME = "[A-Za-z0-9._-]{1,64}";
const ROUTE = new RegExp(`^(?:/|/db/(${NAME}))$`);
const DATA_ROUTE = new RegExp(`^(?:/db/(${NAME}))?/kv/(snapshot_read|atomic_write|watch)$`);

const DATA_VERSIONS = ["2", "3"];
/**
 * Larger read responses are streamed so that they can be accounted for until sent. Streaming adds 25% to the
 * cost of a small get, and Deno's own overhead per unread response is almost this size.
 */
const SMALL_RESPONSE_BYTES = 16 * 1024;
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
const MESSAGE_HEADERS = { "content-type": "application/x-protobuf" };
const WATCH_HEADERS = { "content-type": "application/octet-stream" };

export interface KvConnectOptions extends PrincipalsOptions {
  /** A UUID that is the same on every node and never changes. */
  readonly databaseId: string;
  readonly pools: Pick<MemoryPools, "httpRequestBytes" | "httpResponseBytes">;
  readonly limits: Pick<Limits, "frameTimeoutMs" | "idleTimeoutMs" | "tokenPercent">;
  readonly failover?: Failover;
  readonly metrics?: DatabaseMetrics;
  readonly audit?: HttpAudit;
  /**
   * Called for each request rejected as overloaded. Deno's client retries silently, so users see no error.
   */
  readonly onOverload?: (reason: string) => void;
}

export class KvConnectGateway implements Databases, ResponseLimiter {
  readonly #options: KvConnectOptions;
  readonly #principals: Principals;
  readonly #bodies: BodyReader;
  readonly #writers: Writers;
  readonly #responses: PendingResponses;
  readonly #reads: Semaphore;
  readonly #watches: Semaphore;
  readonly #frames: FrameBudget;
  /** One-entry cache: consecutive requests usually have the same path. */
  #lastPath = "";
  #lastRoute: Route | undefined;

  constructor(options: KvConnectOptions) {
    const { clock, pools, limits } = options;
    this.#options = options;
    this.#bodies = new BodyReader(clock, pools.httpRequestBytes);
    this.#writers = new Writers(clock, limits.idleTimeoutMs);
    this.#responses = new PendingResponses(clock, pools.httpResponseBytes, limits, this.#writers);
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
      mayClose: (connection) => this.#writers.mayClose(connection),
    });
    this.#principals = new Principals(options, {
      responses: this.#responses,
      frames: this.#frames,
      permits: this.#watches,
      permitsPerToken: new TokenLimit(
        Math.max(this.#watches.capacity, MIN_WATCHES_FOR_TOKEN_LIMIT),
        limits.tokenPercent,
      ),
      writers: this.#writers,
    });
  }

  /** Usage of the gateway's memory pools. */
  get memory(): readonly PoolReport[] {
    const { httpRequestBytes, httpResponseBytes } = this.#options.pools;
    return [
      { pool: "http_requests", bytes: this.#bodies.bytes, limitBytes: httpRequestBytes },
      { pool: "http_responses", bytes: this.#responses.bytes, limitBytes: httpResponseBytes },
      {
        pool: "http_watches",
        bytes: this.#watches.used * WATCH_BYTES,
        limitBytes: this.#watches.capacity * WATCH_BYTES,
      },
      { pool: "http_frames", bytes: this.#frames.bytes, limitBytes: this.#frames.limitBytes },
    ];
  }

  hasPath(path: string): boolean {
    return this.#findRoute(path) !== undefined;
  }

  async handle(request: Request, exchange: Exchange): Promise<Response> {
    const startMs = performance.now();
    let response: Response;
    try {
      response = await this.#handle(request, exchange);
    } catch (error) {
      const { code, status, message, headers } = toHttpError(error);
      if (code === "overloaded") this.#options.onOverload?.(message);
      this.#options.audit?.onResponse(request, exchange.peerHost, "KV Connect", status);
      response = new Response(message, { status, headers });
    }
    this.#options.metrics?.record(performance.now() - startMs, response.status);
    return response;
  }

  async limitResponse(
    { connection, whenSent }: Exchange,
    headers: HeadersInit,
    build: (isRetry: boolean) => Promise<Uint8Array<ArrayBuffer>>,
  ): Promise<Response> {
    const response = await this.#responses.build(connection, SMALL_RESPONSE_BYTES, build);
    if (!(response instanceof PendingResponse)) return new Response(response, { headers });
    void whenSent().then(response.release);
    return new Response(response.stream(), { headers });
  }

  /** Closes all watches gracefully and rejects new ones. */
  close(): void {
    this.#principals.close();
    this.#bodies.close();
    this.#responses.close();
    this.#frames.close();
  }

  /** Aborts in-flight requests. */
  abort(): void {
    this.#principals.abort();
  }

  #handle(request: Request, exchange: Exchange): Promise<Response> {
    const path = parsePath(request.url);
    const route = this.#findRoute(path);
    if (route === undefined) {
      throw new HttpError("noSuchPath", 'not found; databases are served at "/" and "/db/NAME"');
    }
    if (request.method !== "POST") {
      throw new HttpError(
        "badMethod",
        "this is a drafty KV Connect endpoint; pass its URL to Deno.openKv()",
        {
          allow: "POST",
        },
      );
    }
    const principal = this.#principals.authenticate(request, exchange.peerHost);
    if (route.call !== "metadata") this.#checkDatabase(request.headers);
    return this.#bodies.withBody(
      request,
      (body, chargeBytes) => this.#dispatch(route, principal, request, body, chargeBytes, exchange),
    );
  }

  async #dispatch(
    { call, database }: Route,
    { identity, store, watches }: Principal,
    request: Request,
    body: Uint8Array,
    chargeBytes: ChargeBytes,
    exchange: Exchange,
  ): Promise<Response> {
    const { connection } = exchange;
    exchange.onBodyRead?.();
    switch (call) {
      case "metadata": {
        const { databaseId, clock, failover } = this.#options;
        const path = parsePath(request.url);
        const assignment = await failover?.assign(request, connection);
        return Response.json(
          createMetadata(body, { databaseId, path, assignment, token: requestToken(request), clock }),
        );
      }
      case "snapshot_read":
        return await this.#handleRead(
          exchange,
          (isRetry) => handleRead(store, identity, database, body, isRetry),
        );
      case "atomic_write": {
        const response = await this.#writers.whileWriting(
          connection,
          () => handleWrite(store, database, body, chargeBytes),
        );
        return new Response(response, { headers: MESSAGE_HEADERS });
      }
      case "watch": {
        const stream = await watches.open(database, body, exchange, isFromProxy(request.headers));
        return new Response(stream, { headers: WATCH_HEADERS });
      }
    }
  }

  #handleRead(
    exchange: Exchange,
    build: (isRetry: boolean) => Promise<Uint8Array<ArrayBuffer>>,
  ): Promise<Response> {
    const releasePermit = this.#reads.tryAcquire(1, exchange.connection);
    if (releasePermit === undefined) {
      throw new HttpError(
        "overloaded",
        `too many pending reads on this node: the limit is ${this.#reads.capacity} (limits.memory_bytes)`,
      );
    }
    const response = this.limitResponse(exchange, MESSAGE_HEADERS, build);
    response.then(releasePermit, releasePermit);
    return response;
  }

  #findRoute(path: string): Route | undefined {
    if (path !== this.#lastPath) {
      this.#lastPath = path;
      this.#lastRoute = parseRoute(path);
    }
    return this.#lastRoute;
  }

  #checkDatabase(headers: Headers): void {
    const version = headers.get("x-denokv-version") ?? "";
    if (!DATA_VERSIONS.includes(version)) {
      throw badRequest(`x-denokv-version must be 2 or 3, got ${JSON.stringify(version.slice(0, 20))}`);
    }
    // A 401 makes Deno refetch the metadata and retry once.
    if (headers.get("x-denokv-database-id") !== this.#options.databaseId) {
      throw new HttpError(
        "unauthenticated",
        "x-denokv-database-id does not match this cluster; reopen the database",
      );
    }
  }
}

/**
 * Never share tokens between clients: with authentication off, a token may be a secret for another cluster.
 */
function requestToken({ headers }: Request): string {
  return parseBearerToken(headers.get("authorization")) ?? "";
}

interface Route {
  readonly database: string;
  readonly call: "metadata" | "snapshot_read" | "atomic_write" | "watch";
}

/**
 * `/` is the default database and `/db/NAME` a named one. Data path requests go to `kv/…` under those URLs.
 */
function parseRoute(path: string): Route | undefined {
  const data = DATA_ROUTE.exec(path);
  if (data !== null) return { database: data[1] ?? DEFAULT_DATABASE, call: data[2] as Route["call"] };
  const database = ROUTE.exec(path);
  return database === null ? undefined : { database: database[1] ?? DEFAULT_DATABASE, call: "metadata" };
}
