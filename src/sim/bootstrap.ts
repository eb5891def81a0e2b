/**
 * Where simulated nodes are found, what they begin with, and the members of a new simulated cluster.
 *
 * @module
 */
import { decodeMembership, encodeMembership } from "../../packraft/mod.ts";
import type { Store } from "../kv/mod.ts";
import { DataDirectory, type DurableStorage } from "../storage/mod.ts";
import type { Configuration, Member, MemberAddress, MembershipCodec, NodeId } from "../raft/mod.ts";
import type { SimDisk } from "../platform/virtual/mod.ts";

export const MEMBERSHIP_CODEC: MembershipCodec = { encode: encodeMembership, decode: decodeMembership };

/** A machine is found at its port; it gets another when it moves. */
export function addressAt(port: number): MemberAddress {
  return { host: "sim", peerPort: port, clientPort: port + 30_000 };
}

/** Where a machine is before it ever moves. */
export function firstPort(node: NodeId): number {
  return 1_000 * node;
}

/** The members of a new cluster: nodes 1 to `count`, all voters. */
export function beginningOf(count: number): Configuration {
  const members = Array.from({ length: count }, (_, i): Member => (
    { id: i + 1, ...addressAt(firstPort(i + 1)), role: "voter", life: 0, admission: 0 }
  ));
  return { index: 0, term: 0, clusterUid: "", hasAddresses: false, members };
}

/** Opens the directory of a node as its process does. */
export function openDirectory(
  disk: SimDisk,
  path: string,
  node: NodeId,
  { segmentBytes, isRejoining }: { readonly segmentBytes: number; readonly isRejoining: boolean },
  store: Store,
): DataDirectory {
  const drawId = () => new Uint8Array(16).fill(node);
  const options = { drawId, segmentBytes, isRejoining };
  return DataDirectory.open(disk, path, { clusterId: "sim", node }, options, store);
}

/** Prepares a directory as if its node had run before, so that it need not find out that the cluster is new. */
export function beginDirectory(directory: DurableStorage & { close(): void }): void {
  directory.append({ sequence: 0, hardState: { currentTerm: 0, votedFor: 0 }, entries: [] });
  directory.close();
}
