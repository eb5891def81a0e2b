/**
 * Per-identity state of the gateways. Each identity has its own store client, which uses its credentials,
 * so nodes apply the same authorization as on the client port.
 *
 * @module
 */
import type { Credentials, Identity } from "../../auth/mod.ts";
import { type AuthRequest, getCredentials, type HttpAuthenticator } from "../authenticator.ts";
import { HttpError } from "../http_error.ts";
import type { Clock } from "../kv_connect/clock.ts";
import type { ConnectStore } from "../kv_connect/store.ts";
import { Watches, type WatchLimits } from "../kv_connect/watches.ts";
import type { ClusterStore } from "./cluster_store.ts";

export interface Principal<Store = ClusterStore> {
  readonly identity: Identity;
  readonly store: Store;
  readonly watches: Watches;
}

export interface PrincipalsOptions<Store> {
  readonly authenticator: HttpAuthenticator;
  readonly clock: Clock;
  /** The credentials are empty if authentication is off. */
  readonly createStore: (credentials: Credentials) => Store;
}

export class Principals<Store extends ConnectStore> {
  readonly #options: PrincipalsOptions<Store>;
  readonly #watchLimits: WatchLimits;
  readonly #byIdentity = new Map<Identity, Principal<Store>>();
  readonly #unsubscribe: () => void;

  constructor(options: PrincipalsOptions<Store>, watchLimits: WatchLimits) {
    this.#options = options;
    this.#watchLimits = watchLimits;
    this.#unsubscribe = options.authenticator.access.onChange(() => this.#closeRevoked());
  }

  /** Returns undefined if authentication fails. */
  find(request: AuthRequest): Principal<Store> | undefined {
    const identity = this.#options.authenticator.authenticate(request);
    if (identity === undefined) return undefined;
    return this.#byIdentity.get(identity) ??
      this.#register(identity, getCredentials(request));
  }

  /** @throws {HttpError} if authentication fails */
  authenticate(request: AuthRequest): Principal<Store> {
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

  #register(identity: Identity, credentials: Credentials): Principal<Store> {
    const { authenticator, clock, createStore } = this.#options;
    const store = createStore(authenticator.access.isOpen ? {} : credentials);
    const principal = { identity, store, watches: new Watches(identity, store, this.#watchLimits, clock) };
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
