/**
 * Per-identity state of the gateways.
 *
 * @module
 */
import type { Credentials, Identity } from "../../auth/mod.ts";
import type { StoreService } from "../../service/mod.ts";
import { type AuthRequest, getCredentials, type HttpAuthenticator } from "../authenticator.ts";
import { HttpError } from "../http_error.ts";
import type { Clock } from "./clock.ts";
import { type WatchLimits, WatchPermits } from "./watch_permits.ts";

export interface Principal {
  readonly identity: Identity;
  readonly store: StoreService;
  readonly watches: WatchPermits;
}

export interface PrincipalsOptions {
  readonly authenticator: HttpAuthenticator;
  readonly clock: Clock;
  /** The credentials are empty if authentication is off. */
  readonly createStore: (identity: Identity, credentials: Credentials) => StoreService;
}

export class Principals {
  readonly #options: PrincipalsOptions;
  readonly #watchLimits: WatchLimits;
  readonly #byIdentity = new Map<Identity, Principal>();
  readonly #unsubscribe: () => void;

  constructor(options: PrincipalsOptions, watchLimits: WatchLimits) {
    this.#options = options;
    this.#watchLimits = watchLimits;
    this.#unsubscribe = options.authenticator.access.onChange(() => this.#closeRevoked());
  }

  /** Returns undefined if authentication fails. */
  find(request: AuthRequest): Principal | undefined {
    const identity = this.#options.authenticator.authenticate(request);
    if (identity === undefined) return undefined;
    return this.#byIdentity.get(identity) ??
      this.#register(identity, getCredentials(request));
  }

  /** @throws {HttpError} if authentication fails */
  authenticate(request: AuthRequest): Principal {
    const principal = this.find(request);
    if (principal !== undefined) return principal;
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
    for (const { watches } of this.#byIdentity.values()) watches.close();
  }

  /** Aborts in-flight requests. */
  abort(): void {
    for (const { store } of this.#byIdentity.values()) store.close();
  }

  #register(identity: Identity, credentials: Credentials): Principal {
    const { authenticator, clock, createStore } = this.#options;
    const store = createStore(identity, authenticator.access.isOpen ? {} : credentials);
    const principal = { identity, store, watches: new WatchPermits(identity, this.#watchLimits, clock) };
    this.#byIdentity.set(identity, principal);
    return principal;
  }

  /** Closes the watches and stores of tokens that were revoked or changed. */
  #closeRevoked(): void {
    for (const [identity, { store, watches }] of this.#byIdentity) {
      if (this.#options.authenticator.access.isCurrent(identity)) continue;
      this.#byIdentity.delete(identity);
      watches.revoke();
      store.close();
    }
  }
}
