/**
 * Decides who may use a route: whoever has a token with the role for it. If the cluster has no tokens, people on this
 * machine may.
 *
 * @module
 */
import { forbidden, hasRole } from "../auth/mod.ts";
import type { Callers } from "./authenticator.ts";
import { type Audience, sentence, type Visit } from "./route.ts";

export interface Guard {
  /** The answer to a visitor who may not use a route; undefined if the visitor may. */
  refuse(visit: Visit, audience: Audience): Response | undefined;
}

export class AccessGuard implements Guard {
  readonly #callers: Callers;

  constructor(callers: Callers) {
    this.#callers = callers;
  }

  refuse({ request, peerHost }: Visit, audience: Audience): Response | undefined {
    if (audience === "anybody") return undefined;
    const identity = this.#callers.identityOf(request, peerHost);
    if (this.#callers.access.isOpen) {
      if (identity !== undefined) return undefined;
      return sentence(403, "this cluster has no tokens, and so the node shows this to its own machine only");
    }
    if (identity === undefined) {
      return sentence(401, "this needs a token of the cluster, as a bearer token", {
        "www-authenticate": "Bearer",
      });
    }
    if (hasRole(identity, audience)) return undefined;
    return sentence(403, forbidden(identity, { lacks: "role", needed: audience }).message);
  }
}
