/**
 * Dashboard routes call the node as an ordinary client with the user's token, so they need no authorization
 * logic of their own.
 *
 * @module
 */
import { type Identity, parseBearerToken } from "../../auth/mod.ts";
import { ClientError, type ClientPlatform, RpcClient, type ServerAddress } from "../../client/mod.ts";
import type { ResponseLimiter } from "../exchange.ts";
import { type RequestContext, type RequiredRole, type Route, textResponse } from "../route.ts";
import { HttpError } from "../http_error.ts";

const DASHBOARD_HEADER = "x-drafty-dashboard";
const JSON_HEADERS = { "content-type": "application/json", "cache-control": "no-store" };
/** Below the browser's 5 s timeout (`assets/api.js`). */
export const TIMEOUT_MS = 4_000;

/** Dependencies of the dashboard's API routes. */
export interface ApiOptions {
  /** The local node. */
  readonly self: ServerAddress;
  readonly platform: ClientPlatform;
  /**
   * Set only for store routes, where a page of keys can be 800 KB. It may rerun a handler, which is unsafe
   * for actions.
   */
  readonly limiter?: ResponseLimiter | undefined;
}

/** Creates a client for one request. */
export function createUserClient(
  { request }: RequestContext,
  { self, platform }: ApiOptions,
  server = self,
): RpcClient {
  const token = parseBearerToken(request.headers.get("authorization"));
  return new RpcClient({
    servers: [server],
    timeoutMs: TIMEOUT_MS,
    readFrom: "any",
    platform,
    insecure: true, // the node's configuration decides whether traffic between members uses TLS
    ...(token === undefined ? {} : { token }),
  });
}

/** Returns undefined for an unauthenticated request. */
export type Identify = (context: RequestContext) => Identity | undefined;

type Handler = (client: RpcClient, context: RequestContext) => Promise<unknown>;

/** Creates a route that calls the node on the user's behalf and responds with JSON. */
export function createApiRoute(
  options: ApiOptions,
  { path, method, role }: { path: string; method: Route["method"]; role: RequiredRole },
  handler: Handler,
): Route {
  return {
    path,
    method,
    role,
    async handle(context, exchange) {
      if (!needsPreflight(context.request)) {
        return textResponse(400, `the header ${DASHBOARD_HEADER} is missing`);
      }
      using client = createUserClient(context, options);
      const build = async () => new TextEncoder().encode(JSON.stringify(await handler(client, context)));
      try {
        return await options.limiter?.limitResponse(exchange, JSON_HEADERS, build) ??
          new Response(await build(), { headers: JSON_HEADERS });
      } catch (error) {
        if (error instanceof BadInputError) return textResponse(400, error.message);
        if (error instanceof HttpError) return textResponse(error.status, error.message);
        if (!(error instanceof ClientError)) throw error;
        return textResponse(error.mayHaveTakenEffect ? 504 : STATUSES[error.code] ?? 503, error.message);
      }
    },
  };
}

/**
 * Whether a browser would send this request across origins only after a CORS preflight, which nodes never approve. Reads
 * need the check too: a foreign page cannot see a response, but its timing reveals whether a key prefix exists.
 * `Sec-Fetch-Site` would not do, because browsers omit it on plain HTTP to hosts other than localhost.
 */
function needsPreflight({ headers }: Request): boolean {
  return headers.get(DASHBOARD_HEADER) === "yes" ||
    parseBearerToken(headers.get("authorization")) !== undefined;
}

const STATUSES: Readonly<Record<string, number>> = {
  quotaExceeded: 413,
  unauthenticated: 401,
  forbidden: 403,
  badRequest: 400,
  failedPrecondition: 409,
};

/** Invalid input from the dashboard, reported as 400. */
export class BadInputError extends Error {}
