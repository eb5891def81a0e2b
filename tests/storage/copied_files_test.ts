/** A power cut soon after a start from files that `cp` has written, but not fsynced. */
import { assertEquals, assertThrows } from "@std/assert";
import { saveDirectory } from "../../sim/faults/directories.ts";
import type { SimDisk } from "../../sim/platform/disk.ts";
import { adoptDirectory } from "../../src/storage/adoption.ts";
import { StorageIoError } from "../../src/storage/errors.ts";
import { FileSystemError } from "../../src/storage/file_system.ts";
import { inspectDirectory } from "../../src/storage/inspect.ts";
import {
  after,
  appendAndSync,
  createDisk,
  describe,
  describeOpened,
  EMPTY_STATE,
  entry,
  IDENTITY,
  open,
  persist,
  takeSnapshot,
} from "../support/storage/log_fixture.ts";

/** Builds a directory with a snapshot and several segments, and copies it to `target` without an fsync. */
function copyWithoutSync(target: string) {
  const disk = createDisk(1, { loseSector: 1, loseNameChange: 1 });
  const { storage } = open(disk);
  let state = EMPTY_STATE;
  for (let index = 1; index <= 8; index++) {
    const batch = persist({ currentTerm: 1, votedFor: 2 }, entry(index, 1, 2_000));
    appendAndSync(storage, batch);
    state = after(state, batch);
  }
  takeSnapshot(storage, state, 2);
  storage.close();
  const files = saveDirectory(disk, "d");
  disk.makeDirectory(target);
  for (const [name, bytes] of files) {
    const path = `${target}/${name}`;
    const file = disk.openAppend(path, { create: disk.kindOf(path) === "nothing" });
    file.truncate(0);
    file.append(bytes);
    file.close();
  }
  return { disk, state };
}

const STARTS: Record<string, [target: string, diskState: string, start: (disk: SimDisk) => unknown]> = {
  "a start from a copy": ["copy", "restored", (disk) => open(disk, {}, "copy")],
  "a start from a copy that is not detected": ["d", "intact", (disk) => open(disk)],
  "adopting a copy": ["copy", "intact", (disk) => adoptDirectory(disk, "copy", IDENTITY)],
};

for (const [name, [target, diskState, start]] of Object.entries(STARTS)) {
  Deno.test(`a power cut after ${name} loses nothing`, () => {
    const { disk, state } = copyWithoutSync(target);
    start(disk);
    disk.faults.loseNameChange = target === "copy" ? 1 : 0; // or the crash would undo an overwrite in place
    disk.crash();
    const opened = open(disk, {}, target);
    // Adoption moves to a term that the original cluster cannot have used.
    const expected = describe(state).replace(
      "term 1 vote 2",
      name.startsWith("adopting") ? "term 10001 vote 0" : "$&",
    );
    assertEquals([describeOpened(opened), opened.storage.recovered.diskState], [expected, diskState]);
  });
}

Deno.test("a copied snapshot that cannot be fsynced can be inspected, but is a disk error at the start", () => {
  const { disk } = copyWithoutSync("copy");
  disk.beforeOperation = (operation, path) => {
    if (path.includes("snapshot")) throw new FileSystemError("io", operation, path, "injected");
  };
  assertEquals(inspectDirectory(disk, "copy").lastIndex, 8);
  assertThrows(() => open(disk, {}, "copy"), StorageIoError, "snapshot");
});
