/**
 * Clients for the requests that are about the cluster instead of the store: membership, transfers and status.
 *
 * @module
 */
import type { Credentials } from "../../auth/mod.ts";
import { type ClientOptions, type ClientPlatform, RpcClient } from "../../client/mod.ts";
import type { Principal } from "./gateway/principals.ts";

export class ClusterClients {
  readonly #clients = new WeakMap<Principal, RpcClient>();

  /** @param getOptions returns options with exactly these credentials, and this node as the only server */
  constructor(
    readonly getOptions: (credentials: Credentials) => ClientOptions & { readonly platform: ClientPlatform },
  ) {}

  /** It is closed with the principal's store. */
  get(principal: Principal): RpcClient {
    const { credentials, store: { closed } } = principal;
    closed.throwIfAborted();
    const known = this.#clients.get(principal);
    if (known !== undefined) return known;
    const client = new RpcClient(this.getOptions(credentials));
    this.#clients.set(principal, client);
    closed.addEventListener("abort", () => client.close());
    return client;
  }
}
