/**
 * Dispatches requests to the KV Connect gateway, the JSON API or the route table.
 *
 * @module
 */
import type { HttpAudit } from "./audit.ts";
import type { Exchange } from "./exchange.ts";
import type { Guard } from "./guard.ts";
import type { HttpService } from "./listener.ts";
import { type RequestContext, type Route, textResponse } from "./route.ts";

/** A gateway, which does its own routing. */
export interface Gateway extends HttpService {
  hasPath(path: string): boolean;
}

export interface HttpRouterOptions {
  /** Undefined on a node whose state machine has no databases. */
  readonly databases: Gateway | undefined;
  readonly api?: Gateway;
  readonly routes: readonly Route[];
  readonly guard: Guard;
  readonly audit?: HttpAudit;
}

export class HttpRouter implements HttpService {
  readonly #databases: Gateway | undefined;
  readonly #api: Gateway | undefined;
  readonly #routes: readonly Route[];
  readonly #guard: Guard;
  readonly #audit: HttpAudit | undefined;

  constructor({ databases, api, routes, guard, audit }: HttpRouterOptions) {
    this.#databases = databases;
    this.#api = api;
    this.#routes = routes;
    this.#guard = guard;
    this.#audit = audit;
  }

  handle(request: Request, exchange: Exchange): Response | Promise<Response> {
    const path = parsePath(request.url);
    const databases = this.#databases;
    // Fast path: KV Connect gets thousands of requests per second, and all other requests are rare.
    if (databases !== undefined && request.method === "POST" && databases.hasPath(path)) {
      return databases.handle(request, exchange);
    }
    return this.#dispatch({ request, path, peerHost: exchange.peerHost }, exchange);
  }

  close(): void {
    this.#databases?.close();
  }

  #dispatch(context: RequestContext, exchange: Exchange): Response | Promise<Response> {
    const { request, path } = context;
    const candidates = this.#routes.filter((route) => matchesPath(route.path, path));
    const method = request.method === "HEAD" ? "GET" : request.method;
    const accepted = request.headers.get("accept") ?? "";
    const route = candidates.find((route) => {
      return route.method === method && (route.accepts === undefined || accepted.includes(route.accepts));
    });
    if (route !== undefined) return this.#handleRoute(route, context, exchange);
    if ((path !== "/" || method === "GET") && this.#api?.hasPath(path)) {
      return this.#api.handle(request, exchange);
    }
    if (this.#databases?.hasPath(path)) return this.#databases.handle(request, exchange);
    if (this.#databases === undefined && (path === "/" || path.startsWith("/db/"))) {
      return textResponse(
        404,
        "KV Connect is unavailable because this node runs a custom state machine; the dashboard is at /",
      );
    }
    if (candidates.length === 0) {
      return textResponse(404, `not found; available paths: ${this.#paths().join(", ")}`);
    }
    const allow = [...new Set(candidates.map((route) => route.method))].join(", ");
    return textResponse(405, `method not allowed; ${path} accepts ${allow}`, { allow });
  }

  async #handleRoute(route: Route, context: RequestContext, exchange: Exchange): Promise<Response> {
    const { request: { headers, url }, peerHost } = context;
    const action = `${route.method} ${route.path}`;
    const rejection = this.#guard.check(context, route.role);
    const response = rejection ?? await route.handle(context, exchange);
    this.#audit?.onResponse({ headers, url }, peerHost, action, response.status);
    return response;
  }

  #paths(): string[] {
    return [...new Set(this.#routes.map(({ path }) => path)), ...this.#api ? ["/v1/*"] : []];
  }
}

function matchesPath(pattern: string, path: string): boolean {
  return pattern.endsWith("/*") ? path.startsWith(pattern.slice(0, -1)) : path === pattern;
}

/** Avoids `new URL()`, which is too slow for the hot path. */
export function parsePath(url: string): string {
  const start = url.indexOf("/", url.indexOf("://") + 3);
  const end = url.indexOf("?", start);
  return end < 0 ? url.slice(start) : url.slice(start, end);
}
