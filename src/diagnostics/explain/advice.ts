/**
 * Default advice for explanations. It mentions no CLI commands, because an application that embeds a node has
 * none. The CLI substitutes its own advice by notice code.
 *
 * @module
 */
import { nodeList, pluralize } from "../../text/mod.ts";

/** A condition that an operator can act on. */
export type ClusterNotice =
  /**
   * A learner was added but has never started. `joinAt` is a HOST:CLIENT address. `machine` is the required
   * state machine; undefined for the key-value store.
   */
  | {
    readonly code: "learnerNotStarted";
    readonly node: number;
    readonly joinAt: string;
    readonly machine: string | undefined;
  }
  /** A node is running but is not a member. `address` is HOST:PEER:CLIENT[:HTTP], if known. */
  | { readonly code: "notMember"; readonly node: number; readonly address: string | undefined }
  /** There is no leader, and members respond at addresses other than their registered ones. */
  | { readonly code: "membersMoved" }
  /** The nodes wait for an operator's consent to start from empty or copied data directories. */
  | { readonly code: "awaitingConsent"; readonly action: "bootstrap" | "resume" }
  /** Restored nodes are waiting for members that may be permanently lost. */
  | {
    readonly code: "restoredNodesWaiting";
    readonly restored: readonly number[];
    readonly unreachable: readonly number[];
  }
  /**
   * The quorum depends on a voter whose data directory was superseded: the node has also run with other data,
   * so its vote does not count. `intact` are the reachable voters that still count.
   */
  | { readonly code: "voterSuperseded"; readonly intact: readonly number[] }
  /** Too few voters are reachable, and the others may never return. */
  | { readonly code: "quorumLost" }
  /** There is no leader, so only stale reads are served. */
  | { readonly code: "onlyStaleReads" };

/**
 * Supplies the advice that ends the sentence about a notice, without a period. Returns undefined to use the
 * default advice.
 */
export type ClusterAdviser = (notice: ClusterNotice) => string | undefined;

export function defaultClusterAdvice(notice: ClusterNotice): string {
  switch (notice.code) {
    case "learnerNotStarted": {
      const how = notice.machine === undefined ? "" : ` with the state machine "${notice.machine}"`;
      return `start it${how} and have it join through ${notice.joinAt}`;
    }
    case "notMember":
      return "add it as a member";
    case "membersMoved":
      return "start a quorum of nodes at their registered addresses, then update the addresses one at a time";
    case "awaitingConsent":
      return `call ${notice.action}() on one node`;
    case "restoredNodesWaiting":
      return `adopt ${nodeList(notice.restored)} to continue without ${
        pluralize(notice.unreachable.length, "it", "them")
      }`;
    case "voterSuperseded":
      return `recover the cluster from ${formatBestDirectory(notice.intact)}`;
    case "quorumLost":
      return "take a stale backup";
    case "onlyStaleReads":
      return "stale reads still work";
  }
}

export function formatBestDirectory(nodes: readonly number[]): string {
  return `the ${nodes.length === 1 ? "" : "most up-to-date "}data directory of ${nodeList(nodes)}`;
}
