/**
 * Route authorization. A request needs a token with the route's role or, if the cluster has no tokens, must
 * be local.
 *
 * @module
 */
import { forbidden, hasRole } from "../../auth/mod.ts";
import type { HttpAuthenticator } from "./authenticator.ts";
import { type HttpRequest, type HttpResponse, textResponse } from "../../net/http/mod.ts";
import type { RequiredRole } from "./route.ts";

export interface Guard {
  /** Returns an error response if access is denied, otherwise undefined. */
  check(request: HttpRequest, role: RequiredRole): HttpResponse | undefined;
}

export class AccessGuard implements Guard {
  readonly #authenticator: HttpAuthenticator;

  constructor(authenticator: HttpAuthenticator) {
    this.#authenticator = authenticator;
  }

  check(request: HttpRequest, role: RequiredRole): HttpResponse | undefined {
    if (role === "none") return undefined;
    const identity = this.#authenticator.authenticate(request);
    if (this.#authenticator.access.isOpen) {
      if (identity !== undefined) return undefined;
      return textResponse(403, "remote access is disabled because this cluster has no tokens configured");
    }
    if (identity === undefined) {
      return textResponse(401, "authentication failed: missing or invalid bearer token", {
        "www-authenticate": "Bearer",
      });
    }
    if (hasRole(identity, role)) return undefined;
    return textResponse(403, forbidden(identity, { kind: "role", needed: role }).message);
  }
}
