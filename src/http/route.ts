/**
 * The entries of the table of routes: what is at a path, and who may see it.
 *
 * @module
 */
import type { Exchange } from "./exchange.ts";
import { Semaphore } from "../node/mod.ts";

/** A request, and what the port knows of it already. */
export interface Visit {
  readonly request: Request;
  /** The path of its URL, as it was sent. */
  readonly path: string;
  /** The IP address of the client. */
  readonly peerHost: string;
}

/** Who may use a route: anybody, or whoever has at least this role. */
export type Audience = "anybody" | "read" | "write" | "admin";

export interface Route {
  /** The whole path; with `/*` at its end all paths below it too. */
  readonly path: string;
  /** A route for GET answers HEAD too. */
  readonly method: "GET" | "POST";
  /** Only for requests that ask for this type of content by name, as browsers ask for `text/html`. */
  readonly accepts?: string;
  readonly audience: Audience;
  answer(visit: Visit, exchange: Exchange): Response | Promise<Response>;
}

/** An answer of one line for people: most often it says what is wrong. */
export function sentence(status: number, text: string, headers: Readonly<Record<string, string>> = {}) {
  return new Response(`${text}\n`, {
    status,
    headers: { "content-type": "text/plain; charset=utf-8", "cache-control": "no-store", ...headers },
  });
}

/**
 * Limits the concurrent requests across `routes` and responds with 503 beyond that. Meant for routes that open a client
 * per request: one HTTP/2 connection could otherwise exhaust the node's memory and client connections.
 */
export function limitConcurrency(maxRequests: number, routes: readonly Route[]): readonly Route[] {
  const semaphore = new Semaphore(maxRequests);
  return routes.map((route) => ({
    ...route,
    answer: (visit, exchange) =>
      semaphore.hasCapacity
        ? semaphore.run(1, async () => await route.answer(visit, exchange))
        : sentence(503, `this node is busy with ${maxRequests} such requests, which is its limit; try again`),
  }));
}
