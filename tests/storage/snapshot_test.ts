/** Writing, receiving and reading snapshot files, including crashes and full disks. */
import { assert, assertEquals, assertStrictEquals, assertThrows } from "@std/assert";
import { CRASH_FAULTS, type SimDisk } from "../../sim/platform/disk.ts";
import { MAX_PAGE_BYTES } from "../../src/storage/durable_storage.ts";
import { BadSnapshotError, StorageBlockedError, StorageIoError } from "../../src/storage/errors.ts";
import { FileSystemError } from "../../src/storage/file_system.ts";
import { PageCheck } from "../../src/storage/snapshot/page_check.ts";
import { snapshotName } from "../../src/storage/snapshot/snapshot_format.ts";
import { readPages, SnapshotDamage } from "../../src/storage/snapshot/snapshot_reader.ts";
import {
  after,
  appendAndSync,
  buildSnapshotBody,
  Crash,
  createDisk,
  describe,
  describeOpened,
  EMPTY_STATE,
  entry,
  install,
  open,
  type Opened,
  pagesOf,
  persist,
  type PersistentState,
  positionOf,
  takeSnapshot,
} from "../support/storage/log_fixture.ts";
import { goldenFile } from "../support/golden.ts";
import goldenText from "./testdata/snapshot.golden" with { type: "text" };
import { slowTest } from "../support/slow.ts";

const golden = goldenFile(import.meta, goldenText);

const OPTIONS = { segmentBytes: 900 };

function createState(count: number, term = 1): PersistentState {
  const entries = Array.from({ length: count }, (_, i) => entry(i + 1, term, 100));
  return after(EMPTY_STATE, persist({ currentTerm: term, votedFor: 1 }, ...entries));
}

function fill(disk: SimDisk, { hardState, log }: PersistentState): Opened {
  const opened = open(disk, OPTIONS);
  appendAndSync(opened.storage, persist(hardState));
  for (const one of log) appendAndSync(opened.storage, persist(undefined, one));
  return opened;
}

function listFiles(disk: SimDisk, kind: string): string[] {
  return disk.list("d").filter((name) => name.startsWith(kind));
}

Deno.test("a snapshot compacts the segments before it and is loaded at startup", () => {
  const disk = createDisk();
  const persisted = createState(20);
  const { storage } = fill(disk, persisted);
  const segments = listFiles(disk, "log-").length;
  const info = takeSnapshot(storage, persisted, 15);
  assertEquals(storage.snapshot, info);
  assertEquals([info.index, info.term], [15, 1]);
  assertEquals(disk.list("d").filter((name) => name.startsWith("snapshot")), [snapshotName(15)]);
  assertEquals(info.totalBytes, disk.read(`d/${snapshotName(15)}`).length - 512);
  assert(listFiles(disk, "log-").length < segments - 1);
  takeSnapshot(storage, persisted, 18);
  assertEquals(listFiles(disk, "snapshot-"), [snapshotName(18)]);
  disk.crash();
  const again = open(disk, OPTIONS);
  assertEquals(describeOpened(again), describe(persisted));
  assertEquals(again.storage.recovered.snapshot, { index: 18, term: 1 });
  assertEquals(again.storage.report.snapshot, again.storage.snapshot);
  assert(again.storage.recovered.base.index > 0);
});

Deno.test("a snapshot of the whole log leaves one segment with only the hard state", () => {
  const disk = createDisk();
  const persisted = createState(20);
  const { storage } = fill(disk, persisted);
  takeSnapshot(storage, persisted, 20);
  assertEquals(listFiles(disk, "log-").length, 1);
  assert(storage.logBytes < 600);
  appendAndSync(storage, persist(undefined, entry(21, 1, 3)));
  disk.crash();
  assertEquals(
    describeOpened(open(disk, OPTIONS)),
    describe(after(persisted, persist(undefined, entry(21, 1, 3)))),
  );
});

Deno.test("a snapshot that finishes after a newer one was received is discarded", () => {
  const disk = createDisk();
  const persisted = createState(9);
  const { storage, state } = fill(disk, persisted);
  const writer = storage.beginSnapshot(positionOf(persisted.log, 5));
  for (const page of pagesOf(persisted.log, 5)) writer.write(page);
  const { info, body } = buildSnapshotBody(createState(12).log, 12);
  const receiver = storage.beginReceiving(info);
  receiver.write(body);
  install(receiver, state, false);
  assertEquals(writer.finish(), info);
  assertEquals(listFiles(disk, "snapshot-"), [snapshotName(12)]);
  golden("writer-closed", assertThrows(() => writer.write(new Uint8Array(1)), Error).message);
});

Deno.test("SnapshotWriter rejects empty and oversized pages and a concurrent writer", () => {
  const { storage } = fill(createDisk(), createState(3));
  const writer = storage.beginSnapshot({ index: 3, term: 1 });
  golden("empty-page", assertThrows(() => writer.write(new Uint8Array(0)), RangeError).message);
  assertThrows(() => writer.write(new Uint8Array(MAX_PAGE_BYTES + 1)), RangeError, "2097153 B");
  golden(
    "already-in-progress",
    assertThrows(() => storage.beginSnapshot({ index: 3, term: 1 }), Error).message,
  );
  writer.write(new Uint8Array(MAX_PAGE_BYTES));
  assertEquals(writer.writtenBytes, MAX_PAGE_BYTES + 8);
  writer.abort();
  writer.abort();
  storage.beginSnapshot({ index: 3, term: 1 }).abort();
});

Deno.test("abort() leaves nothing behind and keeps the older snapshot", () => {
  const disk = createDisk();
  const persisted = createState(9);
  const { storage, state } = fill(disk, persisted);
  const older = takeSnapshot(storage, persisted, 4);
  const before = disk.list("d");
  const writer = storage.beginSnapshot({ index: 8, term: 1 });
  writer.write(new Uint8Array(300_000));
  writer.abort();
  const { info, body } = buildSnapshotBody(createState(12).log, 12);
  const receiver = storage.beginReceiving(info);
  receiver.write(body.subarray(0, 100));
  receiver.abort();
  golden("receiver-closed", assertThrows(() => install(receiver, state, false), Error).message);
  assertEquals([disk.list("d"), storage.snapshot], [before, older]);
});

slowTest("pages of all sizes round-trip across read chunk boundaries", () => {
  const disk = createDisk();
  const { storage } = fill(disk, createState(3));
  const sizes = [1, 7, 8, 4096, 1024 * 1024 - 24, 1, 1024 * 1024, MAX_PAGE_BYTES, 3, 262_144, 700_000, 2];
  const pages = sizes.map((size, i) => Uint8Array.from({ length: size }, (_, at) => (at * 31 + i) & 0xff));
  const writer = storage.beginSnapshot({ index: 3, term: 1 });
  for (const page of pages) writer.write(page);
  const info = writer.finish();
  const file = disk.openRead(`d/${snapshotName(3)}`);
  const read = [...readPages(file)];
  assertEquals(read.map(({ length }) => length), sizes);
  read.forEach((page, i) => assert(page.every((byte, at) => byte === pages[i]?.[at]), `page ${i}`));
  const generator = readPages(file);
  let result = generator.next();
  while (!result.done) result = generator.next();
  assertEquals(result.value, { totalBytes: info.totalBytes, checksum: info.checksum });
});

Deno.test("SnapshotReader reads any range, even after a newer snapshot replaces its file", () => {
  const disk = createDisk();
  const persisted = createState(9);
  const { storage } = fill(disk, persisted);
  assertEquals(storage.openSnapshot(), undefined);
  const info = takeSnapshot(storage, persisted, 4);
  const reader = storage.openSnapshot();
  assert(reader !== undefined);
  const whole = reader.read(0, 1e6);
  assertEquals(whole.length, info.totalBytes);
  takeSnapshot(storage, persisted, 8);
  assertEquals(reader.read(30, 20), whole.subarray(30, 50));
  assertEquals(reader.read(info.totalBytes - 5, 20), whole.subarray(info.totalBytes - 5));
  assertEquals([reader.read(info.totalBytes, 9).length, reader.info], [0, info]);
  reader.close();
});

Deno.test("PageCheck accepts any chunk size and detects every bit flip", () => {
  const { info, body } = buildSnapshotBody(createState(5).log, 5);
  for (const chunkBytes of [1, 2, 3, 7, 8, 9, 50, body.length]) {
    const check = new PageCheck();
    for (let at = 0; at < body.length; at += chunkBytes) check.push(body.subarray(at, at + chunkBytes));
    assertEquals(
      [check.isComplete, check.totalBytes, check.checksum],
      [true, info.totalBytes, info.checksum],
    );
    golden("trailing-bytes", assertThrows(() => check.push(new Uint8Array(1)), BadSnapshotError).message);
  }
  for (let at = 0; at < body.length; at++) {
    for (let bit = 0; bit < 8; bit++) {
      const flipped = body.slice();
      flipped[at] = (flipped[at] ?? 0) ^ (1 << bit);
      const check = new PageCheck();
      try {
        check.push(flipped);
        assert(!check.isComplete, `byte ${at} bit ${bit}`);
      } catch (error) {
        assert(error instanceof BadSnapshotError, String(error));
      }
    }
  }
});

Deno.test("a received snapshot replaces either the whole log or a prefix", () => {
  for (const keepsLog of [false, true]) {
    const disk = createDisk();
    const persisted = createState(9);
    const opened = fill(disk, persisted);
    const index = keepsLog ? 7 : 12;
    const log = keepsLog ? persisted.log : createState(12, 3).log;
    const { info, body } = buildSnapshotBody(log, index);
    const receiver = opened.storage.beginReceiving(info);
    for (let at = 0; at < body.length; at += 33) {
      assertEquals(receiver.receivedBytes, at);
      receiver.write(body.subarray(at, at + 33));
    }
    install(receiver, opened.state, keepsLog);
    assertEquals(opened.state.pages.length, index);
    assertEquals(opened.storage.snapshot, info);
    const expected = { hardState: persisted.hardState, log };
    const next = persist(undefined, entry(log.length + 1, 5, 9));
    if (!keepsLog) assert(opened.storage.logBytes < 600);
    appendAndSync(opened.storage, next);
    disk.crash();
    const again = open(disk, OPTIONS);
    assertEquals(describeOpened(again), describe(after(expected, next)));
    assertEquals([again.storage.recovered.diskState, again.storage.report.dropped], ["intact", []]);
  }
});

Deno.test("a corrupt, mismatched or stale received snapshot is rejected without side effects", () => {
  const disk = createDisk();
  const persisted = createState(9);
  const { storage, state } = fill(disk, persisted);
  const older = takeSnapshot(storage, persisted, 4);
  const before = [disk.list("d"), storage.logBytes];
  const { info, body } = buildSnapshotBody(createState(12).log, 12);
  const flipped = body.slice();
  flipped[40] = (flipped[40] ?? 0) ^ 1;
  const attempts: [typeof info, Uint8Array, string][] = [
    [info, flipped, "flipped-bit"],
    [info, body.subarray(0, -1), "truncated"],
    [{ ...info, totalBytes: info.totalBytes + 1 }, body, "shorter-than-declared"],
    [{ ...info, totalBytes: info.totalBytes - 1 }, body, "longer-than-declared"],
    [{ ...info, checksum: info.checksum ^ 1 }, body, "wrong-checksum"],
    [{ ...info, index: 3 }, body, "stale"],
  ];
  for (const [announced, sent, name] of attempts) {
    const receiver = storage.beginReceiving(announced);
    const error = assertThrows(() => {
      receiver.write(sent);
      install(receiver, state, false);
    }, BadSnapshotError);
    golden(name, error.message);
    receiver.abort();
    assertEquals([disk.list("d"), storage.logBytes], before);
    assertStrictEquals(storage.snapshot, older);
    assertEquals(state.pages, []);
  }
});

slowTest(
  "snapshot-log-gap, torn-snapshot: a crash at any step leaves the old snapshot or the new one",
  () => {
    const outcomes = new Set<string>();
    for (const kind of ["written", "kept", "replaced"] as const) {
      const persisted = createState(9);
      const log = kind === "replaced" ? createState(12, 3).log : persisted.log;
      const index = kind === "replaced" ? 12 : 8;
      const { info, body } = buildSnapshotBody(log, index);
      for (let seed = 0; seed < 25; seed++) {
        for (let step = 0; step < 24; step++) {
          const disk = createDisk(seed * 100 + step, CRASH_FAULTS);
          const opened = fill(disk, persisted);
          const { storage } = opened;
          takeSnapshot(storage, persisted, 3);
          let countdown = step;
          disk.beforeOperation = () => {
            if (countdown-- <= 0) throw new Crash();
          };
          let isDone = false;
          try {
            if (kind === "written") takeSnapshot(storage, persisted, index);
            else {
              const receiver = storage.beginReceiving(info);
              for (let at = 0; at < body.length; at += 120) receiver.write(body.subarray(at, at + 120));
              install(receiver, opened.state, kind === "kept");
            }
            isDone = true;
          } catch (error) {
            assert(error instanceof Crash, String(error));
          }
          disk.beforeOperation = undefined;
          disk.crash();
          const again = open(disk, OPTIONS);
          const { recovered, report } = again.storage;
          assertEquals([report.damage, recovered.diskState], [undefined, "intact"]);
          assert(recovered.snapshot.index === index || (!isDone && recovered.snapshot.index === 3));
          const isNew = recovered.snapshot.index === index;
          assertEquals(describeOpened(again), describe(isNew ? { ...persisted, log } : persisted));
          const next = persist(undefined, entry((isNew ? log : persisted.log).length + 1, 7, 3));
          appendAndSync(again.storage, next);
          disk.crash();
          const third = open(disk, OPTIONS);
          assertEquals(
            describeOpened(third),
            describe(after(isNew ? { ...persisted, log } : persisted, next)),
          );
          outcomes.add(`${kind} ${isNew} ${isDone}`);
        }
      }
    }
    for (const kind of ["written", "kept", "replaced"]) {
      for (const outcome of ["false false", "true false", "true true"]) {
        assert(outcomes.has(`${kind} ${outcome}`));
      }
    }
  },
);

Deno.test("disk-full: a snapshot that does not fit is rejected and removed, and the log stays usable", () => {
  const persisted = createState(9);
  const { info, body } = buildSnapshotBody(createState(12, 3).log, 12);
  for (let freeBytes = 0; freeBytes < 1800; freeBytes += 60) {
    for (const isReceiving of [false, true]) {
      const disk = createDisk();
      const { storage, state } = fill(disk, persisted);
      const older = takeSnapshot(storage, persisted, 2);
      const before = disk.list("d");
      const usedBytes = disk.paths().reduce((sum, path) => sum + disk.read(path).length, 0);
      disk.capacityBytes = usedBytes + freeBytes;
      const run = () => {
        if (!isReceiving) return takeSnapshot(storage, persisted, 8);
        const receiver = storage.beginReceiving(info);
        try {
          receiver.write(body);
          install(receiver, state, false);
        } catch (error) {
          receiver.abort();
          throw error;
        }
      };
      let isDone = false;
      try {
        run();
        isDone = true;
      } catch (error) {
        assert(error instanceof StorageBlockedError, String(error));
        assertEquals([disk.list("d"), storage.snapshot], [before, older]);
      }
      disk.capacityBytes = Infinity;
      if (!isDone) run();
      const index = isReceiving ? 13 : 10;
      appendAndSync(storage, persist(undefined, entry(index, 7, 50)));
      disk.crash();
      const again = open(disk, OPTIONS);
      const log = isReceiving ? createState(12, 3).log : persisted.log;
      const expected = after({ ...persisted, log }, persist(undefined, entry(index, 7, 50)));
      assertEquals(describeOpened(again), describe(expected), `${freeBytes} B free`);
    }
  }
});

Deno.test("disk-full: a temporary file that could not be removed does not block the next attempt", () => {
  const disk = createDisk();
  const { storage } = open(disk);
  const batch = persist({ currentTerm: 1, votedFor: 0 }, entry(1, 1, 5_000));
  appendAndSync(storage, batch);
  const attempts = [
    () => storage.append(persist(undefined, entry(2, 1, 10))),
    () => takeSnapshot(storage, after(EMPTY_STATE, batch), 1),
  ];
  // A copy-on-write file system needs free space even to remove a file.
  disk.beforeOperation = (operation, path) => {
    if (operation !== "create") throw new FileSystemError("noSpace", operation, path, "No space left");
  };
  for (const attempt of [...attempts, ...attempts]) assertThrows(attempt, StorageBlockedError);
  disk.beforeOperation = undefined;
  for (const attempt of attempts) attempt();
  assertEquals(disk.paths().filter((path) => path.endsWith(".tmp")), []);
});

Deno.test("disk-full: the hard state survives if the segment after a received snapshot does not fit", () => {
  for (let freeBytes = 0; freeBytes < 600; freeBytes += 50) {
    const disk = createDisk(1, { loseSector: 1, loseTail: 1 });
    const persisted = createState(4);
    const { storage, state } = fill(disk, persisted);
    const { info, body } = buildSnapshotBody(createState(12, 3).log, 12);
    const receiver = storage.beginReceiving(info);
    receiver.write(body);
    const hardState = { currentTerm: 8, votedFor: 3 };
    storage.append(persist(hardState));
    disk.capacityBytes = disk.paths().reduce((sum, path) => sum + disk.read(path).length, 0) + freeBytes;
    install(receiver, state, false);
    storage.sync();
    disk.crash();
    disk.capacityBytes = Infinity;
    const again = open(disk, OPTIONS);
    assertEquals(describeOpened(again), describe({ hardState, log: createState(12, 3).log }));
    assertEquals(again.storage.recovered.diskState, "intact");
  }
});

Deno.test("SnapshotReader reports a read error as a disk failure", () => {
  const disk = createDisk();
  const persisted = createState(4);
  const { storage } = fill(disk, persisted);
  takeSnapshot(storage, persisted, 3);
  const read = () => {
    throw new FileSystemError("io", "read", "the snapshot", "Input/output error");
  };
  disk.openRead = (path) => ({ path, sizeBytes: 1_000, read, close() {} });
  assertThrows(() => storage.openSnapshot()?.read(0, 1000), StorageIoError, "Input/output error");
  assertThrows(() => storage.append(persist(undefined, entry(5, 1))), StorageIoError);
});

Deno.test("SnapshotReader reports a truncated file as damage, and the log stays usable", () => {
  const disk = createDisk();
  const persisted = createState(4);
  const { storage } = fill(disk, persisted);
  takeSnapshot(storage, persisted, 3);
  const reader = storage.openSnapshot();
  const file = disk.openAppend(`d/${snapshotName(3)}`, { create: false });
  file.truncate(540);
  golden("corrupt-on-read", assertThrows(() => reader?.read(0, 1000), SnapshotDamage).message);
  storage.append(persist(undefined, entry(5, 1)));
});

Deno.test("SnapshotReader detects every bit flip, even in data it has already sent", () => {
  const disk = createDisk();
  const persisted = createState(4);
  const { storage } = fill(disk, persisted);
  const { totalBytes } = takeSnapshot(storage, persisted, 3);
  const path = `d/${snapshotName(3)}`;
  const reader = storage.openSnapshot();
  const send = () => {
    for (let offset = 0; offset < totalBytes; offset += 10) reader?.read(offset, 10);
  };
  send();
  for (let at = disk.read(path).length - totalBytes; at < disk.read(path).length; at++) {
    disk.flipBit(path, at, 3);
    assertThrows(send, SnapshotDamage, undefined, `byte ${at}`);
    disk.flipBit(path, at, 3);
  }
  send();
});

Deno.test("a disk failure while writing a snapshot fails all later writes", () => {
  for (const fault of ["appendError", "syncError", "renameError"] as const) {
    const disk = createDisk();
    const persisted = createState(9);
    const { storage } = fill(disk, persisted);
    const writer = storage.beginSnapshot({ index: 5, term: 1 });
    for (const page of pagesOf(persisted.log, 5)) writer.write(page);
    disk.faults[fault] = 1;
    assertThrows(() => writer.finish(), StorageIoError);
    disk.faults[fault] = 0;
    writer.abort();
    assertThrows(() => storage.append(persist(undefined, entry(10, 1))), StorageIoError);
    disk.crash();
    assertEquals(describeOpened(open(disk, OPTIONS)), describe(persisted));
  }
});

Deno.test("the log recovers after a batch overwrote entries in a segment that was later compacted", () => {
  const disk = createDisk();
  const { storage } = open(disk, OPTIONS);
  appendAndSync(storage, persist({ currentTerm: 1, votedFor: 0 }, entry(1, 1, 10), entry(2, 1, 1_000)));
  const batch = { ...entry(2, 2, 30), count: 3 };
  appendAndSync(storage, persist({ currentTerm: 2, votedFor: 0 }, batch, entry(5, 2, 10), entry(6, 2, 10)));
  takeSnapshot(storage, createState(5, 2), 5);
  disk.crash();
  assertEquals(open(disk, OPTIONS).storage.recovered.entries, [entry(5, 2, 10), entry(6, 2, 10)]);
});
