/**
 * What happens in a replica that a person may want to know: what its server decides, and what it does with its disk.
 *
 * @module
 */
import type { WriteObstacle } from "../../packraft/mod.ts";
import type { ClockJump } from "./clock_jumps.ts";
import type { NodeId, RaftEvent } from "../raft/mod.ts";

export type ReplicaEvent =
  | RaftEvent
  | ClockJump
  | { readonly kind: "snapshotTaken"; readonly index: number; readonly totalBytes: number }
  | { readonly kind: "snapshotFailed"; readonly reason: string }
  /** A snapshot that was not what its sender had announced, or for which there is no room. */
  | { readonly kind: "snapshotRefused"; readonly from: NodeId; readonly reason: string }
  /** Old entries that a follower lacks could not be read back. */
  | { readonly kind: "logUnreadable"; readonly reason: string }
  /** The snapshot that a follower lacks is damaged. */
  | { readonly kind: "snapshotUnreadable"; readonly reason: string }
  /** The node cannot write, and `detail` says why and what to do. With the obstacle "none", it can write again. */
  | { readonly kind: "writeObstacle"; readonly obstacle: WriteObstacle; readonly detail: string };
