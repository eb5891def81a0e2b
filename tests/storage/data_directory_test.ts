import { assert, assertEquals, assertInstanceOf, assertMatch, assertThrows } from "@std/assert";
import { copyDirectory, putBack, saveDirectory } from "../../src/sim/faults/directories.ts";
import { crc32 } from "../../packraft/bytes/crc32.ts";
import type { Entry } from "../../src/raft/types.ts";
import type { SimDisk } from "../../src/platform/virtual/disk.ts";
import { adoptDirectory } from "../../src/storage/adoption.ts";
import { DataDirectory, type OpenOptions } from "../../src/storage/data_directory.ts";
import { DataDirectoryError, IdentityError, StorageError, StorageIoError } from "../../src/storage/errors.ts";
import { FORMAT_VERSION } from "../../src/storage/file_header.ts";
import { FileSystemError } from "../../src/storage/file_system.ts";
import { decodeLockText } from "../../src/storage/lock_file.ts";
import { encodeSegmentHeader, segmentName } from "../../src/storage/wal/segment_format.ts";
import { snapshotName } from "../../src/storage/snapshot/snapshot_format.ts";
import {
  after,
  appendAndSync,
  DIRECTORY_ID,
  entry,
  FIRST_HEADER,
  IDENTITY,
  makeDisk,
  NOTHING,
  open,
  PagesState,
  persist,
  takeSnapshot,
} from "./log_fixture.ts";
import { goldenFile } from "../../tools/golden.ts";
import expected from "./testdata/data_directory.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const FIRST_SEGMENT = segmentName(1);

function write(disk: SimDisk, path: string, bytes: Uint8Array): void {
  const file = disk.openAppend(path, { create: true });
  file.append(bytes);
  file.sync();
  file.close();
}

/** A directory "d" with one file in it. */
function diskWith(name: string, bytes: Uint8Array): SimDisk {
  const disk = makeDisk();
  disk.makeDirectory("d");
  write(disk, `d/${name}`, bytes);
  disk.syncDirectory("d");
  return disk;
}

function openAs(disk: SimDisk, identity = IDENTITY, options: Partial<OpenOptions> = {}): DataDirectory {
  return DataDirectory.open(
    disk,
    "d",
    identity,
    { drawId: () => DIRECTORY_ID, ...options },
    new PagesState(),
  );
}

/** The error of opening "d", which must be one line with a fix. */
function refusal(disk: SimDisk, identity = IDENTITY): StorageError {
  const error = assertThrows(() => openAs(disk, identity));
  assertInstanceOf(error, StorageError);
  assertMatch(error.message, /^[^\n]+: [^\n]+$/);
  return error;
}

Deno.test("DataDirectory.open() makes a directory, and opens it again with what was written", () => {
  const disk = makeDisk();
  const { storage: first } = open(disk);
  assertEquals([first.report.created, first.recovered.recall], [true, "new"]);
  first.append(persist({ currentTerm: 4, votedFor: 2, life: 3 }, entry(1, 4, 10)));
  first.close();
  assertEquals(disk.list("d"), ["lock", FIRST_SEGMENT]);
  const note = decodeLockText(disk.read("d/lock"));
  assertEquals([note?.pid, note?.lastSegment, note?.tails?.pending], [0, 1, undefined]);
  const { storage: second } = open(disk, { drawId: () => new Uint8Array(16).fill(9) });
  assertEquals(second.recovered, {
    hardState: { currentTerm: 4, votedFor: 2, life: 3 },
    snapshot: { index: 0, term: 0 },
    base: { index: 0, term: 0 },
    entries: [entry(1, 4, 10)],
    commitIndex: 0,
    recall: "whole",
  });
  assertEquals([second.report.created, second.report.sealed, second.report.segments], [false, true, 1]);
});

Deno.test("entries of every kind come back as they were written", () => {
  const disk = makeDisk();
  const entries: Entry[] = (["noop", "command", "configuration"] as const).map((kind, at) => (
    { index: at + 1, term: 2, kind, data: new Uint8Array(at * 100).fill(at) }
  ));
  const { storage } = open(disk);
  appendAndSync(storage, persist({ currentTerm: 2, votedFor: 1 }, ...entries));
  storage.close();
  assertEquals(open(disk).storage.recovered.entries, entries);
});

Deno.test("takeRecovered() hands over the entries, and keeps none of them", () => {
  const disk = makeDisk();
  const { storage } = open(disk);
  appendAndSync(storage, persist({ currentTerm: 2, votedFor: 1 }, entry(1, 2, 10)));
  storage.close();
  const { storage: again } = open(disk);
  const recovered = again.takeRecovered();
  assertEquals(recovered.entries, [entry(1, 2, 10)]);
  assertEquals(again.recovered, { ...recovered, entries: [] });
});

Deno.test("the recall of a directory that promised nothing is new", () => {
  const disk = makeDisk();
  open(disk).storage.close();
  assertEquals(open(disk).storage.recovered.recall, "new");
});

Deno.test("a directory that is said to have forgotten something is lost, and an empty one is new all the same", () => {
  const disk = makeDisk();
  const { storage } = open(disk, { isRejoining: true });
  assertEquals(storage.recovered.recall, "new");
  appendAndSync(storage, persist({ currentTerm: 4, votedFor: 2 }));
  storage.close();
  const lost = open(disk, { isRejoining: true }).storage;
  assertEquals([lost.recovered.recall, lost.recovered.hardState.currentTerm], ["lost", 4]);
  assertEquals(lost.report.damage, undefined);
});

Deno.test("DataDirectory.open() refuses a directory that is in use, until it is closed", () => {
  const disk = makeDisk();
  const { storage } = open(disk);
  const error = refusal(disk);
  assertEquals([error.code, error instanceof DataDirectoryError], ["directoryInUse", true]);
  golden("locked", error.message);
  storage.close();
  open(disk).storage.close();
});

Deno.test("DataDirectory.open() lets go of the lock when it refuses", () => {
  const disk = makeDisk();
  open(disk).storage.close();
  assertInstanceOf(refusal(disk, { ...IDENTITY, node: 5 }), IdentityError);
  open(disk).storage.close();
});

Deno.test("DataDirectory.open() refuses the directory of another state machine, also after somebody without one had it", () => {
  const disk = makeDisk();
  const openFor = (machineName?: string) => {
    const state = Object.assign(new PagesState(), machineName === undefined ? {} : { machineName });
    DataDirectory.open(disk, "d", IDENTITY, { drawId: () => DIRECTORY_ID }, state).close();
  };
  openFor("counter");
  const error = assertThrows(() => openFor("queue"), IdentityError);
  assertEquals(error.code, "foreignDirectory");
  golden("other-state-machine", error.message);
  openFor(); // whoever adopts a directory does not look at what its entries say
  openFor("counter");
  assertThrows(() => openFor("queue"), IdentityError);
});

Deno.test("DataDirectory.open() refuses another cluster's and another node's directory", () => {
  const disk = makeDisk();
  open(disk).storage.close();
  const cluster = refusal(disk, { ...IDENTITY, clusterId: "production" });
  assertEquals(cluster.code, "foreignDirectory");
  golden("other-cluster", cluster.message);
  const node = refusal(disk, { ...IDENTITY, node: 3 });
  assertEquals(node.code, "foreignDirectory");
  golden("other-node", node.message);
});

Deno.test("a doubt is kept, with and without an end that is owed; a node that was put back stays lost", () => {
  const doubts = [
    [{ kind: "vouchedFor", firstVoteTerm: 1 }, "whole"],
    [{ kind: "putBack" }, "lost"],
  ] as const;
  for (const [doubt, recall] of doubts) {
    for (const owed of [{}, { owedEnd: { index: 1, term: 1 } }]) {
      const disk = makeDisk();
      const hardState = { currentTerm: 1, votedFor: 2, ...owed, doubt };
      const { storage } = open(disk);
      storage.append(persist(hardState, entry(1, 1, 10)));
      storage.close();
      const { recovered } = open(disk).storage;
      assertEquals([recovered.hardState, recovered.recall], [hardState, recall]);
    }
  }
});

Deno.test("a node is still vouched for when its files are adopted", () => {
  const disk = makeDisk();
  const doubt = { kind: "vouchedFor", firstVoteTerm: 0 } as const;
  const { storage } = open(disk);
  storage.append(persist({ currentTerm: 1, votedFor: 0, doubt }));
  storage.close();
  copyDirectory(disk, "d", "copy");
  adoptDirectory(disk, "copy", IDENTITY);
  const { recall, hardState } = open(disk, {}, "copy").storage.recovered;
  assertEquals([recall, hardState.doubt], ["whole", doubt]);
});

Deno.test("a copy is noticed at every start, until the node has said with which term or life it goes on", () => {
  const disk = makeDisk();
  const first = open(disk).storage;
  appendAndSync(first, persist({ currentTerm: 3, votedFor: 1 }, entry(1, 3, 10)));
  first.close();
  copyDirectory(disk, "d", "copy");
  assertEquals(open(disk).storage.recovered.recall, "whole", "the original is what it was");
  const copy = open(disk, {}, "copy").storage;
  assertEquals([copy.recovered.recall, copy.recovered.entries.length], ["copied", 1]);
  golden("copied", copy.report.copied ?? "");
  copy.close();
  const again = open(disk, {}, "copy").storage;
  assertEquals(again.recovered.recall, "copied");
  appendAndSync(again, persist({ currentTerm: 9, votedFor: 0 }));
  disk.crash();
  const after = open(disk, {}, "copy").storage;
  assertEquals([after.recovered.recall, after.recovered.hardState], ["whole", {
    currentTerm: 9,
    votedFor: 0,
  }]);
  assertEquals([after.recovered.entries.length, after.report.segments], [1, 2]);
});

Deno.test("a copy of an empty directory is none any more when something is in it", () => {
  const disk = makeDisk();
  open(disk).storage.close();
  copyDirectory(disk, "d", "e");
  const { storage } = open(disk, {}, "e");
  assertEquals(storage.recovered.recall, "new");
  appendAndSync(storage, persist({ currentTerm: 3, votedFor: 1 }, entry(1, 3, 10)));
  storage.close();
  const { recovered, report } = open(disk, {}, "e").storage;
  assertEquals([recovered.recall, recovered.entries.length, report.copied], ["whole", 1, undefined]);
});

Deno.test("a directory that has forgotten something takes nothing before a new life has begun", () => {
  const disk = makeDisk();
  const first = open(disk).storage;
  appendAndSync(first, persist({ currentTerm: 3, votedFor: 1, life: 4 }, entry(1, 3, 10)));
  first.close();
  const lost = open(disk, { isRejoining: true }).storage;
  for (const batch of [persist(undefined, entry(2, 3)), persist({ currentTerm: 9, votedFor: 0, life: 4 })]) {
    golden("rejoin-required", assertThrows(() => lost.append(batch), Error).message);
  }
  appendAndSync(lost, persist({ currentTerm: 9, votedFor: 0, life: 7 }));
  disk.crash();
  const { recovered } = open(disk).storage;
  assertEquals([recovered.recall, recovered.hardState], ["whole", { currentTerm: 9, votedFor: 0, life: 7 }]);
});

Deno.test("files that were changed after the node wrote to them last were copied or put back", () => {
  let nowMs = 1_000;
  const disk = makeDisk(0, {}, () => nowMs);
  const first = open(disk).storage;
  appendAndSync(first, persist({ currentTerm: 3, votedFor: 1 }, entry(1, 3, 10)));
  const old = saveDirectory(disk, "d");
  nowMs += 10_000;
  appendAndSync(first, persist(undefined, entry(2, 3, 10)));
  first.close();
  nowMs += 86_400_000;
  assertEquals(
    open(disk).storage.recovered.recall,
    "whole",
    "a long time has passed, and nothing was changed",
  );
  disk.killProcess();
  putBack(disk, "d", old);
  const { recovered, report } = open(disk).storage;
  assertEquals([recovered.recall, recovered.entries.length], ["copied", 1]);
  golden("modified-later", report.copied ?? "");
});

Deno.test("files that were put back are noticed also where the log does not reach the snapshot", () => {
  let nowMs = 1_000;
  const disk = makeDisk(0, {}, () => nowMs);
  const first = open(disk).storage;
  const hardState = { currentTerm: 3, votedFor: 1 };
  appendAndSync(first, persist(hardState));
  takeSnapshot(first, { hardState, log: [entry(1, 3, 10)] }, 1); // as `drafty recover` leaves it
  first.close();
  const old = saveDirectory(disk, "d");
  nowMs += 10_000;
  const second = open(disk).storage;
  assertEquals(second.recovered.recall, "whole");
  appendAndSync(second, persist(undefined, entry(2, 3, 10)));
  second.close();
  for (const path of disk.paths()) if (path.endsWith(".pack")) disk.remove(path);
  putBack(disk, "d", old);
  const { recall, entries } = open(disk).storage.recovered;
  assertEquals([recall, entries], ["copied", []]);
});

Deno.test("a bit that flips in an old batch does not make the files look as if they were put back", () => {
  let nowMs = 1_000;
  const disk = makeDisk(0, {}, () => nowMs);
  const first = open(disk).storage;
  appendAndSync(first, persist({ currentTerm: 3, votedFor: 1 }, entry(1, 3, 100)));
  nowMs += 10_000;
  first.close();
  disk.flipBit(`d/${segmentName(1)}`, 650);
  const { recovered, report } = open(disk).storage;
  assertEquals([recovered.recall, report.copied], ["lost", undefined]);
});

Deno.test("a segment that gets its name late, on a slow disk, does not look as if it was put back", () => {
  let nowMs = 1_000;
  const disk = makeDisk(0, {}, () => nowMs);
  const { storage } = open(disk);
  const batch = persist({ currentTerm: 3, votedFor: 1 }, entry(1, 3, 10));
  appendAndSync(storage, batch);
  const rename = disk.rename.bind(disk);
  disk.rename = (from, to) => {
    nowMs += 2_000;
    rename(from, to);
    if (!to.includes("log-")) return;
    disk.beforeOperation = (operation, path) => {
      throw new FileSystemError("io", operation, path, "the process ends here");
    };
  };
  assertThrows(() => takeSnapshot(storage, after(NOTHING, batch), 1), Error, "the process ends here");
  disk.beforeOperation = undefined;
  disk.killProcess();
  assertEquals(open(disk).storage.report.copied, undefined);
});

Deno.test("a stop while a write without room is taken back leaves no files that look as if they were put back", () => {
  let nowMs = 1_000;
  const disk = makeDisk(0, {}, () => nowMs);
  const { storage } = open(disk);
  appendAndSync(storage, persist({ currentTerm: 3, votedFor: 1 }, entry(1, 3, 10)));
  nowMs += 60_000;
  disk.capacityBytes = 0;
  disk.beforeOperation = (operation, path) => {
    if (operation === "sync") throw new FileSystemError("io", operation, path, "the process ends here");
  };
  assertThrows(() => storage.append(persist(undefined, entry(2, 3, 10))), Error, "the process ends here");
  disk.beforeOperation = undefined;
  disk.killProcess();
  assertEquals(open(disk).storage.report.copied, undefined);
});

Deno.test("a stop just after a torn tail was cut leaves no files that look as if they were put back", () => {
  let nowMs = 1_000;
  const disk = makeDisk(0, {}, () => nowMs);
  const { storage } = open(disk);
  appendAndSync(storage, persist({ currentTerm: 3, votedFor: 1 }, entry(1, 3, 10)));
  const log = disk.openAppend(`d/${FIRST_SEGMENT}`, { create: false });
  log.append(new Uint8Array(9).fill(7));
  log.sync();
  disk.killProcess();
  nowMs += 60_000;
  let isCut = false;
  disk.beforeOperation = (operation, path) => {
    if (isCut) throw new FileSystemError("io", operation, path, "the process ends here");
    isCut = operation === "truncate";
  };
  assertThrows(() => open(disk));
  assert(isCut);
  disk.beforeOperation = undefined;
  disk.killProcess();
  const { recovered, report } = open(disk).storage;
  assertEquals([recovered.recall, recovered.entries.length, report.copied], ["whole", 1, undefined]);
});

Deno.test("what was committed is remembered, as far as a batch or a clean stop has said so", () => {
  const disk = makeDisk();
  const first = open(disk).storage;
  appendAndSync(first, persist({ currentTerm: 3, votedFor: 1 }, entry(1, 3), entry(2, 3)));
  appendAndSync(first, { ...persist(undefined, entry(3, 3)), commitIndex: 2 });
  disk.killProcess();
  const second = open(disk).storage;
  assertEquals(second.recovered.commitIndex, 2);
  appendAndSync(second, { ...persist(undefined), commitIndex: 3 });
  second.close();
  assertEquals(open(disk).storage.recovered.commitIndex, 3);
});

Deno.test("DataDirectory.open() refuses another format and says what it reads", () => {
  for (const version of [1, FORMAT_VERSION - 1, FORMAT_VERSION + 1]) {
    const header = encodeSegmentHeader(FIRST_HEADER);
    const view = new DataView(header.buffer);
    view.setUint16(8, version);
    view.setUint32(508, crc32(header.subarray(0, 508)));
    const error = refusal(diskWith(FIRST_SEGMENT, header));
    assertEquals(error.code, "badDirectory");
    golden(`format-${version}`, error.message);
  }
});

Deno.test("DataDirectory.open() removes unfinished files", () => {
  const names = [`${FIRST_SEGMENT}.tmp`, `${snapshotName(7)}.tmp`, `${snapshotName(7)}.received.tmp`];
  const disk = diskWith(names[0] ?? "", new Uint8Array(100));
  for (const name of names.slice(1)) write(disk, `d/${name}`, new Uint8Array(9));
  open(disk).storage.close();
  assertEquals(disk.list("d"), ["lock", FIRST_SEGMENT]);
});

Deno.test("DataDirectory.open() refuses files that it does not know", () => {
  for (const name of ["notes.txt", "log-0000000000000000.pack", "log-1.pack", "snapshot-1", "lock.tmp"]) {
    const error = refusal(diskWith(name, new Uint8Array(1)));
    assertEquals(error.code, "badDirectory");
    assertMatch(error.message, new RegExp(`holds "${name}"`));
  }
});

Deno.test("DataDirectory.open() refuses a directory that lets other users in", () => {
  const disk = makeDisk();
  disk.makeDirectory("d");
  for (const mode of [0o755, 0o770, 0o701]) {
    disk.setMode("d", mode);
    const error = refusal(disk);
    assertEquals(error.code, "badDirectory");
    assertMatch(error.message, new RegExp(`mode 0${mode.toString(8)}, .*: chmod 700 d$`));
  }
});

Deno.test("DataDirectory.open() refuses a path that is a file", () => {
  const disk = makeDisk();
  disk.makeDirectory("");
  write(disk, "d", new Uint8Array(1));
  golden("path-is-file", refusal(disk).message);
  const open = () =>
    DataDirectory.open(disk, "d/x/1", IDENTITY, { drawId: () => DIRECTORY_ID }, new PagesState());
  golden("parent-is-file", assertThrows(open, StorageError).message);
});

Deno.test("DataDirectory.open() tells what the system denies from what the disk fails", () => {
  for (
    const [problem, code] of [
      ["denied", "badDirectory"],
      ["notFound", "badDirectory"],
      ["noSpace", "diskFailed"],
      ["io", "diskFailed"],
    ] as const
  ) {
    const disk = makeDisk();
    disk.beforeOperation = (operation, path) => {
      if (operation === "makeDirectory") {
        throw new FileSystemError(problem, operation, path, "says the system");
      }
    };
    assertEquals(refusal(disk).code, code);
  }
  const disk = makeDisk();
  disk.faults.syncError = 1;
  assertInstanceOf(refusal(disk), StorageIoError);
});

Deno.test("DataDirectory.open() with no room for the first segment says so and leaves nothing behind", () => {
  const disk = makeDisk();
  disk.capacityBytes = 100;
  const error = refusal(disk);
  assertInstanceOf(error, StorageIoError);
  assertMatch(error.message, /No space left on device/);
  assertEquals(error.problem, "noSpace");
  disk.capacityBytes = 1e6;
  assertEquals(disk.list("d"), ["lock"]);
  open(disk).storage.close();
});

Deno.test("DataDirectory.open() syncs the lock before the first file that names it", () => {
  const disk = makeDisk();
  const operations: string[] = [];
  disk.beforeOperation = (operation, path) => operations.push(`${operation} ${path}`);
  open(disk);
  const unfinished = `d/${FIRST_SEGMENT}.tmp`;
  assertEquals(operations, [
    "makeDirectory d",
    "syncDirectory d",
    `create ${unfinished}`,
    `append ${unfinished}`,
    `sync ${unfinished}`,
    `rename ${unfinished}`,
    "syncDirectory d",
    `sync d/${FIRST_SEGMENT}`,
  ]);
});

Deno.test("a crash at any step of making a directory leaves one that can be opened", () => {
  for (let seed = 0; seed < 30; seed++) {
    for (let step = 0; step < 9; step++) {
      const disk = makeDisk(seed * 100 + step, { loseSector: 0.3, loseTail: 0.5, loseNameChange: 0.5 });
      let countdown = step;
      disk.beforeOperation = () => {
        if (countdown-- === 0) throw new Error("crash");
      };
      try {
        open(disk);
      } catch (error) {
        assert(error instanceof Error && error.message === "crash");
      }
      disk.beforeOperation = undefined;
      disk.crash();
      const { storage } = open(disk);
      assertEquals([storage.recovered.recall, storage.report.damage], ["new", undefined]);
      appendAndSync(storage, persist({ currentTerm: 1, votedFor: 1 }));
      disk.crash();
      assertEquals(open(disk).storage.recovered.hardState.currentTerm, 1);
    }
  }
});

Deno.test("close() lets go of the lock even if the log has failed", () => {
  const disk = makeDisk();
  const { storage } = open(disk);
  storage.append(persist({ currentTerm: 1, votedFor: 1 }));
  disk.faults.syncError = 1;
  assertThrows(() => storage.close(), StorageIoError);
  disk.faults.syncError = 0;
  open(disk).storage.close();
});

Deno.test("after a restart the log is as long as before, and counts what a restart would read", () => {
  const disk = makeDisk();
  const { storage } = open(disk);
  let remembered = NOTHING;
  for (let index = 1; index <= 30; index++) {
    const batch = persist(undefined, entry(index, 1, 500));
    remembered = after(remembered, batch);
    appendAndSync(storage, batch);
  }
  const files = () => disk.list("d").filter((name) => name.startsWith("log-"));
  const onDisk = () => files().reduce((sum, name) => sum + disk.read(`d/${name}`).length, 0);
  assertEquals([storage.logBytes, files().length > 3], [onDisk(), true]);
  takeSnapshot(storage, remembered, 20);
  assertEquals(storage.logBytes, onDisk());
  const { logBytes } = storage;
  disk.crash();
  const { storage: again } = open(disk);
  assertEquals([again.logBytes, again.report.logBytes, again.report.segments], [
    logBytes,
    logBytes,
    files().length,
  ]);
});
