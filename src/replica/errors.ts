/**
 * What a replica refuses to go on with.
 *
 * @module
 */
import { DraftyError } from "../../packraft/mod.ts";
import type { RaftEvent } from "../raft/mod.ts";

export type ReplicaErrorCode = Divergence["kind"] | "otherMembers";

/**
 * This replica's state is not that of the majority, or not that of the leader. Or it leads, and as many voters
 * contradict its state as agree with it.
 */
export class DivergedError extends DraftyError {
  override readonly name = "DivergedError";
  override readonly code: Divergence["kind"];
  override readonly fault = "machine";
  /** The first entry that differs, or the last after which all was the same. */
  readonly index: number;

  constructor(event: Divergence) {
    super(sentenceOf(event));
    this.code = event.kind;
    this.index = event.index;
  }
}

type Divergence = Extract<RaftEvent, { kind: "diverged" | "disputed" | "contradicted" }>;

function sentenceOf(event: Divergence): string {
  switch (event.kind) {
    case "diverged":
      return wrongSince(event.index);
    case "disputed":
      return disputedSince(event.index, event.by);
    case "contradicted":
      return contradictedAt(event.index, event.leader);
  }
}

/** The configuration and the cluster's own state name different members. */
export class MembersError extends DraftyError {
  override readonly name = "MembersError";
  override readonly code = "otherMembers";
  override readonly fault = "operator";
  readonly members: readonly number[];
  readonly configured: readonly number[];

  constructor(members: readonly number[], configured: readonly number[]) {
    super(
      `the configuration has nodes ${configured.join(", ")}, and the cluster's snapshot nodes ${
        members.join(", ")
      }: ` +
        "give every node the configuration that the cluster was started with",
    );
    this.members = members;
    this.configured = configured;
  }
}

function wrongSince(index: number): string {
  return `the state of this node differs from the states of a majority since entry ${index}: it must not be read any more`;
}

function disputedSince(index: number, nodes: readonly number[]): string {
  const others = `${nodes.length > 1 ? "nodes" : "node"} ${nodes.join(" and ")}`;
  return `the states of this node and of ${others} differ since entry ${index}, and no majority says which is wrong: ` +
    "each data directory may have the only good copy";
}

function contradictedAt(index: number, leader: number): string {
  return `entry ${index} is committed here, and node ${leader}, which leads, has another in its place: the others were ` +
    "started from older files. Nothing was changed, and this data directory may have the only copy of what they lack";
}
