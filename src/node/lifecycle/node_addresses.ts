/**
 * The addresses of a node: where it opens its ports, and where the others find it.
 *
 * @module
 */
import { isAnyAddress, isSameAddress, shownAddress } from "../../config/addresses/mod.ts";
import { MAX_NODE_ID } from "../../config/mod.ts";
import type { MemberAddress } from "../../raft/mod.ts";
import type { FileSystem } from "../../storage/mod.ts";
import { UnknownNodeError } from "../errors.ts";
import type { ElsewhereNotice, NodeOptions } from "../node_options.ts";

/** The addresses of a node. */
export interface NodeAddresses {
  /** Where it opens its ports; this can be all interfaces. */
  readonly listensAt: MemberAddress;
  /** Where others find it, if that is another address. */
  readonly foundAt?: MemberAddress;
}

/** The addresses of this node, as far as they are known before its directory is opened. */
export function knownAddresses(
  options: NodeOptions,
  files: Pick<FileSystem, "kindOf">,
): NodeAddresses | undefined {
  const { address, config, members, node, dataDirectory } = options;
  if (!Number.isInteger(node) || node < 1 || node > MAX_NODE_ID) notAMember(options);
  const configured = config.nodes.find((member) => member.id === node);
  const known = configured ?? members?.members.find((member) => member.id === node);
  if (address !== undefined) {
    if (known === undefined || !isAnyAddress(address.host)) return { listensAt: address };
    return { listensAt: address, foundAt: { ...address, host: known.host } };
  }
  // This comes before the directory is made: a node of which nobody knows anything gets none.
  if (known === undefined && files.kindOf(dataDirectory) === "nothing") notAMember(options);
  if (configured?.listen === undefined) return known && { listensAt: known };
  return { listensAt: { ...configured, host: configured.listen }, foundAt: configured };
}

/**
 * The notice for a node that listens at another address than the log gives for it, because the others look for it
 * there.
 */
export function elsewhereNotice(
  node: number,
  { listensAt, foundAt = listensAt }: NodeAddresses,
  known: MemberAddress | undefined,
): ElsewhereNotice | undefined {
  if (known === undefined) return undefined;
  const isEverywhere = isAnyAddress(listensAt.host);
  const own = isEverywhere ? { ...listensAt, host: known.host } : foundAt;
  if (isSameAddress(known, own)) return undefined;
  return {
    code: "foundElsewhere",
    node,
    listensAt: shownAddress(own),
    knownAt: shownAddress(known),
    instead: shownAddress({ ...known, host: isEverywhere ? listensAt.host : known.host }),
  };
}

export function sentenceOfNotice(notice: ElsewhereNotice, advise: NodeOptions["advise"]): string {
  const { listensAt, knownAt, instead } = notice;
  const advice = advise?.(notice) ?? `tell the others that it moved, or let it listen at ${instead}`;
  return `listens at ${listensAt}, and the cluster knows it at ${knownAt}: ${advice}`;
}

export function notAMember({ node, config }: NodeOptions): never {
  const known = config.nodes.map(({ id }) => id).join(", ");
  throw new UnknownNodeError(node, `${config.source}: there is no node ${node}; its nodes are ${known}`);
}
