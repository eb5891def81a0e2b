import { assertEquals } from "@std/assert";
import type { ReplicatedState } from "../../../src/state_machine/mod.ts";
import { SnapshotBuilder } from "../../../src/replica/snapshots/snapshot_builder.ts";
import { createStubStorage } from "../stub_storage.ts";

Deno.test("a long iteration ends a snapshot slice after one page, and no page is lost", () => {
  const position = { index: 7, term: 1 };
  const written: number[] = [];
  const beginSnapshot = () => ({
    position,
    writtenBytes: 0,
    write: (page: Uint8Array) => void written.push(...page),
    sync() {},
    abort() {},
    finish: () => ({ ...position, totalBytes: 3, checksum: 1 }),
  });
  const store = {
    approximateBytes: 3,
    *snapshotPages() {
      for (const byte of [1, 2, 3]) yield Uint8Array.of(byte);
    },
  } as ReplicatedState;
  const builder = new SnapshotBuilder({ ...createStubStorage(), beginSnapshot }, store, Infinity);
  builder.start(position, 0);
  assertEquals([builder.slice(0, 0, () => true).kind, written], ["more", [1]]);
  assertEquals([builder.slice(0, 0, () => false).kind, written], ["taken", [1, 2, 3]]);
});
