/**
 * Determines a node's listen address and advertised address.
 *
 * @module
 */
import {
  findHttpPort,
  formatFullAddress,
  formatMemberAddress,
  isSameAddress,
  isWildcardAddress,
} from "../../config/addresses/mod.ts";
import { MAX_NODE_ID } from "../../config/mod.ts";
import type { NodeAddresses } from "../../net/mod.ts";
import type { MemberAddress } from "../../raft/mod.ts";
import type { FileSystem } from "../../storage/mod.ts";
import { UnknownNodeError } from "../errors.ts";
import type { AddressMismatchNotice, NodeOptions, UnregisteredNotice } from "../node_options.ts";

/**
 * Resolves the addresses from the options. Returns undefined if they must be read from the data directory.
 */
export function resolveNodeAddresses(
  options: NodeOptions,
  files: Pick<FileSystem, "kindOf">,
): NodeAddresses | undefined {
  const { address, config, members, node, dataDirectory } = options;
  if (!Number.isInteger(node) || node < 1 || node > MAX_NODE_ID) throwUnknownNode(options);
  const configured = config.nodes.find((member) => member.id === node);
  const known = configured ?? members?.members.find((member) => member.id === node);
  if (address !== undefined) {
    if (known === undefined || !isWildcardAddress(address.host)) return { listenAddress: address };
    return { listenAddress: address, advertisedAddress: { ...address, host: known.host } };
  }
  // Fail early, so that no data directory is created for an unknown node id.
  if (known === undefined && files.kindOf(dataDirectory) === "nothing") throwUnknownNode(options);
  if (configured?.listen === undefined) return known && { listenAddress: known };
  return { listenAddress: { ...configured, host: configured.listen }, advertisedAddress: configured };
}

/**
 * Returns a notice if the node's address differs from the one in the membership, which its peers connect to.
 */
export function findAddressMismatch(
  node: number,
  { listenAddress, advertisedAddress = listenAddress }: NodeAddresses,
  known: MemberAddress | undefined,
): AddressMismatchNotice | undefined {
  if (known === undefined) return undefined;
  const isWildcard = isWildcardAddress(listenAddress.host);
  const own = isWildcard ? { ...listenAddress, host: known.host } : advertisedAddress;
  if (isSameAddress(known, own)) return undefined;
  return {
    code: "addressMismatch",
    node,
    listenAddress: formatMemberAddress(own),
    registeredAddress: formatMemberAddress(known),
    suggestedAddress: formatMemberAddress({ ...known, host: isWildcard ? listenAddress.host : known.host }),
  };
}

export function formatAddressMismatch(notice: AddressMismatchNotice, advise: NodeOptions["advise"]): string {
  const { listenAddress, registeredAddress, suggestedAddress } = notice;
  const advice = advise?.(notice) ?? `update the member's address, or listen on ${suggestedAddress}`;
  return `is listening on ${listenAddress} but is registered at ${registeredAddress}: ${advice}`;
}

/**
 * Creates the notice that this node is not a member yet, with the address to register. Unknown parts of the
 * address are placeholders: a joining node need not know its own address, since it can take the one with
 * which it is added.
 */
export function createUnregisteredNotice({ node, address, config }: NodeOptions): UnregisteredNotice {
  const configured = config.nodes.find(({ id }) => id === node);
  const own = address ?? configured;
  if (own === undefined) return { code: "notRegistered", node, address: "HOST:PEER:CLIENT" };
  const host = isWildcardAddress(own.host) ? configured?.host ?? "HOST" : own.host;
  const httpPort = findHttpPort(address) ?? configured?.httpPort;
  return { code: "notRegistered", node, address: formatFullAddress({ ...own, host }, httpPort) };
}

export function throwUnknownNode({ node, config }: NodeOptions): never {
  const known = config.nodes.map(({ id }) => id).join(", ");
  throw new UnknownNodeError(node, `${config.source}: unknown node ${node}; configured nodes are ${known}`);
}
