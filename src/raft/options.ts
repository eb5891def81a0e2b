/**
 * What a server is told when it is made.
 *
 * @module
 */
import type { Rules } from "./rules.ts";
import type { AddressBook, Configuration, MembershipCodec, NodeId, TimeStamp } from "./types.ts";

/** Fixed for the life of a server. */
export interface RaftOptions {
  readonly id: NodeId;
  /**
   * The members where the recovered log begins: from the snapshot, or those that the cluster began with (index 0). A
   * later one is right too if its entry is known to be committed.
   */
  readonly configuration: Configuration;
  readonly codec: MembershipCodec;
  readonly addresses: AddressBook;
  readonly heartbeatMs: number;
  /** Timeouts are drawn evenly from `min` to `max`. */
  readonly electionTimeoutMs: { readonly min: number; readonly max: number };
  /** The most bytes of entry data in one AppendEntriesRequest (one entry may exceed it alone). */
  readonly maxAppendBytes: number;
  /** The most bytes of entries that are kept for slow followers though a snapshot stands for them. */
  readonly keptLogBytes: number;
  /** How many bytes of the newest entries stay in memory when they are durable and applied. By default all do. */
  readonly loadedLogBytes?: number;
  /** The most AppendEntriesRequests with entries that may be unanswered at one follower, and the most bytes in them. */
  readonly maxInflightAppends: number;
  readonly maxInflightBytes: number;
  /**
   * What the others see this server's clock show at its start. Draw it anew for each life: it lets a server recognize
   * an answer to a question of an earlier life.
   */
  readonly clockOrigin: number;
  /** Uniform numbers in [0, 1), from a seeded generator: the server's only source of chance. */
  readonly random: () => number;
  /**
   * Draws what tells this cluster from all others. The first leader calls it, once. Without it the cluster has no uid.
   */
  readonly drawClusterUid?: () => string;
  /** Encodes what a leader says of time as headers (packraft's `encodeTimeStamp`). Without it the log holds no time. */
  readonly encodeTimeStamp?: (stamp: TimeStamp) => Uint8Array;
  /** The feature levels that this server knows (`levels` of a membership). */
  readonly levels?: readonly string[];
  /** An operator says that nodes that do not answer have no past either. This counts until somebody knows better. */
  readonly isNewCluster?: boolean;
  /** The decisions of Figure 2. Only the simulator ever passes rules other than `RAFT_RULES`. */
  readonly rules?: Rules;
}
