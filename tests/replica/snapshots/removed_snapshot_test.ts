/**
 * The snapshot file is deleted under a running replica, whose memory may then be the only copy of the state.
 */
import { assert, assertEquals } from "@std/assert";
import type { ReplicatedState } from "../../../src/state_machine/mod.ts";
import { readChunk } from "./fixture.ts";
import { SnapshotBuilder } from "../../../src/replica/snapshots/snapshot_builder.ts";
import { snapshotName } from "../../../src/storage/snapshot/snapshot_format.ts";
import { appendAndSync, createDisk, entry, open, persist } from "../../support/storage/log_fixture.ts";
import { createReplicaState } from "../../support/replica/state.ts";

const PATH = `d/${snapshotName(1)}`;

function afterRemoval() {
  const disk = createDisk();
  const { storage, directory } = open(disk);
  appendAndSync(storage, persist({ currentTerm: 1, votedFor: 2 }, entry(1, 1)));
  const eventKinds: string[] = [];
  const state = createReplicaState({
    storage: directory,
    store: {
      slicer: { isPaused: false },
      lastApplied: 1,
      approximateBytes: 1,
      snapshotPages: () => [Uint8Array.of(1)].values(),
    } as unknown as ReplicatedState,
    emit: ({ kind }) => eventKinds.push(kind),
  });
  const builder = new SnapshotBuilder(state);
  const finish = () => {
    while (state.disk.deliverResults()) {
      builder.maybeStart();
      builder.slice();
    }
  };
  builder.request("first");
  finish();
  disk.remove(PATH);
  eventKinds.length = 0;
  return { disk, storage: directory, builder, eventKinds, finish };
}

Deno.test("a leader recreates a deleted snapshot that it needs to send, instead of exiting", () => {
  const { storage, builder, eventKinds, finish } = afterRemoval();
  const sender = { storage, chunkBytes: 100, local: builder };
  const chunk = { to: 1, term: 1, index: 1, offset: 0 };
  assertEquals(readChunk(sender, chunk), undefined);
  builder.maybeStart();
  finish();
  assertEquals(eventKinds, ["snapshotUnreadable", "snapshotTaken"]);
  assert(readChunk(sender, chunk) !== undefined);
});

Deno.test("a snapshot request recreates a deleted snapshot", () => {
  const { disk, builder, finish } = afterRemoval();
  builder.request("again");
  finish();
  assertEquals(disk.kindOf(PATH), "file");
});
