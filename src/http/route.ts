/**
 * Route definitions and helpers for their handlers.
 *
 * @module
 */
import type { Exchange } from "./exchange.ts";

export interface RequestContext {
  readonly request: Request;
  /** The URL path, not percent-decoded. */
  readonly path: string;
  /** The IP address of the client. */
  readonly peerHost: string;
}

/** The minimum role for a route. "none" allows unauthenticated access. */
export type RequiredRole = "none" | "read" | "write" | "admin";

export interface Route {
  /** An exact path, or a prefix followed by `/*`. */
  readonly path: string;
  /** GET routes also handle HEAD. */
  readonly method: "GET" | "POST";
  /** Matches only requests whose Accept header names this media type explicitly. */
  readonly accepts?: string;
  readonly role: RequiredRole;
  handle(context: RequestContext, exchange: Exchange): Response | Promise<Response>;
}

/** A one-line plain text response. */
export function textResponse(status: number, text: string, headers: Readonly<Record<string, string>> = {}) {
  return new Response(`${text}\n`, {
    status,
    headers: { "content-type": "text/plain; charset=utf-8", "cache-control": "no-store", ...headers },
  });
}
