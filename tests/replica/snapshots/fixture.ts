/** Snapshot components outside a replica, on a disk that completes each task immediately. */
import type { InstallSnapshotRequest } from "../../../packraft/mod.ts";
import type { ChunkToSend } from "../../../src/raft/mod.ts";
import { type LocalSnapshots, SnapshotSender } from "../../../src/replica/snapshots/snapshot_transfer.ts";
import type { DurableStorage } from "../../../src/storage/mod.ts";
import { createReplicaState } from "../../support/replica/state.ts";

/** Returns the message that a leader sends for `chunk`, if any. */
export function readChunk(
  options: { storage: DurableStorage; chunkBytes: number; local: LocalSnapshots },
  chunk: ChunkToSend,
): InstallSnapshotRequest | undefined {
  let sent: InstallSnapshotRequest | undefined;
  const state = createReplicaState({ ...options, send: (_to, message) => sent = message as typeof sent });
  new SnapshotSender(state, options.local).send([chunk]);
  state.disk.deliverResults();
  return sent;
}
