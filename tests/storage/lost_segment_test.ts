import { assertEquals, assertThrows } from "@std/assert";
import { CRASH_FAULTS, type SimDisk } from "../../sim/platform/disk.ts";
import { appendAll } from "../../src/storage/disk_guard.ts";
import { StorageBlockedError, StorageIoError } from "../../src/storage/errors.ts";
import { FileSystemError } from "../../src/storage/file_system.ts";
import { inspectDirectory } from "../../src/storage/inspect.ts";
import { LockFileWriter } from "../../src/storage/lock_file.ts";
import { segmentName } from "../../src/storage/wal/segment_format.ts";
import { snapshotName } from "../../src/storage/snapshot/snapshot_format.ts";
import {
  appendAndSync,
  buildSnapshotBody,
  createDisk,
  entry,
  install,
  open,
  persist,
} from "../support/storage/log_fixture.ts";
import { checkLostSegment } from "../support/storage/lost_segment.ts";
import { goldenFile } from "../support/golden.ts";
import { runSync } from "../../src/storage/disk_task.ts";
import expected from "./testdata/lost_segment.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const VOTED = { currentTerm: 1, votedFor: 1 };

Deno.test("after a kill, a missing last segment is reported until a new incarnation starts", () => {
  const disk = createDisk();
  checkLostSegment(disk, "d", () => disk.killProcess());
});

/** A disk with three segments in the directory `d`. */
function withThreeSegments(disk = createDisk()) {
  const { storage } = open(disk, { segmentBytes: 1_000 }, "d");
  for (const index of [1, 2, 3]) appendAndSync(storage, persist(VOTED, entry(index, 1, 1_000)));
  storage.close();
  return disk;
}

Deno.test("if all segments are missing, none is created before the first batch", () => {
  const disk = withThreeSegments();
  for (const sequence of [1, 2, 3]) disk.remove(`d/${segmentName(sequence)}`);
  open(disk, {}, "d").storage.close();
  assertEquals(disk.list("d"), ["checkpoint", "lock"]);

  const { storage } = open(disk, {}, "d");
  assertEquals(storage.recovered.diskState, "damaged");
  appendAndSync(storage, persist({ ...VOTED, incarnation: 1 }, entry(1, 1, 10)));
  storage.close();
  const next = open(disk, {}, "d").storage;
  assertEquals([next.recovered.diskState, next.recovered.entries.length], ["intact", 1]);
  next.close();
});

Deno.test("a copy without its last segment reports the missing segment", () => {
  const disk = withThreeSegments();
  disk.makeDirectory("copy");
  for (const name of disk.list("d").filter((name) => name !== segmentName(3))) {
    const file = disk.openAppend(`copy/${name}`, { create: true });
    runSync(appendAll(file, disk.read(`d/${name}`)));
    file.close();
  }
  golden("missing-last-segment", String(inspectDirectory(disk, "copy").copied));
});

Deno.test("the loss of the only segment is detected, even if the lock file did not name it at first", () => {
  for (const wasNamed of [true, false]) {
    const disk = createDisk();
    const { storage } = open(disk, {}, "d");
    appendAndSync(storage, persist(VOTED, entry(1, 1, 10)));
    storage.close();
    if (!wasNamed) {
      const lock = disk.openAppend("d/lock", { create: false });
      lock.truncate(0);
      lock.close();
      open(disk, {}, "d").storage.close();
    }
    // Without the lock file's proof of the last fsync, that start added a segment.
    const segments = disk.list("d").filter((name) => name !== "lock");
    for (const name of segments) disk.remove(`d/${name}`);
    const next = open(disk, {}, "d").storage;
    assertEquals([next.recovered.diskState, next.report.missingSegment], ["damaged", segments.at(-1)]);
    next.close();
  }
});

Deno.test("a snapshot that arrives before the first batch does not hide that the last segment is missing", () => {
  const disk = withThreeSegments();
  disk.remove(`d/${segmentName(3)}`);
  const { storage, state } = open(disk, {}, "d");
  const { info, body } = buildSnapshotBody([1, 2, 3, 4].map((index) => entry(index, 1)), 4);
  const receiver = storage.beginReceiving(info);
  receiver.write(body);
  install(receiver, state, false);
  disk.killProcess();
  const next = open(disk, {}, "d").storage;
  assertEquals(next.recovered.diskState, "damaged");
  appendAndSync(next, persist({ ...VOTED, incarnation: 5 }, entry(5, 1)));
  next.close();
  assertEquals(inspectDirectory(disk, "d").missingSegment, undefined);
});

Deno.test("a power cut after a start does not hide that the last segment is missing", () => {
  for (let seed = 1; seed <= 20; seed++) {
    const disk = withThreeSegments(createDisk(seed, { loseTail: 1 }, () => 1_000));
    // Make the lock file durable, as the OS would have by now.
    disk.replaceFile("d/lock", disk.read("d/lock"));
    disk.remove(`d/${segmentName(3)}`);
    open(disk, {}, "d");
    disk.crash();
    const { storage } = open(disk, {}, "d");
    assertEquals([storage.recovered.diskState, storage.report.missingSegment], ["damaged", segmentName(3)]);
    storage.close();
  }
});

const BEFORE_THE_CUT: Readonly<Record<string, (disk: SimDisk) => void>> = {
  "a start": (disk) => open(disk, {}, "d"),
  "a stop": (disk) => open(disk, {}, "d").storage.close(),
  "a new segment": (disk) => {
    appendAndSync(open(disk, { segmentBytes: 1_000 }, "d").storage, persist(VOTED, entry(4, 1, 10)));
  },
};

for (const [what, act] of Object.entries(BEFORE_THE_CUT)) {
  Deno.test(`a missing last segment is detected if the power was cut right after ${what}`, () => {
    for (let seed = 1; seed <= 20; seed++) {
      const disk = withThreeSegments(createDisk(seed, CRASH_FAULTS));
      // Make the lock file durable, as the OS would have by now.
      disk.replaceFile("d/lock", disk.read("d/lock"));
      act(disk);
      disk.crash();
      const last = disk.list("d").at(-1);
      disk.remove(`d/${last}`);
      const { storage } = open(disk, {}, "d");
      assertEquals(
        [storage.recovered.diskState, storage.report.missingSegment],
        ["damaged", last],
        `seed ${seed}`,
      );
      storage.close();
    }
  });
}

Deno.test("when recording a new segment in the lock file, an I/O error is fatal but a full disk is not", () => {
  for (const code of ["io", "noSpace"] as const) {
    const disk = withThreeSegments();
    let isFailing = false;
    disk.lock = (path) => {
      const writer = new LockFileWriter(disk.read("d/lock"), 1, {
        write: () => {
          if (isFailing) throw new FileSystemError(code, "note", `${path}/lock`, "injected");
        },
        sync: () => {},
      });
      return Object.assign(writer, { isReplaced: () => false, close: () => writer.release() });
    };
    const { storage } = open(disk, { segmentBytes: 1_000 }, "d");
    isFailing = true;
    const write = () => appendAndSync(storage, persist(VOTED, entry(4, 1, 10)));
    if (code === "io") {
      assertThrows(write, StorageIoError, "d/lock");
      assertThrows(write, StorageIoError, "d/lock");
    } else write();
    storage.close();
  }
});

Deno.test("losing a received snapshot is damage only once something was written after it", () => {
  const batches = [undefined, persist({ currentTerm: 2, votedFor: 3 }), persist(undefined, entry(6, 1))];
  for (const batch of batches) {
    const disk = withThreeSegments();
    const { storage, state } = open(disk, {}, "d");
    const before = storage.recovered;
    const { info, body } = buildSnapshotBody([1, 2, 3, 4, 5].map((index) => entry(index, 1)), 5);
    const receiver = storage.beginReceiving(info);
    receiver.write(body);
    disk.capacityBytes = 0;
    install(receiver, state, false);
    if (batch !== undefined) {
      assertThrows(() => storage.append(batch), StorageBlockedError);
      disk.capacityBytes = Infinity;
      appendAndSync(storage, batch);
    }
    disk.crash();
    disk.remove(`d/${snapshotName(5)}`);
    const { recovered } = open(disk, {}, "d").storage;
    if (batch === undefined) assertEquals(recovered, before);
    else assertEquals(recovered.diskState, "damaged");
  }
});
