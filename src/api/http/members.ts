/**
 * The advertised HTTP URLs of the cluster's members.
 *
 * @module
 */
import type { Member } from "../../../packraft/mod.ts";
import { type ClientOptions, type ClientPlatform, formatServerAddress, RpcClient } from "../../client/mod.ts";
import type { ClusterConfig } from "../../config/mod.ts";
import type { Credentials } from "../../auth/mod.ts";
import type { Principal } from "./gateway/principals.ts";

export interface HttpMember extends Member {
  /** Such as `https://db1:9101`, without a trailing slash. Undefined if the member has no known HTTP port. */
  readonly httpUrl: string | undefined;
}

export function getHttpScheme({ tls }: Pick<ClusterConfig, "tls">): string {
  return tls === undefined || tls.optional ? "http" : "https";
}

/**
 * Adds each member's URL. The replicated membership covers nodes that joined or moved after bootstrap. The
 * configuration file supplies an `http_port` that was set after the member was added.
 */
export function withHttpUrls(
  members: readonly Member[],
  { nodes, tls }: Pick<ClusterConfig, "nodes" | "tls">,
): HttpMember[] {
  const scheme = getHttpScheme({ tls });
  return members.map((member) => {
    const { id, host, endpoints } = member;
    const port = endpoints?.find(({ name }) => name === "http")?.port ??
      nodes.find((node) => node.id === id && node.host === host)?.httpPort;
    const httpUrl = port === undefined ? undefined : `${scheme}://${formatServerAddress({ host, port })}`;
    return { ...member, httpUrl };
  });
}

/** Clients for the requests that are about the cluster instead of the store: membership, transfers and status. */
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
