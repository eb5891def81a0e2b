/**
 * Options for constructing a `RaftServer`.
 *
 * @module
 */
import type { Rules } from "./extension_rules.ts";
import type { AddressBook, Configuration, GatedAction, MembershipCodec, NodeId, Timestamp } from "./types.ts";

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
   * The range from which each election timeout is chosen uniformly. While a server has lengthened its
   * timeout, both bounds are multiplied by the same factor (`election_timeout.ts`).
   */
  readonly electionTimeoutMs: { readonly min: number; readonly max: number };
  /** Maximum entry data per AppendEntriesRequest. A single entry may exceed it. */
  readonly maxAppendBytes: number;
  /**
   * Up to this many bytes of the entries that a snapshot covers stay in the log, so that slow followers can
   * catch up without the snapshot. A snapshot transfer in progress may keep more.
   */
  readonly keptLogBytes: number;
  /** Memory budget for entries that are durable and applied. Unlimited by default. */
  readonly loadedLogBytes?: number;
  /** Per-follower limits on the number and size of unacknowledged, non-empty AppendEntriesRequests. */
  readonly maxInflightAppends: number;
  readonly maxInflightBytes: number;
  /**
   * The offset added to the clock readings that this server sends to the leader, which echoes them back
   * (`staleness.ts`). Randomize it on every start, so that echoes of a previous process's readings are
   * ignored.
   */
  readonly clockOrigin: number;
  /** A seeded generator of uniform numbers in [0, 1). The server's only source of randomness. */
  readonly random: () => number;
  /**
   * Returns a new cluster uid. A new leader calls it if the configuration has no uid yet. If omitted, the
   * cluster has no uid.
   */
  readonly generateClusterUid?: () => string;
  /** packraft's `encodeTimestamp`. If omitted, entries have no timestamps. */
  readonly encodeTimestamp?: (stamp: Timestamp) => Uint8Array;
  /** The feature levels that this server supports. */
  readonly levels?: readonly string[];
  /** Forces bootstrap by assuming that unreachable nodes are empty, unless a peer shows prior state. */
  readonly isNewCluster?: boolean;
  /**
   * The uid of the existing cluster that this server belongs to. If it is set, the server never bootstraps.
   */
  readonly expectedUid?: string | undefined;
  /** The actions that wait for an operator's consent. None by default. */
  readonly gatedActions?: readonly GatedAction[];
  /** Defaults to `RAFT_RULES`. Only the simulator overrides it. */
  readonly rules?: Rules;
}
