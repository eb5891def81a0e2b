/**
 * Route definitions.
 *
 * @module
 */
import type { Role } from "../../auth/mod.ts";
import type { HttpHandler } from "../../net/http/mod.ts";

/** The minimum role for a route. "none" allows unauthenticated access. */
export type RequiredRole = "none" | Role;

export interface Route {
  /** An exact path, or a prefix followed by `/*`. */
  readonly path: string;
  /** GET routes also handle HEAD. */
  readonly method: "GET" | "POST";
  /** Matches only requests whose Accept header names this media type explicitly. */
  readonly accepts?: string;
  readonly role: RequiredRole;
  readonly handle: HttpHandler;
}
