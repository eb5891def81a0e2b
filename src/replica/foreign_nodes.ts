/**
 * Detects foreign nodes, which belong to another cluster, and decides whether this node is the misplaced one.
 *
 * After a configuration is copied or a data directory is swapped, two clusters can share a name, node ids and
 * addresses, and differ only in their uid. A node that runs a different state machine is also foreign,
 * because it would derive a different state from the same log. Foreign messages are dropped, and the sender
 * is notified because it has no other way to find out.
 *
 * Each side then sees the other as foreign. A node that has a quorum keeps running. A node that finds foreign
 * nodes in place of a majority of its voters exits. In an even split, both sides report the conflict and keep
 * running.
 *
 * Only recent contact counts. Followers don't exchange messages, so a node may never learn that a member has
 * its address back, and two unrelated incidents could otherwise add up and stop a healthy node.
 *
 * @module
 */
import {
  decodeMachineName,
  KEY_VALUE_NAME,
  type PeerEnvelope,
  type PeerMessage,
} from "../../packraft/mod.ts";
import { FOREIGN_NODE_NOTICE } from "../raft/mod.ts";

const NOTICE_INTERVAL_MS = 100;

/**
 * For how many election timeouts a node of another cluster is remembered after its last message. A leaderless
 * node contacts all voters once per election timeout, so two timeouts tolerate one lost response.
 */
const RETENTION_TIMEOUTS = 2;

/** How long a node of another cluster is remembered after its last message. */
export function foreignNodeRetentionMs(electionTimeoutMs: { readonly max: number }): number {
  return RETENTION_TIMEOUTS * electionTimeoutMs.max;
}

/** A cluster's name and uid. The uid is empty until it is known. */
export type Cluster = Pick<PeerEnvelope, "clusterId" | "clusterUid">;

export function isSameCluster(a: Cluster, b: Cluster): boolean {
  return a.clusterId === b.clusterId &&
    (a.clusterUid === b.clusterUid || a.clusterUid === "" || b.clusterUid === "");
}

/** The sender's state machine. Key-value nodes omit the header to save bytes. */
export function senderMachineName({ headers }: Pick<PeerEnvelope, "headers">): string {
  return (headers && decodeMachineName(headers)) ?? KEY_VALUE_NAME;
}

/** Formats a cluster for a message, such as `cluster "drafty" (uid 0f…)`. */
export function formatClusterName({ clusterId, clusterUid }: Cluster): string {
  if (clusterId === "") return `the cluster with uid ${clusterUid}`;
  return clusterUid === "" ? `cluster "${clusterId}"` : `cluster "${clusterId}" (uid ${clusterUid})`;
}

export interface OwnCluster {
  readonly voters: readonly number[];
  /** Whether this node is the leader or follows one. */
  readonly hasLeader: boolean;
}

export class ForeignNodes {
  readonly #retentionMs: number;
  /** When each node of another cluster last sent a message, keyed by the id that it claimed. */
  readonly #lastContactMs = new Map<number, number>();
  #lastNoticeMs = -Infinity;

  constructor(retentionMs: number) {
    this.#retentionMs = retentionMs;
  }

  /**
   * Records a message from the real member `node`, which shows that no node of another cluster is in its
   * place.
   */
  recordMember(node: number): void {
    if (this.#lastContactMs.size > 0) this.#lastContactMs.delete(node);
  }

  /**
   * Records a message from another cluster that claims to be from `node`. Returns whether this node is the
   * misplaced one: it has no leader, and most of its voters were recently found to be in another cluster.
   */
  recordForeign(node: number, { voters, hasLeader }: OwnCluster, nowMs: number): boolean {
    // Track only the ids of voters. A sender can claim any id, so the map could otherwise grow without bound.
    if (!voters.includes(node)) return false;
    this.#lastContactMs.set(node, nowMs);
    const foreign = voters.filter((voter) =>
      nowMs - (this.#lastContactMs.get(voter) ?? -Infinity) <= this.#retentionMs
    );
    return !hasLeader && 2 * foreign.length > voters.length;
  }

  /**
   * Whether to notify the foreign sender of this message that it belongs to another cluster. Notices are
   * rate-limited, and never sent in reply to a notice, which would loop forever.
   */
  shouldNotify({ type }: PeerMessage, nowMs: number): boolean {
    if (type === FOREIGN_NODE_NOTICE.type || nowMs - this.#lastNoticeMs < NOTICE_INTERVAL_MS) return false;
    this.#lastNoticeMs = nowMs;
    return true;
  }
}
