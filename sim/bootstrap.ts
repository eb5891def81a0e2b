/**
 * Addresses, initial membership and initial data directories of a simulated cluster.
 *
 * @module
 */
import { decodeMembership, encodeMembership } from "../packraft/mod.ts";
import type { Store } from "../src/kv/mod.ts";
import { DataDirectory, type DurableStorage, runSync } from "../src/storage/mod.ts";
import type { Configuration, Member, MemberAddress, MembershipCodec, NodeId } from "../src/raft/mod.ts";
import type { SimDisk } from "./platform/mod.ts";

export const MEMBERSHIP_CODEC: MembershipCodec = { encode: encodeMembership, decode: decodeMembership };

/**
 * Returns the address of the simulated host whose peer port is `port`. All hosts share one host name, so
 * moving a host changes its port.
 */
export function addressAt(port: number): MemberAddress {
  return { host: "sim", peerPort: port, clientPort: port + CLIENT_PORT_OFFSET };
}

const CLIENT_PORT_OFFSET = 30_000;

export function isClientPort(port: number): boolean {
  return port >= CLIENT_PORT_OFFSET;
}

export function firstPort(node: NodeId): number {
  return 1_000 * node;
}

/** The members of a new cluster: nodes 1 to `count`, all voters. */
export function initialConfiguration(count: number): Configuration {
  const members = Array.from({ length: count }, (_, i): Member => (
    { id: i + 1, ...addressAt(firstPort(i + 1)), role: "voter", incarnation: 0, admission: 0 }
  ));
  return { index: 0, term: 0, clusterUid: "", hasAddresses: false, members };
}

/** Opens a node's data directory the way its process would. */
export function openDirectory(
  disk: SimDisk,
  path: string,
  node: NodeId,
  { segmentBytes, isRejoining }: { readonly segmentBytes: number; readonly isRejoining: boolean },
  store: Store,
): DataDirectory {
  const generateId = () => new Uint8Array(16).fill(node);
  const options = { generateId, segmentBytes, isRejoining };
  return DataDirectory.open(disk, path, { clusterId: "sim", node }, options, store);
}

/** Initializes a directory as if the node had run before, so that it skips the bootstrap protocol. */
export function initializeDirectory(directory: DurableStorage & { close(): void }): void {
  runSync(directory.append({ sequence: 0, hardState: { currentTerm: 0, votedFor: 0 }, entries: [] }));
  directory.close();
}
