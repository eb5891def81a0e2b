import { assertEquals } from "@std/assert";
import type { ReplicatedState } from "../../../src/state_machine/mod.ts";
import { SnapshotTaking } from "../../../src/replica/snapshots/snapshot_builder.ts";
import { forgetfulStorage } from "../memory_storage.ts";

Deno.test("a slice of a snapshot ends after one page if the turn is long, and no page is lost", () => {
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
    *snapshotPages() {
      for (const byte of [1, 2, 3]) yield Uint8Array.of(byte);
    },
  } as ReplicatedState;
  const taking = new SnapshotTaking({ ...forgetfulStorage(), beginSnapshot }, store, Infinity);
  taking.begin(position, 0);
  assertEquals([taking.slice(0, 0, () => true).kind, written], ["more", [1]]);
  assertEquals([taking.slice(0, 0, () => false).kind, written], ["taken", [1, 2, 3]]);
});
