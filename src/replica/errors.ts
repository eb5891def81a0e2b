/**
 * Fatal replica errors.
 *
 * @module
 */
import { DraftyError } from "../../packraft/mod.ts";
import type { NodeId, RaftEvent } from "../raft/mod.ts";

export type ReplicaErrorCode = Divergence["kind"] | "snapshotRefused";

/**
 * This replica's state differs from the majority's or the leader's, or it is the leader and the voters are
 * evenly split.
 */
export class DivergedError extends DraftyError {
  override readonly name = "DivergedError";
  override readonly code: Divergence["kind"];
  override readonly fault = "machine";
  /** The first entry that differs, or the last one at which the states matched. */
  readonly index: number;
  /** What the node found: the message without its advice for an operator. */
  readonly problem: string;

  constructor(event: Divergence) {
    const { problem, advice } = describeDivergence(event);
    super(`${problem}; ${advice}`);
    this.problem = problem;
    this.code = event.kind;
    this.index = event.index;
  }
}

type Divergence = Extract<RaftEvent, { kind: "diverged" | "disputed" | "contradicted" }>;

const CAUSES =
  "possible causes: a different build or state machine than on its peers, or faulty memory or disk";

function describeDivergence(event: Divergence): { problem: string; advice: string } {
  switch (event.kind) {
    case "diverged":
      return {
        problem: `this node's state diverged from the majority at entry ${event.index} and must not be read`,
        advice: CAUSES,
      };
    case "disputed":
      return {
        problem: `this node's state diverged from ${event.by.length > 1 ? "nodes" : "node"} ` +
          `${event.by.join(" and ")} at entry ${event.index}, with no majority on either side`,
        advice: `${CAUSES}; any of the data directories may hold the only correct copy`,
      };
    case "contradicted":
      return {
        problem: `committed entry ${event.index} conflicts with the log of the leader, node ${event.leader}`,
        advice: "the other nodes were started from older data, as after adopt; check their data paths and " +
          "mounts. Nothing was changed; this data directory has the writes that they lost, and may be the only copy",
      };
  }
}

/** A peer's snapshot arrived intact but did not load. The attempt destroyed the state in memory only. */
export class SnapshotRefusedError extends DraftyError {
  override readonly name = "SnapshotRefusedError";
  override readonly code = "snapshotRefused";
  override readonly fault = "cluster";
  /** The node that sent the snapshot. */
  readonly sender: NodeId;

  constructor(sender: NodeId, cause: Error) {
    super(`refused the snapshot from node ${sender} and kept this node's own data: ${cause.message}`, {
      cause,
    });
    this.sender = sender;
  }
}
