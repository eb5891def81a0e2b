import { assertEquals } from "@std/assert";
import type { ReplicatedState } from "../../../src/state_machine/mod.ts";
import { SnapshotBuilder } from "../../../src/replica/snapshots/snapshot_builder.ts";
import { createStubStorage, task } from "../../support/replica/stub_storage.ts";
import { createReplicaState } from "../../support/replica/state.ts";

Deno.test("a long iteration ends a snapshot slice after one page, and no page is lost", () => {
  const position = { index: 7, term: 1 };
  const written: number[] = [];
  const writer = {
    position,
    writtenBytes: 0,
    write: (page: Uint8Array) => void written.push(...page),
    *flush() {},
    *sync() {},
    *abort() {},
    finish: () => task(() => ({ ...position, totalBytes: 3, checksum: 1 })),
  };
  const store = {
    slicer: { isPaused: false },
    lastApplied: position.index,
    approximateBytes: 3,
    *snapshotPages() {
      for (const byte of [1, 2, 3]) yield Uint8Array.of(byte);
    },
  } as ReplicatedState;
  let isTaken = false;
  let hasTime = true;
  const state = createReplicaState({
    store,
    storage: { ...createStubStorage(), beginSnapshot: () => task(() => writer) },
    emit: ({ kind }) => isTaken = kind === "snapshotTaken",
    hasTime: () => hasTime,
  });
  const builder = new SnapshotBuilder(state);
  const slice = (isIterationLong: boolean) => {
    hasTime = !isIterationLong;
    builder.slice();
    state.disk.deliverResults();
    return [isTaken, written];
  };
  builder.request("client");
  state.disk.deliverResults();
  assertEquals(slice(true), [false, [1]]);
  assertEquals(slice(false), [true, [1, 2, 3]]);
});

Deno.test("draining a queue of small jobs reclaims the log, although jobs are not counted as keys", () => {
  const machine = { itemCount: 0, internalItemCount: 1_000_000 };
  const store = { machine, lastApplied: 7, approximateBytes: 0 } as ReplicatedState;
  let rotations = 0;
  const storage = { ...createStubStorage(), rotateLog: () => task(() => ++rotations) };
  const builder = new SnapshotBuilder(createReplicaState({ store, storage }));
  machine.internalItemCount = 0;
  builder.recordSize();
  assertEquals(rotations, 1);
});
