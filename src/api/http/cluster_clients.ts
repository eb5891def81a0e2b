/**
 * Clients for the requests that are about the cluster instead of the store: membership, transfers and status.
 *
 * @module
 */
import type { Credentials } from "../../auth/mod.ts";
import { type ClientOptions, type ClientPlatform, RpcClient } from "../../client/mod.ts";
import type { HttpCaller } from "./gateway/callers.ts";

export class ClusterClients {
  readonly #clients = new WeakMap<HttpCaller, RpcClient>();

  /** @param getOptions returns options with exactly these credentials, and this node as the only server */
  constructor(
    readonly getOptions: (credentials: Credentials) => ClientOptions & { readonly platform: ClientPlatform },
  ) {}

  /** It is closed with the caller's store. */
  get(caller: HttpCaller): RpcClient {
    const { credentials, store: { closed } } = caller;
    closed.throwIfAborted();
    const known = this.#clients.get(caller);
    if (known !== undefined) return known;
    const client = new RpcClient(this.getOptions(credentials));
    this.#clients.set(caller, client);
    closed.addEventListener("abort", () => client.close());
    return client;
  }
}
