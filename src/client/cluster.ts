/**
 * Cluster administration. Results are copied from the wire messages, so the protocol can change without
 * changing the public API.
 *
 * @module
 */
import type { MembersResponse } from "../../packraft/mod.ts";
import type { RpcClient } from "./rpc_client.ts";
import { CALL_OPTIONS, type CallOptions, type OptionSchema, validateOptions } from "../calls/mod.ts";
import { runAs } from "./operation_names.ts";

/** Where a node listens. */
export interface ClusterAddress {
  /** A host name or an IP address. */
  readonly host: string;
  /** The port for Raft traffic. */
  readonly peerPort: number;
  /** The port for native clients. */
  readonly clientPort: number;
  /** Additional listeners, such as the HTTP port. */
  readonly endpoints?: readonly { readonly name: string; readonly port: number }[];
}

/** A member of the cluster. */
export interface ClusterMember extends ClusterAddress {
  /** The node id. */
  readonly id: number;
  /** A learner replicates the log but does not count towards the quorum. */
  readonly role: "voter" | "learner";
}

/** The committed membership. */
export interface MemberList {
  /** The leader's node id. */
  readonly leader: number;
  /** Sorted by id. */
  readonly members: readonly ClusterMember[];
}

/** One node's view of the cluster. */
export interface ClusterStatus {
  /** The configured name of the cluster. */
  readonly clusterId: string;
  /** The random id generated at bootstrap; empty until then. */
  readonly clusterUid: string;
  /** The id of the node that responded. */
  readonly node: number;
  /** The drafty version that the responding node runs. */
  readonly version: string;
  /** The leader's node id, if the node knows one. */
  readonly leader: number | undefined;
  /** The current Raft term. */
  readonly term: number;
  /** The highest log index known to be committed. */
  readonly commitIndex: number;
  /** The highest log index applied to the state machine. */
  readonly appliedIndex: number;
  /** The number of stored keys. */
  readonly keyCount: number;
  /** The total size of keys and values. */
  readonly dataBytes: number;
}

const ADDRESS_FIELDS: OptionSchema<ClusterAddress> = {
  host: "any",
  peerPort: "any",
  clientPort: "any",
  endpoints: "any",
};

/**
 * Membership, leadership and status: `client.cluster`. A change rejects with `FailedPreconditionError` if the
 * cluster cannot make it at present, for example because it would lose its quorum.
 *
 * @example
 * ```ts ignore
 * const address = { host: "127.0.0.1", peerPort: 8004, clientPort: 9004 };
 * await client.cluster.addMember(4, address);
 * await client.cluster.updateMember(4, { ...address, clientPort: 9104 });
 * const { members } = await client.cluster.removeMember(4);
 * console.log(members.length); // 3
 * ```
 */
export class Cluster {
  readonly #rpc: RpcClient;

  /** @ignore Use `client.cluster`. */
  constructor(rpc: RpcClient) {
    this.#rpc = rpc;
  }

  /**
   * Returns the status of the first node that responds. Works without a quorum.
   *
   * @example
   * ```ts ignore
   * const { commitIndex, appliedIndex } = await client.cluster.status();
   * console.log(`${commitIndex - appliedIndex} entries left to apply`);
   * ```
   */
  status(options?: CallOptions): Promise<ClusterStatus> {
    return runAs("cluster.status", async () => {
      const {
        clusterId,
        clusterUid,
        node,
        version,
        leader,
        term,
        commitIndex,
        lastApplied,
        keyCount,
        dataBytes,
      } = await this.#rpc.status(options);
      return {
        clusterId,
        clusterUid,
        node,
        version,
        leader: leader || undefined,
        term,
        commitIndex,
        appliedIndex: lastApplied,
        keyCount,
        dataBytes,
      };
    });
  }

  /**
   * Lists the members. Linearizable.
   *
   * @example
   * ```ts ignore
   * const { members } = await client.cluster.members();
   * console.log(members.map(({ id }) => id).join()); // 1,2,3
   * ```
   */
  members(options?: CallOptions): Promise<MemberList> {
    return runAs("cluster.members", async () => toMemberList(await this.#rpc.members(options)));
  }

  /** Adds a node as a learner. It is promoted to voter automatically once it has caught up. */
  addMember(id: number, address: ClusterAddress, options?: CallOptions): Promise<MemberList> {
    return runAs("cluster.addMember", async () => {
      validateOptions(address ?? null, ADDRESS_FIELDS, "address");
      validateOptions(options, CALL_OPTIONS);
      return toMemberList(await this.#rpc.register(id, address, options));
    });
  }

  /** Changes the address of a member. */
  updateMember(id: number, address: ClusterAddress, options?: CallOptions): Promise<MemberList> {
    return runAs("cluster.updateMember", async () => {
      validateOptions(address ?? null, ADDRESS_FIELDS, "address");
      validateOptions(options, CALL_OPTIONS);
      return toMemberList(await this.#rpc.move(id, address, options));
    });
  }

  /** Removes a member. The removed node shuts down. */
  removeMember(id: number, options?: CallOptions): Promise<MemberList> {
    return runAs("cluster.removeMember", async () => {
      validateOptions(options, CALL_OPTIONS);
      return toMemberList(await this.#rpc.deregister(id, options));
    });
  }

  /**
   * Transfers leadership to node `to`, by default to a voter that the leader chooses.
   *
   * @throws {FailedPreconditionError} if the target is unreachable or does not take over in time
   *
   * @example
   * ```ts ignore
   * const { leader } = await client.cluster.transferLeadership(2);
   * console.log(leader); // 2
   * ```
   */
  transferLeadership(to?: number, options?: CallOptions): Promise<{ readonly leader: number }> {
    return runAs("cluster.transferLeadership", async () => {
      validateOptions(options, CALL_OPTIONS);
      return await this.#rpc.transfer(to, options);
    });
  }

  /**
   * Makes the first node that responds take a Raft snapshot and compact its log. Resolves when that is
   * durable.
   *
   * @throws {NoSpaceError} if the node cannot write the snapshot
   *
   * @example
   * ```ts ignore
   * const { node, sizeBytes } = await client.cluster.snapshot({ timeoutMs: 60_000 });
   * console.log(`node ${node} wrote ${sizeBytes} bytes`);
   * ```
   */
  snapshot(
    options?: CallOptions,
  ): Promise<{ readonly node: number; readonly index: number; readonly sizeBytes: number }> {
    return runAs("cluster.snapshot", async () => {
      const { node, index, totalBytes } = await this.#rpc.snapshot(options);
      return { node, index, sizeBytes: totalBytes };
    });
  }
}

function toMemberList({ leader, members }: MembersResponse): MemberList {
  return {
    leader,
    members: members.map(({ id, role, host, peerPort, clientPort, endpoints = [] }) => {
      return { id, role, host, peerPort, clientPort, endpoints };
    }),
  };
}
