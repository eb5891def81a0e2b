/**
 * Request handler for KV Connect, the protocol of `Deno.openKv("http://…")` and npm's `@deno/kv`.
 *
 * Clients retry 5xx responses indefinitely, and the protocol has no idempotency key. The gateway therefore
 * finds the leader itself, and returns 5xx only if the request was not applied and never will be.
 *
 * @module
 */
import { DEFAULT_DATABASE, MAX_TOKEN_BYTES } from "../../../packraft/mod.ts";
import { parseBearerToken } from "../../auth/mod.ts";
import type { HttpAudit } from "../http/audit.ts";
import { type HttpCaller, type HttpCallersOptions, requireRole } from "../http/gateway/callers.ts";
import { GatewayResources } from "../http/gateway/resources.ts";
import type { ChargeBytes } from "../http/limits/body_reader.ts";
import {
  badRequest,
  HttpError,
  type HttpRequest,
  type HttpResponse,
  jsonResponse,
  textResponse,
  toHttpError,
} from "../../net/http/mod.ts";
import type { DatabaseMetrics } from "../http/admin/metrics.ts";
import type { Gateway } from "../http/router.ts";
import type { Failover } from "./failover.ts";
import { createMetadata } from "./metadata.ts";
import { handleRead } from "./reads.ts";
import { Watches } from "./watches.ts";
import { handleWrite } from "./writes.ts";

const NAME = "[A-Za-z0-9._-]{1,64}";
const ROUTE = new RegExp(`^(?:/|/db/(${NAME}))$`);
/** The calls of the data path, at `kv/CALL` under a database's URL. */
export const DATA_CALLS = ["snapshot_read", "atomic_write", "watch"] as const;
const DATA_ROUTE = new RegExp(`^(?:/db/(${NAME}))?/kv/(${DATA_CALLS.join("|")})$`);

const DATA_VERSIONS = ["2", "3"];
const MESSAGE_HEADERS = Object.freeze({ "content-type": "application/x-protobuf" });
const WATCH_HEADERS = { "content-type": "application/octet-stream" };

export interface KvConnectOptions extends HttpCallersOptions {
  /** A UUID that is the same on every node and never changes. */
  readonly databaseId: string;
  readonly failover?: Failover;
  readonly metrics?: DatabaseMetrics;
  readonly audit?: HttpAudit;
  /**
   * Called for each request rejected as overloaded. Deno's client retries silently, so users see no error.
   */
  readonly onOverload?: (reason: string) => void;
}

export class KvConnectGateway implements Gateway {
  readonly #options: KvConnectOptions;
  readonly #resources: GatewayResources;
  readonly #watches = new Watches(() => this.#options.clock.now());
  /**
   * The path that was parsed last, whose route is cached in `#lastRoute`. Consecutive requests usually have
   * the same path, and parsing each makes a get take 2 % more CPU time.
   */
  #lastPath = "";
  #lastRoute: Route | undefined;

  constructor(
    options: KvConnectOptions,
    resources: GatewayResources = new GatewayResources(options),
  ) {
    this.#options = options;
    this.#resources = resources;
  }

  hasPath(path: string): boolean {
    return this.#findRoute(path) !== undefined;
  }

  async handle(request: HttpRequest): Promise<HttpResponse> {
    const startMs = this.#options.clock.now();
    let response: HttpResponse;
    let thrown: unknown;
    try {
      response = await this.#handle(request);
    } catch (error) {
      const { code, status, message, headers } = toHttpError(error);
      if (code === "overloaded") this.#options.onOverload?.(message);
      this.#options.audit?.onResponse(request, "KV Connect", status);
      response = { ...textResponse(status, message, headers), body: message };
      thrown = error;
    }
    this.#options.metrics?.record(this.#options.clock.now() - startMs, response.status, thrown);
    return response;
  }

  close(): void {
    this.#resources.close();
  }

  /** @throws {HttpError} if authentication fails */
  #authenticate(request: HttpRequest): HttpCaller {
    const { authenticator } = this.#options;
    const caller = this.#resources.callers.find(request);
    // A bearer token is required even with authentication off, as CSRF protection: the Authorization header
    // forces a CORS preflight.
    const token = parseBearerToken(request.headers.get("authorization"));
    if (caller !== undefined && token !== undefined) return caller;
    if (!authenticator.access.isOpen) {
      throw new HttpError(
        "unauthenticated",
        "authentication failed: missing or invalid access token; set DENO_KV_ACCESS_TOKEN to a valid one",
      );
    }
    throw new HttpError(
      "unauthenticated",
      caller === undefined
        ? "remote access is disabled because this cluster has no tokens; create one and set DENO_KV_ACCESS_TOKEN"
        : `missing or malformed access token; set DENO_KV_ACCESS_TOKEN to any 1 to ${MAX_TOKEN_BYTES} ASCII characters without spaces`,
    );
  }

  #handle(request: HttpRequest): Promise<HttpResponse> {
    const { path } = request;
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
    const caller = this.#authenticate(request);
    requireRole(caller, "read");
    if (route.call !== "metadata") this.#checkDatabase(request.headers);
    return this.#resources.bodies.withBody(
      request,
      (body, chargeBytes) => this.#dispatch(route, caller, request, body, chargeBytes),
      { readOnly: route.call !== "atomic_write" },
    );
  }

  async #dispatch(
    { call, database }: Route,
    caller: HttpCaller,
    request: HttpRequest,
    body: Uint8Array,
    chargeBytes: ChargeBytes,
  ): Promise<HttpResponse> {
    const { identity, store } = caller;
    const output = this.#resources.outputs.open(request);
    switch (call) {
      case "metadata": {
        const { databaseId, clock, failover } = this.#options;
        const { path } = request;
        const assignment = await failover?.assign(request, request.connection);
        return jsonResponse(
          createMetadata(body, { databaseId, path, assignment, token: requestToken(request), clock }),
        );
      }
      case "snapshot_read": {
        const read = () => handleRead(store, identity, database, body, output);
        return {
          status: 200,
          headers: MESSAGE_HEADERS,
          body: await output.build(read, ({ length }) => length),
          isFinite: true,
        };
      }
      case "atomic_write":
        return {
          status: 200,
          headers: MESSAGE_HEADERS,
          body: await handleWrite(store.onBehalfOf(request), database, body, chargeBytes),
        };
      case "watch":
        return {
          status: 200,
          headers: WATCH_HEADERS,
          body: await this.#watches.open(caller, database, body, request, output),
        };
    }
  }

  #findRoute(path: string): Route | undefined {
    if (path !== this.#lastPath) {
      this.#lastPath = path;
      this.#lastRoute = parseRoute(path);
    }
    return this.#lastRoute;
  }

  #checkDatabase(headers: HttpRequest["headers"]): void {
    const version = headers.get("x-denokv-version") ?? "";
    if (!DATA_VERSIONS.includes(version)) {
      throw badRequest(`x-denokv-version must be 2 or 3, got ${JSON.stringify(version.slice(0, 20))}`);
    }
    // Report a wrong database id as 401, which makes Deno refetch the metadata and retry once.
    if (headers.get("x-denokv-database-id") !== this.#options.databaseId) {
      throw new HttpError(
        "unauthenticated",
        "x-denokv-database-id does not match this cluster; reopen the database",
      );
    }
  }
}

/**
 * Returns the request's own bearer token, for the metadata response to echo. Never give a client another
 * client's token: with authentication off, a token may be a secret for another cluster.
 */
function requestToken({ headers }: HttpRequest): string {
  return parseBearerToken(headers.get("authorization")) ?? "";
}

interface Route {
  readonly database: string;
  readonly call: "metadata" | typeof DATA_CALLS[number];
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
