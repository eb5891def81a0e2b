/**
 * Audit logging for the HTTP port. Requests that are passed on to the client port are audited there too, but
 * only the HTTP port knows the caller's address.
 *
 * @module
 */
import type { AuditLog } from "../../net/mod.ts";
import { type AuthRequest, getCredentials, type HttpAuthenticator } from "./authenticator.ts";

/**
 * Writes the HTTP port's admin actions and its authentication and authorization failures to the audit log. An
 * `action` argument must not be taken from the URL, which may contain a key or a misplaced token.
 */
export class HttpAudit {
  readonly #log: AuditLog;
  readonly #authenticator: HttpAuthenticator;

  constructor(log: AuditLog, authenticator: HttpAuthenticator) {
    this.#log = log;
    this.#authenticator = authenticator;
  }

  onAdminAction(request: AuthRequest, action: string): void {
    const identity = this.#authenticator.authenticate(request)?.name;
    const address = request.connection.peerHost;
    this.#log.write({ event: "admin_action", port: "http", address, identity, action });
  }

  onResponse(request: AuthRequest, action: string, status: number): void {
    if (status !== 401 && status !== 403) return;
    const identity = this.#authenticator.authenticate(request)?.name;
    const address = request.connection.peerHost;
    this.#log.writeThrottled({
      event: status === 403 && identity !== undefined ? "authorization_failed" : "authentication_failed",
      port: "http",
      address,
      action,
      ...identity === undefined ? this.#explainFailure(request) : { identity },
    });
  }

  #explainFailure(request: AuthRequest) {
    const credentials = getCredentials(request);
    const problem = request.connection.certificate?.problem;
    return problem && !credentials.token
      ? { reason: problem }
      : this.#authenticator.access.explainFailure(credentials);
  }
}
