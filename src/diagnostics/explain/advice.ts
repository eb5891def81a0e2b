/**
 * What an explanation advises people to do. The words here name no command, because a program that embeds a node has
 * none of drafty's. A program that has commands gives its own words, by the code of the notice.
 *
 * @module
 */
import { forCount, nodeList } from "./phrases.ts";

/** Something in a cluster that people can act on. */
export type ClusterNotice =
  /**
   * A learner was registered, and has never run. It can join at `joinAt`, which is HOST:CLIENT. `machine` is the state
   * machine that it needs; undefined for the key-value store.
   */
  | {
    readonly code: "learnerNotBegun";
    readonly node: number;
    readonly joinAt: string;
    readonly machine: string | undefined;
  }
  /** A node runs, but is no member. */
  | { readonly code: "notMember"; readonly node: number }
  /** Members answer at other addresses than those where the others look for them, and nobody leads. */
  | { readonly code: "membersMoved" }
  /** Nodes whose files were copied wait for others, which may be gone for good. */
  | { readonly code: "copiesWait"; readonly copied: readonly number[]; readonly away: readonly number[] }
  /** The quorum depends on a voter whose data directory was superseded. `intact` are the voters that still count. */
  | { readonly code: "voterSuperseded"; readonly intact: readonly number[] }
  /** Nobody leads, so only stale reads are served. */
  | { readonly code: "onlyStaleReads" };

/** Returns the words that end the sentence about a notice, without a full stop. Undefined leaves the plain ones. */
export type ClusterAdviser = (notice: ClusterNotice) => string | undefined;

export function plainAdviceOf(notice: ClusterNotice): string {
  switch (notice.code) {
    case "learnerNotBegun": {
      const how = notice.machine === undefined ? "" : ` with the state machine "${notice.machine}"`;
      return `start it${how}, and let it join at ${notice.joinAt}`;
    }
    case "notMember":
      return "register it to make it one";
    case "membersMoved":
      return "start enough nodes where the members have them, then tell the others of one move after the other";
    case "copiesWait":
      return `${nodeList(notice.copied)} can be adopted, to go on without ${
        forCount(notice.away.length, "it", "them")
      }`;
    case "voterSuperseded":
      return `recover the cluster from ${formatBestDirectory(notice.intact)}`;
    case "onlyStaleReads":
      return "stale reads are served";
  }
}

export function formatBestDirectory(nodes: readonly number[]): string {
  return `the ${nodes.length === 1 ? "" : "most up-to-date "}data directory of ${nodeList(nodes)}`;
}
