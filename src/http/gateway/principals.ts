/**
 * Per-token state of the gateways. Each token has its own store client, which authenticates with that token,
 * so nodes apply the same authorization as on the client port.
 *
 * @module
 */
import { type Identity, parseBearerToken } from "../../auth/mod.ts";
import type { AuthRequest, HttpAuthenticator } from "../authenticator.ts";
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
  /** `token` is undefined if authentication is off. */
  readonly createStore: (token: string | undefined) => Store;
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
  find(request: AuthRequest, peerHost: string): Principal<Store> | undefined {
    const identity = this.#options.authenticator.authenticate(request, peerHost);
    if (identity === undefined) return undefined;
    return this.#byIdentity.get(identity) ??
      this.#register(identity, parseBearerToken(request.headers.get("authorization")));
  }

  /** @throws {HttpError} if authentication fails */
  authenticate(request: AuthRequest, peerHost: string): Principal<Store> {
    const principal = this.find(request, peerHost);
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

  #register(identity: Identity, token: string | undefined): Principal<Store> {
    const { authenticator, clock, createStore } = this.#options;
    const store = createStore(authenticator.access.isOpen ? undefined : token);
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
