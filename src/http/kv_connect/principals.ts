/**
 * Per-token state of the gateway. Each token has its own store client, which authenticates with that token,
 * so nodes apply the same authorization as on the client port.
 *
 * @module
 */
import { MAX_TOKEN_BYTES } from "../../../packraft/mod.ts";
import { type Identity, parseBearerToken } from "../../auth/mod.ts";
import type { AuthRequest, HttpAuthenticator } from "../authenticator.ts";
import { HttpError } from "../http_error.ts";
import type { Clock } from "./clock.ts";
import type { ConnectStore } from "./store.ts";
import { Watches, type WatchLimits } from "./watches.ts";

export interface Principal {
  readonly identity: Identity;
  readonly store: ConnectStore;
  readonly watches: Watches;
}

export interface PrincipalsOptions {
  readonly authenticator: HttpAuthenticator;
  readonly clock: Clock;
  /** `token` is undefined if authentication is off. */
  readonly createStore: (token: string | undefined) => ConnectStore;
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

  /** @throws {HttpError} if authentication fails */
  authenticate(request: AuthRequest, peerHost: string): Principal {
    const { authenticator } = this.#options;
    const identity = authenticator.authenticate(request, peerHost);
    // Required even with authentication off, as CSRF protection: the header forces a CORS preflight.
    const token = parseBearerToken(request.headers.get("authorization"));
    if (identity !== undefined && token !== undefined) {
      return this.#byIdentity.get(identity) ?? this.#register(identity, token);
    }
    if (!authenticator.access.isOpen) {
      throw new HttpError(
        "unauthenticated",
        "authentication failed: missing or invalid access token; set DENO_KV_ACCESS_TOKEN to a valid one",
      );
    }
    throw new HttpError(
      "unauthenticated",
      identity === undefined
        ? "remote access is disabled because this cluster has no tokens; create one and set DENO_KV_ACCESS_TOKEN"
        : `missing or malformed access token; set DENO_KV_ACCESS_TOKEN to any 1 to ${MAX_TOKEN_BYTES} ASCII characters without spaces`,
    );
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

  #register(identity: Identity, token: string): Principal {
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
