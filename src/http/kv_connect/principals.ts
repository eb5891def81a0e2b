/**
 * Who uses the databases, and through which store. Each token has a store of its own, which shows that token to the
 * cluster: so the nodes decide what it may do, here as at every other door.
 *
 * @module
 */
import { MAX_TOKEN_BYTES } from "../../../packraft/mod.ts";
import { bearerTokenIn, type Identity } from "../../auth/mod.ts";
import type { CallerRequest, Callers } from "../authenticator.ts";
import { Refusal } from "../http_error.ts";
import type { Clock } from "./clock.ts";
import type { ConnectStore } from "./store.ts";
import { Watches, type WatchLimits } from "./watches.ts";

export interface Visitor {
  readonly identity: Identity;
  readonly store: ConnectStore;
  readonly watches: Watches;
}

export interface VisitorsOptions {
  readonly callers: Callers;
  readonly clock: Clock;
  /** Makes the store for a token; undefined where the cluster has none. */
  readonly storeFor: (token: string | undefined) => ConnectStore;
}

export class Visitors {
  readonly #options: VisitorsOptions;
  readonly #watchLimits: WatchLimits;
  readonly #known = new Map<Identity, Visitor>();
  readonly #forget: () => void;

  constructor(options: VisitorsOptions, watchLimits: WatchLimits) {
    this.#options = options;
    this.#watchLimits = watchLimits;
    this.#forget = options.callers.access.onChange(() => this.#endUnknown());
  }

  /** @throws {Refusal} if the request may not be served */
  visitorOf(request: CallerRequest, peerHost: string): Visitor {
    const { callers } = this.#options;
    const identity = callers.identityOf(request, peerHost);
    // Also where any token will do: a web page cannot send this header to another origin without permission.
    const token = bearerTokenIn(request.headers.get("authorization"));
    if (identity !== undefined && token !== undefined) {
      return this.#known.get(identity) ?? this.#welcome(identity, token);
    }
    if (!callers.access.isOpen) {
      throw new Refusal(
        "unauthenticated",
        "the access token is not known here; set DENO_KV_ACCESS_TOKEN to one of this cluster",
      );
    }
    throw new Refusal(
      "unauthenticated",
      identity === undefined
        ? "this cluster has no tokens, and so the node serves its own machine only; give it some, and one to this client"
        : `missing or malformed access token; set DENO_KV_ACCESS_TOKEN to any 1 to ${MAX_TOKEN_BYTES} ASCII characters without spaces`,
    );
  }

  /** Ends all watches in the normal way, and accepts no more. */
  close(): void {
    this.#forget();
    for (const { watches } of this.#known.values()) watches.close();
  }

  /** Ends the requests that are still under way. */
  giveUp(): void {
    for (const { store } of this.#known.values()) store.close();
  }

  #welcome(identity: Identity, token: string): Visitor {
    const { callers, clock, storeFor } = this.#options;
    const store = storeFor(callers.access.isOpen ? undefined : token);
    const visitor = { identity, store, watches: new Watches(store, this.#watchLimits, clock) };
    this.#known.set(identity, visitor);
    return visitor;
  }

  /** Ends what was begun with tokens that were taken back or changed. */
  #endUnknown(): void {
    for (const [identity, { store, watches }] of this.#known) {
      if (this.#options.callers.access.isCurrent(identity)) continue;
      this.#known.delete(identity);
      watches.dismiss();
      store.close();
    }
  }
}
