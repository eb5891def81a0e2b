/**
 * The events that a replica emits for logs and metrics: Raft decisions and storage activity.
 *
 * @module
 */
import type { WriteBlock } from "../../packraft/mod.ts";
import type { CheckpointEvent } from "../storage/mod.ts";
import type { ClockJump } from "./clock_jumps.ts";
import type { DiskHealthChange } from "./disk_health.ts";
import type { TimeoutChange } from "./timeout_changes.ts";
import type { NodeId, RaftEvent } from "../raft/mod.ts";

export type ReplicaEvent =
  | RaftEvent
  | ClockJump
  | TimeoutChange
  | DiskHealthChange
  | CheckpointEvent
  /** The leader is about to transfer leadership because of its disk or a long replay. */
  | { readonly kind: "stepDown"; readonly reason: string }
  /**
   * The node has started or stopped rejecting reads and watches because its disk keeps it behind. See
   * `ServingCheck`.
   */
  | { readonly kind: "servingSuspended" | "servingResumed" }
  | { readonly kind: "snapshotTaken"; readonly index: number; readonly totalBytes: number }
  | { readonly kind: "snapshotFailed"; readonly reason: string }
  /** A received snapshot failed validation or could not be stored. */
  | { readonly kind: "snapshotRejected"; readonly from: NodeId; readonly reason: string }
  /** Old entries that a follower needs could not be read from disk. */
  | { readonly kind: "logUnreadable"; readonly reason: string }
  /** This node's snapshot file is damaged or missing, and will be replaced from the state in memory. */
  | { readonly kind: "snapshotUnreadable"; readonly reason: string }
  /** Writes are blocked, or unblocked if the reason is "none". `detail` has the cause and the fix. */
  | { readonly kind: "writeBlock"; readonly writeBlock: WriteBlock; readonly detail: string };
