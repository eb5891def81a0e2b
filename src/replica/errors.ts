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

  constructor(event: Divergence) {
    super(formatDivergence(event));
    this.code = event.kind;
    this.index = event.index;
  }
}

type Divergence = Extract<RaftEvent, { kind: "diverged" | "disputed" | "contradicted" }>;

function formatDivergence(event: Divergence): string {
  switch (event.kind) {
    case "diverged":
      return formatDiverged(event.index);
    case "disputed":
      return formatDisputed(event.index, event.by);
    case "contradicted":
      return formatConflict(event.index, event.leader);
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

const CAUSES =
  "possible causes: a different build or state machine than on its peers, or faulty memory or disk";

function formatDiverged(index: number): string {
  return `this node's state diverged from the majority at entry ${index} and must not be read (${CAUSES})`;
}

function formatDisputed(index: number, nodes: readonly number[]): string {
  const others = `${nodes.length > 1 ? "nodes" : "node"} ${nodes.join(" and ")}`;
  return `this node's state diverged from ${others} at entry ${index}, with no majority on either side (${CAUSES}); ` +
    "any of the data directories may hold the only correct copy";
}

function formatConflict(index: number, leader: number): string {
  return `committed entry ${index} conflicts with the log of the leader, node ${leader}: the other nodes were started ` +
    "from older data, as after adopt; check their data paths and mounts. Nothing was changed; this data " +
    "directory has the writes that they lost, and may be the only copy";
}
