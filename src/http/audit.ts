/**
 * Audits the HTTP port. The client port also audits the requests that are passed on to it, but only this side knows
 * the caller's address.
 *
 * @module
 */
import { parseBearerToken } from "../auth/mod.ts";
import type { AuditLog } from "../node/mod.ts";
import type { AuthRequest, HttpAuthenticator } from "./authenticator.ts";

/** An `action` must not be taken from the URL, which may contain a key or a misplaced token. */
export class HttpAudit {
  readonly #log: AuditLog;
  readonly #authenticator: HttpAuthenticator;

  constructor(log: AuditLog, authenticator: HttpAuthenticator) {
    this.#log = log;
    this.#authenticator = authenticator;
  }

  onAdminAction(request: AuthRequest, address: string, action: string): void {
    const identity = this.#authenticator.authenticate(request, address)?.name;
    this.#log.write({ event: "admin_action", port: "http", address, identity, action });
  }

  onResponse(request: AuthRequest, address: string, action: string, status: number): void {
    if (status !== 401 && status !== 403) return;
    const identity = this.#authenticator.authenticate(request, address)?.name;
    const token = parseBearerToken(request.headers.get("authorization"));
    this.#log.writeThrottled({
      event: status === 403 && identity !== undefined ? "authorization_failed" : "authentication_failed",
      port: "http",
      address,
      action,
      ...identity === undefined ? this.#authenticator.access.explainFailure({ token }) : { identity },
    });
  }
}
