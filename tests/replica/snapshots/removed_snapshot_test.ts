/** A replica whose snapshot is removed while it runs. Its memory may be the last copy of the state. */
import { assert, assertEquals } from "@std/assert";
import type { ReplicatedState } from "../../../src/state_machine/mod.ts";
import { SnapshotSending } from "../../../src/replica/snapshots/snapshot_transfer.ts";
import { SnapshotWork } from "../../../src/replica/snapshots/snapshot_scheduler.ts";
import { snapshotName } from "../../../src/storage/snapshot/snapshot_format.ts";
import { appendAndSync, entry, makeDisk, open, persist } from "../../storage/log_fixture.ts";

const PATH = `d/${snapshotName(1)}`;

function afterRemoval() {
  const disk = makeDisk();
  const { storage } = open(disk);
  appendAndSync(storage, persist({ currentTerm: 1, votedFor: 2 }, entry(1, 1)));
  const told: string[] = [];
  const work = new SnapshotWork<string>({
    node: 2,
    storage,
    store: { lastApplied: 1, snapshotPages: () => [Uint8Array.of(1)].values() } as unknown as ReplicatedState,
    afterBytes: Infinity,
    termAt: () => 1,
    tell: ({ kind }) => told.push(kind),
    respond() {},
  });
  const finish = () => {
    while (work.isUnderWay) work.slice(0, Infinity, () => false);
  };
  work.request("first", 0);
  finish();
  disk.remove(PATH);
  told.length = 0;
  return { disk, storage, work, told, finish };
}

Deno.test("a leader that is to send a snapshot that was removed takes another, and does not end", () => {
  const { storage, work, told, finish } = afterRemoval();
  const sending = new SnapshotSending(storage, 100, work);
  const chunk = { to: 1, term: 1, index: 1, offset: 0 };
  assertEquals(sending.messageFor(chunk), undefined);
  work.maybeBegin(0);
  finish();
  assertEquals(told, ["snapshotUnreadable", "snapshotTaken"]);
  assert(sending.messageFor(chunk) !== undefined);
});

Deno.test("who asks for a snapshot is not told of one that was removed: it is taken again", () => {
  const { disk, work, finish } = afterRemoval();
  work.request("again", 0);
  finish();
  assertEquals(disk.kindOf(PATH), "file");
});
