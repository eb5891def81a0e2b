/**
 * What happens in a replica that a person may want to know: what its server decides, and what it does with its disk.
 *
 * @module
 */
import type { NodeId, RaftEvent } from "../raft/mod.ts";

export type ReplicaEvent =
  | RaftEvent
  | { readonly kind: "snapshotTaken"; readonly index: number; readonly totalBytes: number }
  | { readonly kind: "snapshotFailed"; readonly reason: string }
  /** A snapshot that was not what its sender had announced, or for which there is no room. */
  | { readonly kind: "snapshotRefused"; readonly from: NodeId; readonly reason: string }
  /** Old entries that a follower lacks could not be read back. */
  | { readonly kind: "logUnreadable"; readonly reason: string }
  /** The snapshot that a follower lacks is damaged. */
  | { readonly kind: "snapshotUnreadable"; readonly reason: string }
  /** The disk is full, and `detail` says why the node thinks so. Without `detail`, the disk has room again. */
  | { readonly kind: "diskFull"; readonly detail: string | undefined };
