/**
 * Options for constructing a `RaftServer`.
 *
 * @module
 */
import type { Rules } from "./extension_rules.ts";
import type { AddressBook, Configuration, MembershipCodec, NodeId, Timestamp } from "./types.ts";

export interface RaftOptions {
  readonly id: NodeId;
  /**
   * The configuration at the start of the recovered log: the snapshot's, or the initial one (index 0). A
   * later one is also valid if it is known to be committed.
   */
  readonly configuration: Configuration;
  readonly codec: MembershipCodec;
  readonly addresses: AddressBook;
  readonly heartbeatMs: number;
  /**
   * Each timeout is chosen uniformly between `min` and `max`, or a multiple of both (`election_timeout.ts`).
   */
  readonly electionTimeoutMs: { readonly min: number; readonly max: number };
  /** Maximum entry data per AppendEntriesRequest. A single entry may exceed it. */
  readonly maxAppendBytes: number;
  /** How much of the log to retain before a snapshot, for slow followers. */
  readonly keptLogBytes: number;
  /** Memory budget for entries that are durable and applied. Unlimited by default. */
  readonly loadedLogBytes?: number;
  /** Per-follower limits on the number and size of unacknowledged, non-empty AppendEntriesRequests. */
  readonly maxInflightAppends: number;
  readonly maxInflightBytes: number;
  /**
   * The offset added to clock readings sent to peers. Randomize it on every start, so that echoes of a
   * previous process's readings are ignored.
   */
  readonly clockOrigin: number;
  /** A seeded generator of uniform numbers in [0, 1). The server's only source of randomness. */
  readonly random: () => number;
  /** Called once, by the first leader. If omitted, the cluster has no uid. */
  readonly generateClusterUid?: () => string;
  /** packraft's `encodeTimestamp`. If omitted, entries have no timestamps. */
  readonly encodeTimestamp?: (stamp: Timestamp) => Uint8Array;
  /** The feature levels that this server supports. */
  readonly levels?: readonly string[];
  /** Forces bootstrap by assuming that unreachable nodes are empty, unless a peer shows prior state. */
  readonly isNewCluster?: boolean;
  /** Defaults to `RAFT_RULES`. Only the simulator overrides it. */
  readonly rules?: Rules;
}
