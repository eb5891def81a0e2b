/**
 * What stands behind the HTTP port: the databases of Deno KV, and a table of routes for all else.
 *
 * @module
 */
import type { Exchange } from "./exchange.ts";
import type { Guard } from "./guard.ts";
import type { HttpService } from "./listener.ts";
import { type Route, sentence, type Visit } from "./route.ts";

/** The databases for clients of Deno KV. They know their own paths. */
export interface Databases extends HttpService {
  hasPath(path: string): boolean;
}

export interface FrontDoorOptions {
  /** Undefined on a node whose state machine has no databases. */
  readonly databases: Databases | undefined;
  readonly routes: readonly Route[];
  readonly guard: Guard;
}

export class FrontDoor implements HttpService {
  readonly #databases: Databases | undefined;
  readonly #routes: readonly Route[];
  readonly #guard: Guard;

  constructor({ databases, routes, guard }: FrontDoorOptions) {
    this.#databases = databases;
    this.#routes = routes;
    this.#guard = guard;
  }

  answer(request: Request, exchange: Exchange): Response | Promise<Response> {
    const path = pathOf(request.url);
    const databases = this.#databases;
    // The databases come first, because they get thousands of requests a second, and all other requests are rare.
    if (databases !== undefined && request.method === "POST" && databases.hasPath(path)) {
      return databases.answer(request, exchange);
    }
    return this.#answerByTable({ request, path, peerHost: exchange.peerHost }, exchange);
  }

  close(): void {
    this.#databases?.close();
  }

  #answerByTable(visit: Visit, exchange: Exchange): Response | Promise<Response> {
    const { request, path } = visit;
    const here = this.#routes.filter((route) => isAt(route.path, path));
    const method = request.method === "HEAD" ? "GET" : request.method;
    const accepted = request.headers.get("accept") ?? "";
    const route = here.find((route) => {
      return route.method === method && (route.accepts === undefined || accepted.includes(route.accepts));
    });
    if (route !== undefined) {
      return this.#guard.refuse(visit, route.audience) ?? route.answer(visit, exchange);
    }
    if (this.#databases?.hasPath(path)) return this.#databases.answer(request, exchange);
    if (this.#databases === undefined && (path === "/" || path.startsWith("/db/"))) {
      return sentence(
        404,
        "this node runs another state machine, and is no database of Deno KV; / is a page for browsers",
      );
    }
    if (here.length === 0) {
      return sentence(404, `there is nothing here; there is something at ${this.#paths().join(", ")}`);
    }
    const allow = [...new Set(here.map((route) => route.method))].join(", ");
    return sentence(405, `${path} takes ${allow}`, { allow });
  }

  #paths(): string[] {
    return [...new Set(this.#routes.map(({ path }) => path))];
  }
}

function isAt(pattern: string, path: string): boolean {
  return pattern.endsWith("/*") ? path.startsWith(pattern.slice(0, -1)) : path === pattern;
}

/** The path alone: parsing the whole URL would cost more than a get may. */
export function pathOf(url: string): string {
  const start = url.indexOf("/", url.indexOf("://") + 3);
  const end = url.indexOf("?", start);
  return end < 0 ? url.slice(start) : url.slice(start, end);
}
