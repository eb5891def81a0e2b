/**
 * Clients for the requests that are about the cluster instead of the store: membership, transfers and status.
 *
 * @module
 */
import type { Credentials } from "../../auth/mod.ts";
import { type ClientOptions, type ClientPlatform, OutcomeUnknownError, RpcClient } from "../../client/mod.ts";
import type { HttpCaller } from "./gateway/callers.ts";
import type { HttpPresence } from "../../net/http/mod.ts";

export class ClusterClients {
  readonly #clients = new WeakMap<HttpCaller, RpcClient>();

  /** @param getOptions returns options with exactly these credentials, and this node as the only server */
  constructor(
    readonly getOptions: (credentials: Credentials) => ClientOptions & { readonly platform: ClientPlatform },
  ) {}

  /**
   * Returns the caller's shared client, for requests that only read. The client is closed when the caller's
   * store is.
   */
  get(caller: HttpCaller): RpcClient {
    const { credentials, store: { closed } } = caller;
    closed.throwIfAborted();
    return this.#clients.getOrInsertComputed(caller, () => {
      const client = new RpcClient(this.getOptions(credentials));
      closed.addEventListener("abort", () => client.close());
      return client;
    });
  }

  /**
   * Calls `send` with a dedicated client to change the cluster, for example its membership. Like a write, the
   * change is not retried once the HTTP caller has disconnected (see `Presence`).
   */
  async change<Result>(
    { credentials, store }: HttpCaller,
    presence: HttpPresence,
    send: (client: RpcClient, signal: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    store.closed.throwIfAborted();
    const abandoned = new AbortController();
    let isRetrying = false;
    const stopIfGone = () => {
      if (!presence.isClosed && !(presence.hasHungUp && isRetrying)) return;
      abandoned.abort(new OutcomeUnknownError("the change was not retried, because its client hung up"));
    };
    presence.onHangUp(stopIfGone);
    // Use a dedicated client, so that `onRetry` fires only for the retries of this change.
    using client = new RpcClient(this.getOptions(credentials), {
      onRetry: (isRedirect) => {
        isRetrying ||= !isRedirect;
        stopIfGone();
      },
    });
    const close = () => client.close();
    store.closed.addEventListener("abort", close);
    return await send(client, abandoned.signal).finally(() =>
      store.closed.removeEventListener("abort", close)
    );
  }
}
