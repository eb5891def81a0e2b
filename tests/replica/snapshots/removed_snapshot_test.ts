/**
 * The snapshot file is deleted under a running replica, whose memory may then be the only copy of the state.
 */
import { assert, assertEquals } from "@std/assert";
import type { ReplicatedState } from "../../../src/state_machine/mod.ts";
import { SnapshotSender } from "../../../src/replica/snapshots/snapshot_transfer.ts";
import { SnapshotScheduler } from "../../../src/replica/snapshots/snapshot_scheduler.ts";
import { snapshotName } from "../../../src/storage/snapshot/snapshot_format.ts";
import { appendAndSync, createDisk, entry, open, persist } from "../../storage/log_fixture.ts";

const PATH = `d/${snapshotName(1)}`;

function afterRemoval() {
  const disk = createDisk();
  const { storage } = open(disk);
  appendAndSync(storage, persist({ currentTerm: 1, votedFor: 2 }, entry(1, 1)));
  const eventKinds: string[] = [];
  const scheduler = new SnapshotScheduler<string>({
    node: 2,
    storage,
    store: { lastApplied: 1, snapshotPages: () => [Uint8Array.of(1)].values() } as unknown as ReplicatedState,
    afterBytes: Infinity,
    termAt: () => 1,
    emit: ({ kind }) => eventKinds.push(kind),
    respond() {},
  });
  const finish = () => {
    while (scheduler.isInProgress) scheduler.slice(0, Infinity, () => false);
  };
  scheduler.request("first", 0);
  finish();
  disk.remove(PATH);
  eventKinds.length = 0;
  return { disk, storage, scheduler, eventKinds, finish };
}

Deno.test("a leader recreates a deleted snapshot that it needs to send, instead of exiting", () => {
  const { storage, scheduler, eventKinds, finish } = afterRemoval();
  const sender = new SnapshotSender(storage, 100, scheduler);
  const chunk = { to: 1, term: 1, index: 1, offset: 0 };
  assertEquals(sender.createMessage(chunk), undefined);
  scheduler.maybeStart(0);
  finish();
  assertEquals(eventKinds, ["snapshotUnreadable", "snapshotTaken"]);
  assert(sender.createMessage(chunk) !== undefined);
});

Deno.test("a snapshot request recreates a deleted snapshot", () => {
  const { disk, scheduler, finish } = afterRemoval();
  scheduler.request("again", 0);
  finish();
  assertEquals(disk.kindOf(PATH), "file");
});
