/**
 * Per-identity state of the gateways.
 *
 * @module
 */
import { ClientClosedError } from "../../../calls/mod.ts";
import { type Credentials, forbidden, hasRole, type Identity, type Role } from "../../../auth/mod.ts";
import type { Capacity, Clock } from "../../../runtime/mod.ts";
import type { StoreService } from "../../../service/mod.ts";
import { type AuthRequest, getCredentials, type HttpAuthenticator } from "../authenticator.ts";
import { HttpError } from "../../../net/http/mod.ts";
import { Streams } from "./streams.ts";

export interface HttpCaller {
  readonly identity: Identity;
  /** Empty if authentication is off. */
  readonly credentials: Credentials;
  readonly store: StoreService;
  readonly streams: Streams;
}

/**
 * Checks that the caller has at least the `needed` role. Key scopes are checked later, by the store service.
 *
 * @throws {HttpError} if the caller's role is too low
 */
export function requireRole({ identity }: HttpCaller, needed: Role): void {
  if (hasRole(identity, needed)) return;
  throw new HttpError("forbidden", forbidden(identity, { kind: "role", needed }).message);
}

export interface HttpCallersOptions {
  readonly authenticator: HttpAuthenticator;
  readonly capacity: Capacity;
  readonly clock: Clock;
  readonly createStore: (identity: Identity) => StoreService;
}

export class HttpCallers {
  readonly #options: HttpCallersOptions;
  readonly #byIdentity = new Map<Identity, HttpCaller>();
  readonly #unsubscribe: () => void;

  constructor(options: HttpCallersOptions) {
    this.#options = options;
    this.#unsubscribe = options.authenticator.access.onChange(() => this.#closeRevoked());
  }

  /** Returns undefined if authentication fails. */
  find(request: AuthRequest): HttpCaller | undefined {
    const identity = this.#options.authenticator.authenticate(request);
    if (identity === undefined) return undefined;
    return this.#byIdentity.get(identity) ??
      this.#register(identity, getCredentials(request));
  }

  /** @throws {HttpError} if authentication fails */
  authenticate(request: AuthRequest): HttpCaller {
    const caller = this.find(request);
    if (caller !== undefined) return caller;
    throw this.#options.authenticator.access.isOpen
      ? new HttpError(
        "forbidden",
        "remote access is disabled because this cluster has no tokens; use localhost",
      )
      : new HttpError("unauthenticated", 'missing or invalid token; send "Authorization: Bearer TOKEN"');
  }

  /** Closes all watches gracefully and rejects new ones. */
  close(): void {
    this.#unsubscribe();
    for (const { streams } of this.#byIdentity.values()) streams.close();
  }

  /** Aborts in-flight requests. */
  abort(): void {
    for (const { store } of this.#byIdentity.values()) store.close();
  }

  #register(identity: Identity, credentials: Credentials): HttpCaller {
    const { authenticator, capacity, createStore } = this.#options;
    const caller = {
      identity,
      credentials: authenticator.access.isOpen ? {} : credentials,
      store: createStore(identity),
      streams: new Streams(identity, capacity),
    };
    this.#byIdentity.set(identity, caller);
    return caller;
  }

  /** Closes the watches and stores of tokens that were revoked or changed. */
  #closeRevoked(): void {
    for (const [identity, { store, streams }] of this.#byIdentity) {
      if (this.#options.authenticator.access.isCurrent(identity)) continue;
      this.#byIdentity.delete(identity);
      // Use a retryable error rather than an authentication error: if only the token's role changed, a retry
      // may succeed.
      const reason = new ClientClosedError("the token expired, or was revoked or changed", "tokenChanged");
      streams.revoke(reason);
      store.close(reason);
    }
  }
}
