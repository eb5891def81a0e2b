/**
 * Dispatches requests to the KV Connect or etcd gateway, the JSON API or the route table.
 *
 * @module
 */
import type { HttpAudit } from "./audit.ts";
import type { Guard } from "./guard.ts";
import {
  type HttpError,
  type HttpRequest,
  type HttpResponse,
  type HttpService,
  textResponse,
} from "../../net/http/mod.ts";
import type { Route } from "./route.ts";

/** A gateway, which does its own routing. */
export interface Gateway extends HttpService {
  hasPath(path: string): boolean;
}

export interface HttpRouterOptions {
  /** Undefined on a node whose state machine has no databases. */
  readonly databases: Gateway | undefined;
  readonly api?: Gateway;
  readonly etcd?: Pick<Gateway, "hasPath" | "handle" | "reject"> | undefined;
  readonly routes: readonly Route[];
  readonly guard: Guard;
  readonly audit?: HttpAudit;
}

export class HttpRouter implements HttpService {
  readonly #databases: Gateway | undefined;
  readonly #api: Gateway | undefined;
  readonly #etcd: HttpRouterOptions["etcd"];
  readonly #routes: readonly Route[];
  readonly #guard: Guard;
  readonly #audit: HttpAudit | undefined;

  constructor({ databases, api, etcd, routes, guard, audit }: HttpRouterOptions) {
    this.#databases = databases;
    this.#api = api;
    this.#etcd = etcd;
    this.#routes = routes;
    this.#guard = guard;
    this.#audit = audit;
  }

  handle(request: HttpRequest): HttpResponse | Promise<HttpResponse> {
    const { path } = request;
    const databases = this.#databases;
    // Fast path: the gateways get thousands of requests per second, and all other requests are rare.
    if (databases !== undefined && request.method === "POST" && databases.hasPath(path)) {
      return databases.handle(request);
    }
    return this.#etcd?.hasPath(path) ? this.#etcd.handle(request) : this.#dispatch(request);
  }

  reject(request: HttpRequest, error: HttpError): HttpResponse | undefined {
    return [this.#databases, this.#etcd, this.#api].find((gateway) => gateway?.hasPath(request.path))
      ?.reject?.(request, error);
  }

  close(): void {
    this.#databases?.close();
  }

  #dispatch(request: HttpRequest): HttpResponse | Promise<HttpResponse> {
    const { path } = request;
    const candidates = this.#routes.filter((route) => matchesPath(route.path, path));
    const method = request.method === "HEAD" ? "GET" : request.method;
    const accepted = request.headers.get("accept") ?? "";
    const route = candidates.find((route) => {
      return route.method === method && (route.accepts === undefined || accepted.includes(route.accepts));
    });
    if (route !== undefined) return this.#handleRoute(route, request);
    if ((path !== "/" || method === "GET") && this.#api?.hasPath(path)) return this.#api.handle(request);
    if (this.#databases?.hasPath(path)) return this.#databases.handle(request);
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

  /**
   * Checks the caller's role, runs the route's handler and audits denied access. It returns synchronously if
   * the handler does, so that the response's memory is charged before the next request starts.
   */
  #handleRoute(route: Route, request: HttpRequest): HttpResponse | Promise<HttpResponse> {
    const action = `${route.method} ${route.path}`;
    const rejection = this.#guard.check(request, route.role);
    const audit = (response: HttpResponse) => {
      this.#audit?.onResponse(request, action, response.status);
      return response;
    };
    const response = rejection ?? route.handle(request);
    return response instanceof Promise ? response.then(audit) : audit(response);
  }

  #paths(): string[] {
    const paths = [...new Set(this.#routes.map(({ path }) => path))];
    if (this.#api !== undefined) paths.push("/v1/*");
    if (this.#etcd !== undefined) paths.push("/v3/* (etcd)");
    if (this.#databases !== undefined) paths.push("/db/NAME (Deno KV)");
    return paths;
  }
}

function matchesPath(pattern: string, path: string): boolean {
  return pattern.endsWith("/*") ? path.startsWith(pattern.slice(0, -1)) : path === pattern;
}
