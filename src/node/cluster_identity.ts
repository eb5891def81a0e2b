/**
 * Which cluster a node belongs to. Its data directory, its `expected_uid` setting and its peers each name
 * one. They disagree if, for example, a directory from staging is mounted in production. The node then stops,
 * so that it never serves the wrong data.
 *
 * @module
 */
import type { PeerEnvelope, PeerMessage } from "../../packraft/mod.ts";
import {
  type Cluster,
  foreignNodeRetentionMs,
  ForeignNodes,
  isSameCluster,
  type Replica,
  senderMachineName,
} from "../replica/mod.ts";
import { FOREIGN_NODE_NOTICE } from "../raft/mod.ts";
import {
  directoryUidMismatchError,
  foreignClusterError,
  peerUidMismatchError,
  stateMachineMismatchError,
} from "./lifecycle/fatal_errors.ts";
import type { NodeOptions } from "./node_options.ts";

type IdentitySource = Pick<Replica<never>, "clusterUid" | "store" | "view">;

export class ClusterIdentity {
  readonly foreignNodes: ForeignNodes;
  readonly #options: NodeOptions;
  readonly #replica: IdentitySource;
  readonly #uidInFiles: string;
  #isUidChecked = false;

  constructor(options: NodeOptions, replica: IdentitySource, uidInFiles: string) {
    this.foreignNodes = new ForeignNodes(foreignNodeRetentionMs(options.config.electionTimeoutMs));
    this.#options = options;
    this.#replica = replica;
    this.#uidInFiles = uidInFiles;
  }

  /** The cluster that the node names to its clients and peers. */
  get advertised(): Cluster {
    return { clusterId: this.#options.config.clusterId, clusterUid: this.#replica.clusterUid };
  }

  /**
   * The cluster that the node's data belongs to. Falls back to the UID in the file headers, since corruption
   * may have destroyed the log entry that holds it.
   */
  get stored(): Cluster {
    const clusterUid = this.#replica.clusterUid || this.#uidInFiles;
    return { clusterId: this.#options.config.clusterId, clusterUid };
  }

  /**
   * The cluster whose messages this node accepts. Without `expected_uid`, a node with an empty disk joins
   * whichever cluster contacts it first. The expected UID is never advertised: peers would take it as
   * evidence of existing data, and a wrong value could make them exit.
   */
  get expected(): Cluster {
    const own = this.stored;
    return own.clusterUid === "" ? { ...own, clusterUid: this.#options.config.expectedUid ?? "" } : own;
  }

  /**
   * Compares the stored UID with `expected_uid`, once it is known. Returns the fatal error if they differ.
   */
  checkExpectedUid(): Error | undefined {
    if (this.#isUidChecked) return undefined;
    const own = this.stored;
    if (own.clusterUid === "") return undefined;
    this.#isUidChecked = true;
    const { expectedUid } = this.#options.config;
    if (expectedUid === undefined || expectedUid === own.clusterUid) return undefined;
    return directoryUidMismatchError(this.#options, own);
  }

  /** Records a message from a foreign node. Returns the fatal error if this node is the misplaced one. */
  recordForeign(sender: PeerEnvelope, { type }: Pick<PeerMessage, "type">, nowMs: number): Error | undefined {
    // If the sender has this cluster's name but another UID, count only its rejection notices. After a
    // restore, nodes of the old cluster may come back on other hosts and request votes under the IDs of this
    // node's peers. A notice responds to this node's own message, so it proves that the sender is at a peer's
    // address.
    const { advertised } = this;
    const hasOtherUid = sender.clusterId === advertised.clusterId && !isSameCluster(sender, advertised);
    if (hasOtherUid && type !== FOREIGN_NODE_NOTICE.type) return undefined;
    const { committedConfiguration, leader, lastLogIndex } = this.#replica.view();
    const voters = committedConfiguration.members.filter(({ role }) => role === "voter").map(({ id }) => id);
    const isMisplaced = this.foreignNodes.recordForeign(
      sender.from,
      { voters, hasLeader: leader !== 0 },
      nowMs,
    );
    return isMisplaced ? this.#createMismatchError(sender, lastLogIndex > 0) : undefined;
  }

  /** The fatal error to report when a majority of the voters are foreign nodes like this sender. */
  #createMismatchError(sender: PeerEnvelope, hasEntries: boolean): Error {
    if (isSameCluster(sender, this.expected)) {
      const own = this.#replica.store.machineName;
      return stateMachineMismatchError(this.#options, { own, theirs: senderMachineName(sender), hasEntries });
    }
    if (isSameCluster(sender, this.stored)) return peerUidMismatchError(this.#options, sender);
    return foreignClusterError(this.#options, this.stored, sender);
  }
}
