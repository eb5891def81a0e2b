/**
 * The advertised HTTP URLs of the cluster's members.
 *
 * @module
 */
import type { Member } from "../../../packraft/mod.ts";
import { findHttpPort } from "../../config/addresses/mod.ts";
import { type ClusterConfig, formatHost } from "../../config/mod.ts";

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
    const { id, host } = member;
    const port = findHttpPort(member) ?? nodes.find((node) => node.id === id && node.host === host)?.httpPort;
    const httpUrl = port === undefined ? undefined : `${scheme}://${formatHost(host)}:${port}`;
    return { ...member, httpUrl };
  });
}
