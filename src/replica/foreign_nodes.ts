/**
 * Which nodes turn out to belong to another cluster, and whether this node is the one that is in the wrong place.
 *
 * Two clusters can have the same name, the same ids and, one after the other, the same addresses: somebody copies a
 * configuration, or puts a directory where another one was. Only the uid that each cluster was born with tells them
 * apart. A message of another cluster changes nothing here. Its sender is told so, because nobody else would tell it.
 *
 * A node that runs another state machine is a stranger too: it would make another state of the same log.
 *
 * Then both sides see a stranger. A node that has a majority of its own cluster goes on. A node is in the wrong place
 * if it finds strangers at the addresses of most of its own voters. Then it ends. Where it is half against half, nobody
 * can tell who is wrong: both sides refuse each other, say so, and stay.
 *
 * Only strangers that have spoken lately count. Followers say nothing to each other, so a node does not learn that a
 * member has its address back. Else a stranger of last year and one of today would end a node that the cluster needs.
 *
 * @module
 */
import { KEY_VALUE_NAME, machineNameIn, type PeerEnvelope, type PeerMessage } from "../../packraft/mod.ts";

/** How often this node tells strangers that they belong to another cluster. */
const TELL_EVERY_MS = 100;

/** A node without a leader asks all voters in each election timeout. One of their answers may get lost. */
const TIMEOUTS_REMEMBERED = 2;

/** For how long a stranger counts after its last message. */
export function strangerMemoryMs(electionTimeoutMs: { readonly max: number }): number {
  return TIMEOUTS_REMEMBERED * electionTimeoutMs.max;
}

/** The message for a stranger. All that the stranger needs to learn is in the envelope. */
export const STRANGER_NOTICE = { type: "LifeNotice", term: 0, life: 0, hasForgotten: false } as const;

/** A cluster by its name and its uid, which is empty while it is not known. */
export type Cluster = Pick<PeerEnvelope, "clusterId" | "clusterUid">;

export function isSameCluster(a: Cluster, b: Cluster): boolean {
  return a.clusterId === b.clusterId &&
    (a.clusterUid === b.clusterUid || a.clusterUid === "" || b.clusterUid === "");
}

/** The name of the state machine that the sender runs. Nodes of the key-value store save the bytes. */
export function machineOf({ headers }: Pick<PeerEnvelope, "headers">): string {
  return (headers && machineNameIn(headers)) ?? KEY_VALUE_NAME;
}

/** `cluster "drafty" (uid 0f…)`. */
export function nameOfCluster({ clusterId, clusterUid }: Cluster): string {
  if (clusterId === "") return `the cluster with uid ${clusterUid}`;
  return clusterUid === "" ? `cluster "${clusterId}"` : `cluster "${clusterId}" (uid ${clusterUid})`;
}

/** What is known of the members of this node's own cluster. */
export interface OwnCluster {
  readonly voters: readonly number[];
  /** Whether it leads, or follows a leader. */
  readonly hasLeader: boolean;
}

export class Strangers {
  readonly #memoryMs: number;
  /** When a stranger last spoke, by the node id that it claimed. */
  readonly #heardMs = new Map<number, number>();
  #toldMs = -Infinity;

  constructor(memoryMs: number) {
    this.#memoryMs = memoryMs;
  }

  /** A node of this cluster speaks: there is no stranger in its place any more. */
  heardOwn(node: number): void {
    if (this.#heardMs.size > 0) this.#heardMs.delete(node);
  }

  /** Somebody speaks as `node` of another cluster. Returns whether this node is the one in the wrong place. */
  heardStranger(node: number, { voters, hasLeader }: OwnCluster, nowMs: number): boolean {
    // Anyone may claim to be anybody: only members are counted.
    if (!voters.includes(node)) return false;
    this.#heardMs.set(node, nowMs);
    const taken = voters.filter((voter) => nowMs - (this.#heardMs.get(voter) ?? -Infinity) <= this.#memoryMs);
    return !hasLeader && 2 * taken.length > voters.length;
  }

  /**
   * Whether to tell the sender of this message now. Not too often; and never in answer to a notice, or two nodes would
   * go on for ever.
   */
  mayTell({ type }: PeerMessage, nowMs: number): boolean {
    if (type === STRANGER_NOTICE.type || nowMs - this.#toldMs < TELL_EVERY_MS) return false;
    this.#toldMs = nowMs;
    return true;
  }
}
