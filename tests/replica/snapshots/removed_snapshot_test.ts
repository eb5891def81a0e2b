/**
 * The snapshot file is deleted under a running replica, whose memory may then be the only copy of the state.
 */
import { assert, assertEquals } from "@std/assert";
import type { ReplicatedState } from "../../../src/state_machine/mod.ts";
import { readChunk, snapshotOptions } from "./fixture.ts";
import { SnapshotScheduler } from "../../../src/replica/snapshots/snapshot_scheduler.ts";
import { snapshotName } from "../../../src/storage/snapshot/snapshot_format.ts";
import { appendAndSync, createDisk, entry, open, persist } from "../../support/storage/log_fixture.ts";

const PATH = `d/${snapshotName(1)}`;

function afterRemoval() {
  const disk = createDisk();
  const { storage, directory } = open(disk);
  const options = snapshotOptions();
  appendAndSync(storage, persist({ currentTerm: 1, votedFor: 2 }, entry(1, 1)));
  const eventKinds: string[] = [];
  const scheduler = new SnapshotScheduler<string>({
    node: 2,
    storage: directory,
    store: {
      slicer: { isPaused: false },
      lastApplied: 1,
      approximateBytes: 1,
      snapshotPages: () => [Uint8Array.of(1)].values(),
    } as unknown as ReplicatedState,
    ...options,
    termAt: () => 1,
    emit: ({ kind }) => eventKinds.push(kind),
    respond() {},
  });
  const finish = () => {
    while (options.disk.deliverResults()) {
      scheduler.maybeStart();
      scheduler.slice(() => false);
    }
  };
  scheduler.request("first");
  finish();
  disk.remove(PATH);
  eventKinds.length = 0;
  return { disk, storage: directory, scheduler, eventKinds, finish };
}

Deno.test("a leader recreates a deleted snapshot that it needs to send, instead of exiting", () => {
  const { storage, scheduler, eventKinds, finish } = afterRemoval();
  const sender = { storage, chunkBytes: 100, local: scheduler };
  const chunk = { to: 1, term: 1, index: 1, offset: 0 };
  assertEquals(readChunk(sender, chunk), undefined);
  scheduler.maybeStart();
  finish();
  assertEquals(eventKinds, ["snapshotUnreadable", "snapshotTaken"]);
  assert(readChunk(sender, chunk) !== undefined);
});

Deno.test("a snapshot request recreates a deleted snapshot", () => {
  const { disk, scheduler, finish } = afterRemoval();
  scheduler.request("again");
  finish();
  assertEquals(disk.kindOf(PATH), "file");
});
