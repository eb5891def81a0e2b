/** Appending, segment rotation and sealing, including on failing and full disks. */
import { assert, assertEquals, assertStrictEquals, assertThrows } from "@std/assert";
import type { Persist } from "../../../src/raft/types.ts";
import { CRASH_FAULTS, type SimDisk } from "../../../sim/platform/disk.ts";
import { restoreFiles, saveDirectory } from "../../../sim/faults/directories.ts";
import type { DataDirectory } from "../../../src/storage/data_directory.ts";
import { StorageBlockedError, StorageIoError } from "../../../src/storage/errors.ts";
import { segmentName } from "../../../src/storage/wal/segment_format.ts";
import {
  after,
  appendAndSync,
  Crash,
  createDisk,
  describe,
  describeOpened,
  EMPTY_STATE,
  entry,
  open,
  persist,
  type PersistentState,
  seededRandom,
  statesAfterEachRecord,
  takeSnapshot,
} from "../../support/storage/log_fixture.ts";
import { slowTest } from "../../support/slow.ts";
import { goldenFile } from "../../support/golden.ts";
import type { Blocking } from "../../support/storage/blocking.ts";
import expected from "./testdata/write_ahead_log.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const PATH = `d/${segmentName(1)}`;

function listSegments(disk: SimDisk): string[] {
  return disk.list("d").filter((name) => name.startsWith("log-"));
}

Deno.test("synced batches survive a crash that loses all unsynced data", () => {
  const disk = createDisk(1, { loseSector: 1, loseTail: 1, loseNameChange: 1 });
  const { storage } = open(disk);
  const synced = [
    persist({ currentTerm: 1, votedFor: 2 }, entry(1, 1, 100), entry(2, 1, 2000)),
    persist({ currentTerm: 2, votedFor: 0 }, entry(2, 2, 1)),
  ];
  for (const batch of synced) appendAndSync(storage, batch);
  storage.append(persist({ currentTerm: 9, votedFor: 9 }, entry(3, 9, 5000)));
  disk.crash();
  assertEquals(
    describeOpened(open(disk)),
    describe(statesAfterEachRecord(EMPTY_STATE, synced).at(-1) ?? EMPTY_STATE),
  );
});

Deno.test("a batch of commands is recovered and replaced as a unit", () => {
  const disk = createDisk();
  const { storage } = open(disk);
  const batch = { ...entry(2, 1, 300), count: 5 };
  appendAndSync(storage, persist({ currentTerm: 1, votedFor: 1 }, entry(1, 1, 10), batch, entry(7, 1, 10)));
  golden(
    "gap-before-batch",
    assertThrows(() => storage.append(persist(undefined, entry(9, 1, 1))), RangeError).message,
  );
  disk.crash();
  const again = open(disk).storage;
  assertEquals(again.recovered.entries, [entry(1, 1, 10), batch, entry(7, 1, 10)]);
  appendAndSync(again, persist({ currentTerm: 2, votedFor: 0 }, entry(2, 2, 10)));
  disk.crash();
  assertEquals(open(disk).storage.recovered.entries, [entry(1, 1, 10), entry(2, 2, 10)]);
});

Deno.test("a batch costs one write and one fsync", () => {
  const disk = createDisk();
  const { storage } = open(disk);
  const operations: string[] = [];
  disk.beforeOperation = (operation) => operations.push(operation);
  const entries = Array.from({ length: 64 }, (_, i) => entry(i + 1, 1, 256));
  storage.append(persist({ currentTerm: 1, votedFor: 1 }, ...entries));
  storage.sync();
  storage.sync();
  assertEquals(operations, ["append", "sync"]);
  storage.append(persist(undefined));
  storage.sync();
  assertEquals(operations.length, 2, "an empty batch touches no file");
});

Deno.test("append() rotates to a new segment when the current one is full", () => {
  const disk = createDisk();
  const { storage } = open(disk, { segmentBytes: 1000 });
  appendAndSync(storage, persist({ currentTerm: 3, votedFor: 1 }, entry(1, 3, 600)));
  const operations: string[] = [];
  disk.beforeOperation = (operation, path) => operations.push(`${operation} ${path}`);
  storage.append(persist(undefined, entry(2, 3, 10)));
  const old = PATH;
  const unfinished = `d/${segmentName(2)}.tmp`;
  assertEquals(operations, [
    `create ${unfinished}`,
    `append ${unfinished}`,
    `sync ${unfinished}`,
    `rename ${unfinished}`,
    "syncDirectory d",
    "sync d/lock",
    `append d/${segmentName(2)}`,
  ]);
  storage.append(persist(undefined, entry(3, 3, 900)));
  operations.length = 0;
  storage.append(persist(undefined, entry(4, 3, 10)));
  assertEquals(
    operations[0],
    `sync d/${segmentName(2)}`,
    "the old segment is synced before the new header refers to it",
  );
  disk.beforeOperation = undefined;
  assert(!operations.some((line) => line.endsWith(old)));
  storage.close();
  const { storage: again } = open(disk, { segmentBytes: 1000 });
  assertEquals([again.report.segments, again.recovered.entries.length], [3, 4]);
  assertEquals(again.recovered.hardState, { currentTerm: 3, votedFor: 1 }, "the hard state carries over");
});

Deno.test("append() rejects a batch with an index gap and writes none of it", () => {
  const disk = createDisk();
  const { storage } = open(disk);
  const { logBytes } = storage;
  const gap = persist(undefined, entry(1, 1), entry(3, 1));
  golden("gap-in-batch", assertThrows(() => storage.append(gap), RangeError).message);
  assertEquals(storage.logBytes, logBytes);
  appendAndSync(storage, persist({ currentTerm: 1, votedFor: 0 }, entry(1, 1)));
  disk.crash();
  assertEquals(open(disk).storage.recovered.entries.length, 1);
});

Deno.test("append() completes short writes", () => {
  const disk = createDisk(5, { shortWrite: 0.9 });
  const { storage } = open(disk);
  for (let index = 1; index <= 50; index++) {
    appendAndSync(storage, persist({ currentTerm: index, votedFor: 1 }, entry(index, index, 300)));
  }
  assert(disk.counts.shortWrite > 50);
  disk.crash();
  assertEquals(open(disk).storage.recovered.entries.map(({ data }) => data.length), new Array(50).fill(300));
});

for (const fault of ["appendError", "syncError", "renameError"] as const) {
  Deno.test(`eio-everywhere: after ${fault}, every operation fails permanently`, () => {
    const disk = createDisk();
    const { storage } = open(disk, { segmentBytes: 700 });
    appendAndSync(storage, persist({ currentTerm: 1, votedFor: 1 }, entry(1, 1, 300)));
    disk.faults[fault] = 1;
    const error = assertThrows(() => appendAndSync(storage, persist(undefined, entry(2, 1))), StorageIoError);
    assertEquals([error.code, error.problem], ["diskFailed", "io"]);
    disk.faults[fault] = 0;
    const operations: string[] = [];
    disk.beforeOperation = (operation) => operations.push(operation);
    assertStrictEquals(assertThrows(() => storage.append(persist(undefined, entry(2, 1)))), error);
    assertStrictEquals(assertThrows(() => storage.sync()), error);
    assertStrictEquals(assertThrows(() => storage.beginSnapshot({ index: 1, term: 1 })), error);
    storage.close();
    assertEquals(operations, [], "nothing is retried");
    disk.beforeOperation = undefined;
    disk.crash();
    assertEquals(open(disk).storage.recovered.entries.length >= 1, true);
  });
}

Deno.test("close() seals the log exactly once", () => {
  const disk = createDisk();
  const { storage } = open(disk);
  storage.append(persist({ currentTerm: 1, votedFor: 1 }, entry(1, 1)));
  storage.close();
  storage.close();
  golden("closed", assertThrows(() => storage.append(persist(undefined, entry(2, 1))), Error).message);
  const again = open(disk).storage;
  assertEquals([again.report.sealed, again.report.truncatedBytes], [true, 0]);
  const { logBytes } = again;
  again.close();
  const third = open(disk).storage;
  assertEquals(third.logBytes, logBytes, "a log that was opened and closed does not grow");
  appendAndSync(third, persist(undefined, entry(2, 1)));
  disk.crash();
  const fourth = open(disk).storage;
  assertEquals([fourth.report.sealed, fourth.recovered.entries.length], [false, 2]);
  fourth.close();
  const fifth = open(disk).storage;
  fifth.append(persist(undefined, entry(3, 1)));
  fifth.close();
  const sixth = open(disk).storage;
  assertEquals([sixth.report.sealed, sixth.recovered.entries.length], [true, 3]);
});

slowTest("torn-tail: truncating the last record at any offset keeps every earlier entry", () => {
  const disk = createDisk();
  const { storage } = open(disk, { segmentBytes: 1000 });
  for (let index = 1; index <= 7; index++) {
    appendAndSync(storage, persist(undefined, entry(index, 1, index === 7 ? 700 : 200)));
  }
  disk.crash();
  const path = `d/${listSegments(disk).at(-1)}`;
  const whole = disk.read(path).slice();
  const files = saveDirectory(disk, "d");
  // Header, index, term, kind, length of the data, data, padding, trailer.
  const recordBytes = 24 + (1 + 1 + 1 + 2 + 700) + 7 + 8;
  for (let size = whole.length; size > whole.length - recordBytes; size--) {
    restoreFiles(disk, "d", new Map(files).set(path.slice("d/".length), whole.subarray(0, size)));
    const { storage: cut } = open(disk, { segmentBytes: 1e6 });
    const { recovered, report } = cut;
    const kept = size === whole.length ? 7 : 6;
    assertEquals(
      [recovered.entries.length, recovered.diskState, report.damage],
      [kept, "intact", undefined],
      `${size} B`,
    );
    assertEquals(report.truncatedAfterIndex, kept);
    const writtenBytes = whole.subarray(0, size).findLastIndex((byte) => byte !== 0) + 1;
    const tornBytes = Math.min(size, Math.ceil(writtenBytes / 8) * 8) - (whole.length - recordBytes);
    assertEquals(report.truncatedBytes, size === whole.length ? 0 : tornBytes);
    appendAndSync(cut, persist(undefined, entry(kept + 1, 2, 5)));
    disk.crash();
    assertEquals(open(disk, { segmentBytes: 1e6 }).storage.recovered.entries.at(-1), entry(kept + 1, 2, 5));
    disk.killProcess();
  }
});

Deno.test("open() syncs the unsynced writes of a killed process", () => {
  const disk = createDisk(1, { loseSector: 1, loseTail: 1, loseNameChange: 1 });
  const { storage } = open(disk, { segmentBytes: 700 });
  storage.append(persist({ currentTerm: 3, votedFor: 1 }, entry(1, 3, 400)));
  disk.beforeOperation = (operation) => {
    if (operation === "syncDirectory") throw new Crash();
  };
  assertThrows(() => storage.append(persist(undefined, entry(2, 3))), Crash);
  disk.beforeOperation = undefined;
  disk.killProcess();
  assertEquals(open(disk).storage.recovered.hardState.currentTerm, 3);
  disk.crash();
  const { recovered, report } = open(disk).storage;
  assertEquals([recovered.hardState.currentTerm, report.segments], [3, 3], "recovered state is durable");
});

/** Fills segments, overwrites entries and takes snapshots. Calls `onSynced` after each fsync. */
function runWorkload(
  storage: Blocking<DataDirectory>,
  from: PersistentState,
  onWritten: (batch: Persist) => void,
  onSynced: () => void,
): void {
  let persisted = from;
  for (let round = 0; round < 6; round++) {
    const last = persisted.log.length;
    const term = persisted.hardState.currentTerm + 1;
    const first = round % 3 === 1 && last > (storage.snapshot?.index ?? 0) ? last : last + 1;
    const batch = persist(
      { currentTerm: term, votedFor: 1 },
      entry(first, term, 400),
      entry(first + 1, term, 50),
    );
    onWritten(batch);
    storage.append(batch);
    persisted = after(persisted, batch);
    storage.sync();
    onSynced();
    storage.preallocate();
    if (round % 2 === 1) takeSnapshot(storage, persisted, persisted.log.length - 1);
  }
  storage.close();
}

slowTest("a crash before any file operation loses no synced data and never prevents a restart", () => {
  const crashedAt = new Set<string>();
  for (let seed = 0; seed < 25; seed++) {
    for (let step = 0; step < 90; step++) {
      const disk = createDisk(seed * 1000 + step, CRASH_FAULTS);
      // The first run crashes at operation `step`. The next two crash early, possibly during recovery.
      const crashAfter = [step, (seed + step) % 5, seed % 7];
      let durable = EMPTY_STATE;
      let possible = [EMPTY_STATE];
      for (let incarnation = 0; incarnation < 4; incarnation++) {
        let countdown = crashAfter[incarnation] ?? Infinity;
        disk.beforeOperation = (operation, path) => {
          if (countdown-- > 0) return;
          crashedAt.add(`${operation} ${/lock|log|snapshot|d$/.exec(path)?.[0]}`);
          throw new Crash();
        };
        try {
          const opened = open(disk, { segmentBytes: 900 });
          const text = describeOpened(opened);
          const found = possible.find((state) => describe(state) === text);
          assert(
            found !== undefined,
            `seed ${seed} step ${step} run ${incarnation}: ${text} after ${describe(durable)}`,
          );
          assertEquals(opened.storage.report.damage, undefined);
          durable = found;
          possible = [found];
          runWorkload(
            opened.storage,
            found,
            (batch) => possible = statesAfterEachRecord(durable, [batch]),
            () => {
              durable = possible.at(-1) ?? durable;
              possible = [durable];
            },
          );
        } catch (error) {
          if (!(error instanceof Crash)) throw error;
        }
        disk.crash();
      }
    }
  }
  for (
    const kind of ["create log", "append log", "sync log", "rename log", "remove log", "syncDirectory d"]
  ) {
    assert(crashedAt.has(kind), kind);
  }
  for (
    const kind of [
      "create snapshot",
      "append snapshot",
      "sync snapshot",
      "rename snapshot",
      "remove snapshot",
    ]
  ) {
    assert(crashedAt.has(kind), kind);
  }
});

Deno.test("disk-full: a batch that does not fit is rolled back and succeeds once there is space", () => {
  const disk = createDisk();
  const { storage } = open(disk);
  appendAndSync(storage, persist({ currentTerm: 1, votedFor: 1 }, entry(1, 1, 200)));
  const usedBytes = disk.paths().reduce((sum, path) => sum + disk.read(path).length, 0);
  const batch = persist({ currentTerm: 2, votedFor: 0 }, entry(2, 2, 300), entry(3, 2, 900));
  const before = disk.read(PATH);
  for (let freeBytes = 0; freeBytes < 1300; freeBytes += 100) {
    disk.capacityBytes = usedBytes + freeBytes;
    const error = assertThrows(() => storage.append(batch), StorageBlockedError);
    golden("disk-full", error.message);
    assertEquals(error.code, "noSpace");
    assertEquals(disk.read(PATH), before, "the partial write is rolled back");
    storage.sync();
  }
  assertEquals(disk.durableBytes(PATH), before);
  disk.capacityBytes = 1e6;
  appendAndSync(storage, batch);
  disk.crash();
  const { recovered } = open(disk).storage;
  assertEquals([recovered.hardState.currentTerm, recovered.entries.length], [2, 3]);
});

Deno.test("disk-full: retrying after ENOSPC at any operation neither loses nor duplicates data", () => {
  const random = seededRandom(4);
  for (let round = 0; round < 60; round++) {
    const disk = createDisk(round, { shortWrite: 0.2 });
    const opened = open(disk, { segmentBytes: 900 });
    const { storage } = opened;
    let persisted = EMPTY_STATE;
    let rejected = 0;
    for (let index = 1; index <= 25; index++) {
      const usedBytes = disk.paths().reduce((sum, path) => sum + disk.read(path).length, 0);
      disk.capacityBytes = usedBytes + Math.floor(random() * 900);
      const batch = persist(
        { currentTerm: index, votedFor: 1 },
        entry(index, index, Math.floor(random() * 500)),
      );
      for (let isDone = false; !isDone;) {
        try {
          appendAndSync(storage, batch);
          if (round % 2 === 1) storage.preallocate();
          isDone = true;
        } catch (error) {
          assert(error instanceof StorageBlockedError, String(error));
          rejected++;
          disk.capacityBytes += 150;
        }
      }
      persisted = after(persisted, batch);
      if (index % 6 === 0) {
        try {
          takeSnapshot(storage, persisted, index - 1);
        } catch (error) {
          assert(error instanceof StorageBlockedError, String(error));
          break;
        }
      }
    }
    assert(rejected > 0);
    disk.capacityBytes = Infinity;
    disk.crash();
    const again = open(disk, { segmentBytes: 900 });
    assertEquals(again.storage.report.damage, undefined);
    assertEquals(describeOpened(again), describe(persisted));
  }
});

Deno.test("disk-full: a failed rollback fails all later writes", () => {
  const disk = createDisk();
  const { storage } = open(disk);
  disk.capacityBytes = disk.paths().reduce((sum, path) => sum + disk.read(path).length, 0) + 50;
  disk.faults.syncError = 1;
  assertThrows(() => storage.append(persist(undefined, entry(1, 1, 900))), StorageIoError);
  disk.faults.syncError = 0;
  disk.capacityBytes = Infinity;
  assertThrows(() => storage.append(persist(undefined, entry(1, 1))), StorageIoError);
});

Deno.test("a lying fsync is detected at the next start if a later batch was written", () => {
  let detected = 0;
  for (let seed = 0; seed < 50; seed++) {
    const disk = createDisk(seed, { loseSector: 0.5 });
    const { storage } = open(disk);
    appendAndSync(storage, persist({ currentTerm: 1, votedFor: 1 }, entry(1, 1, 900)));
    disk.faults.lyingSync = 1;
    appendAndSync(storage, persist(undefined, entry(2, 1, 900)));
    appendAndSync(storage, persist(undefined, entry(3, 1, 900)));
    disk.crash();
    const { recovered, report } = open(disk).storage;
    const { entries } = recovered;
    assert(entries.length >= 1 && entries.every(({ data, index }) => data.every((byte) => byte === index)));
    if (report.damage !== undefined) detected++;
  }
  assert(detected >= 10, `${detected} of 50 were detected`);
});
