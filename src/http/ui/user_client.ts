/**
 * The page asks the node with the visitor's own token, as any other client does. So it shows and does only what that
 * token allows, and needs no rules of its own.
 *
 * @module
 */
import { bearerTokenIn, type Identity } from "../../auth/mod.ts";
import { ClientError, type ClientPlatform, RpcClient, type ServerAddress } from "../../client/mod.ts";
import type { AnswerCounter } from "../exchange.ts";
import { type Audience, type Route, sentence, type Visit } from "../route.ts";
import { Refusal } from "../http_error.ts";

const DASHBOARD_HEADER = "x-drafty-page";
const JSON_HEADERS = { "content-type": "application/json", "cache-control": "no-store" };
/** The page gives up after five seconds. */
export const TIMEOUT_MS = 4_000;

/** How to reach nodes from this one, and how to answer. */
export interface Way {
  /** The node that has the page. */
  readonly self: ServerAddress;
  readonly platform: ClientPlatform;
  /** Only for the store: a page of keys can have 800 KB. The answer to an action is short, and must not be made twice. */
  readonly counter?: AnswerCounter | undefined;
}

/** A client for one visit. */
export function clientFor({ request }: Visit, { self, platform }: Way, server = self): RpcClient {
  const token = bearerTokenIn(request.headers.get("authorization"));
  return new RpcClient({
    servers: [server],
    timeoutMs: TIMEOUT_MS,
    readFrom: "any",
    platform,
    insecure: true, // the node's configuration decides whether traffic between members uses TLS
    ...(token === undefined ? {} : { token }),
  });
}

/** Who a visitor is; undefined if nobody knows. */
export type Identify = (visit: Visit) => Identity | undefined;

type Answer = (client: RpcClient, visit: Visit) => Promise<unknown>;

/** A route that asks the node for a visitor, and answers with JSON. */
export function routeFor(
  way: Way,
  { path, method, audience }: { path: string; method: Route["method"]; audience: Audience },
  answer: Answer,
): Route {
  return {
    path,
    method,
    audience,
    async answer(visit, exchange) {
      if (!needsPreflight(visit.request)) return sentence(400, `the header ${DASHBOARD_HEADER} is missing`);
      using client = clientFor(visit, way);
      const make = async () => new TextEncoder().encode(JSON.stringify(await answer(client, visit)));
      try {
        return await way.counter?.countedAnswer(exchange, JSON_HEADERS, make) ??
          new Response(await make(), { headers: JSON_HEADERS });
      } catch (error) {
        if (error instanceof BadQuestion) return sentence(400, error.message);
        if (error instanceof Refusal) return sentence(error.status, error.message);
        if (!(error instanceof ClientError)) throw error;
        return sentence(error.mayHaveTakenEffect ? 504 : STATUSES[error.code] ?? 503, error.message);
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
  return headers.get(DASHBOARD_HEADER) === "yes" || bearerTokenIn(headers.get("authorization")) !== undefined;
}

const STATUSES: Readonly<Record<string, number>> = {
  unauthenticated: 401,
  forbidden: 403,
  badRequest: 400,
  failedPrecondition: 409,
};

/** The page asked for something impossible. */
export class BadQuestion extends Error {}
