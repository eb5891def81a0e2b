/** Snapshot components outside a replica, on a disk that completes each task immediately. */
import type { InstallSnapshotRequest } from "../../../packraft/mod.ts";
import type { ChunkToSend, RaftServer } from "../../../src/raft/mod.ts";
import { DiskTasks } from "../../../src/replica/disk_tasks.ts";
import {
  SnapshotSender,
  type SnapshotSenderOptions,
} from "../../../src/replica/snapshots/snapshot_transfer.ts";
import { INSTANT_DISK } from "../../support/storage/blocking.ts";

/** Call `disk.deliverResults()` in place of a flush. */
export function snapshotOptions() {
  return {
    disk: new DiskTasks(INSTANT_DISK),
    afterBytes: Infinity,
    retainAfter: () => Infinity,
    now: () => 0,
    onTaken() {},
  };
}

/** Returns the message that a leader sends for `chunk`, if any. */
export function readChunk(
  options: Pick<SnapshotSenderOptions, "storage" | "chunkBytes" | "local">,
  chunk: ChunkToSend,
): InstallSnapshotRequest | undefined {
  const disk = new DiskTasks(INSTANT_DISK);
  const raft = {
    isLeader: true,
    view: () => ({ currentTerm: chunk.term }),
    step() {},
  } as unknown as RaftServer;
  let sent: InstallSnapshotRequest | undefined;
  new SnapshotSender({ ...options, raft, disk, send: (_to, message) => sent = message }).send([chunk]);
  disk.deliverResults();
  return sent;
}
