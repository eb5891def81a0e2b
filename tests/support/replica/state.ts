/**
 * The shared state for testing one part of a replica, on a disk that completes each task immediately.
 *
 * @module
 */
import { Store } from "../../../src/kv/mod.ts";
import type { Input } from "../../../src/raft/mod.ts";
import type { ReplicaOutput } from "../../../src/replica/mod.ts";
import { ReplicaState } from "../../../src/replica/state.ts";
import { INSTANT_DISK } from "../storage/blocking.ts";
import { createRaftOptions } from "./options.ts";
import { createStubStorage } from "./stub_storage.ts";

interface Parts extends Partial<ReplicaOutput<string>>, Partial<Pick<ReplicaState, "store" | "storage">> {
  readonly chunkBytes?: number;
  readonly step?: (input: Input) => void;
}

/** Its Raft core is a stub that leads term 1. Call `disk.deliverResults()` in place of a flush. */
export function createReplicaState(
  { store = new Store(), storage, chunkBytes = 100, step = () => {}, ...output }: Parts,
): ReplicaState<string> {
  const options = {
    raft: createRaftOptions([1]),
    storage: createStubStorage(),
    store: new Store(),
    clusterId: "drafty",
    maxPendingRequests: 10,
    maxUncommittedBatches: 2,
    snapshotAfterBytes: Infinity,
    snapshotChunkBytes: chunkBytes,
  };
  const state = new ReplicaState(
    options,
    { ...INSTANT_DISK, send() {}, respond() {}, emit() {}, ...output },
    0,
    0,
  );
  const view = () => ({ currentTerm: 1, log: { termAt: () => 1 } });
  return Object.assign(state, {
    store,
    storage,
    raft: { isLeader: true, retainAfter: Infinity, view, step },
  });
}
