import { assert, assertEquals, assertInstanceOf, assertMatch, assertThrows } from "@std/assert";
import { copyDirectory, restoreFiles, saveDirectory } from "../../sim/faults/directories.ts";
import { crc32 } from "../../packraft/bytes/crc32.ts";
import type { Entry } from "../../src/raft/types.ts";
import type { SimDisk } from "../../sim/platform/disk.ts";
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
  createDisk,
  DIRECTORY_ID,
  EMPTY_STATE,
  entry,
  FIRST_HEADER,
  IDENTITY,
  open,
  PagesState,
  persist,
  takeSnapshot,
} from "../support/storage/log_fixture.ts";
import { goldenFile } from "../support/golden.ts";
import { type Blocking, blocking } from "../support/storage/blocking.ts";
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
  const disk = createDisk();
  disk.makeDirectory("d");
  write(disk, `d/${name}`, bytes);
  disk.syncDirectory("d");
  return disk;
}

function openAs(
  disk: SimDisk,
  identity = IDENTITY,
  options: Partial<OpenOptions> = {},
): Blocking<DataDirectory> {
  return blocking(DataDirectory.open(
    disk,
    "d",
    identity,
    { generateId: () => DIRECTORY_ID, ...options },
    new PagesState(),
  ));
}

/** The error of opening "d", which must be one line with a cause or a fix. */
function openError(disk: SimDisk, identity = IDENTITY): StorageError {
  const error = assertThrows(() => openAs(disk, identity));
  assertInstanceOf(error, StorageError);
  assertMatch(error.message, /^[^\n]+[:;] [^\n]+$/);
  return error;
}

Deno.test("DataDirectory.open() creates a directory and recovers its contents on reopening", () => {
  const disk = createDisk();
  const { storage: first } = open(disk);
  assertEquals([first.report.created, first.recovered.diskState], [true, "empty"]);
  first.append(persist({ currentTerm: 4, votedFor: 2, incarnation: 3 }, entry(1, 4, 10)));
  first.close();
  assertEquals(disk.list("d"), ["checkpoint", "lock", FIRST_SEGMENT]);
  const record = decodeLockText(disk.read("d/lock"));
  assertEquals([record?.owner, record?.position?.segment], [0, 1]);
  const { storage: second } = open(disk, { generateId: () => new Uint8Array(16).fill(9) });
  assertEquals(second.recovered, {
    hardState: { currentTerm: 4, votedFor: 2, incarnation: 3 },
    snapshot: { index: 0, term: 0 },
    base: { index: 0, term: 0 },
    entries: [entry(1, 4, 10)],
    commitIndex: 0,
    diskState: "intact",
  });
  assertEquals([second.report.created, second.report.sealed, second.report.segments], [false, true, 1]);
});

Deno.test("entries of every kind round-trip", () => {
  const disk = createDisk();
  const entries: Entry[] = (["noop", "command", "configuration"] as const).map((kind, at) => (
    { index: at + 1, term: 2, kind, data: new Uint8Array(at * 100).fill(at) }
  ));
  const { storage } = open(disk);
  appendAndSync(storage, persist({ currentTerm: 2, votedFor: 1 }, ...entries));
  storage.close();
  assertEquals(open(disk).storage.recovered.entries, entries);
});

Deno.test("takeRecovered() returns the entries and releases them", () => {
  const disk = createDisk();
  const { storage } = open(disk);
  appendAndSync(storage, persist({ currentTerm: 2, votedFor: 1 }, entry(1, 2, 10)));
  storage.close();
  const { storage: again } = open(disk);
  const recovered = again.takeRecovered();
  assertEquals(recovered.entries, [entry(1, 2, 10)]);
  assertEquals(again.recovered, { ...recovered, entries: [] });
});

Deno.test("a directory without hard state or entries is empty", () => {
  const disk = createDisk();
  open(disk).storage.close();
  assertEquals(open(disk).storage.recovered.diskState, "empty");
});

Deno.test("isRejoining marks a directory as damaged unless it is empty", () => {
  const disk = createDisk();
  const { storage } = open(disk, { isRejoining: true });
  assertEquals(storage.recovered.diskState, "empty");
  appendAndSync(storage, persist({ currentTerm: 4, votedFor: 2 }));
  storage.close();
  const lost = open(disk, { isRejoining: true }).storage;
  assertEquals([lost.recovered.diskState, lost.recovered.hardState.currentTerm], ["damaged", 4]);
  assertEquals(lost.report.damage, undefined);
});

Deno.test("DataDirectory.open() rejects a locked directory until it is closed", () => {
  const disk = createDisk();
  const { storage } = open(disk);
  const error = openError(disk);
  assertEquals([error.code, error instanceof DataDirectoryError], ["directoryInUse", true]);
  golden("locked", error.message);
  storage.close();
  open(disk).storage.close();
});

Deno.test("DataDirectory.open() releases the lock on failure", () => {
  const disk = createDisk();
  open(disk).storage.close();
  assertInstanceOf(openError(disk, { ...IDENTITY, node: 5 }), IdentityError);
  open(disk).storage.close();
});

Deno.test("DataDirectory.open() rejects another state machine's directory, even after an unnamed open", () => {
  const disk = createDisk();
  const openFor = (machineName?: string) => {
    const state = Object.assign(new PagesState(), machineName === undefined ? {} : { machineName });
    DataDirectory.open(disk, "d", IDENTITY, { generateId: () => DIRECTORY_ID }, state).close();
  };
  openFor("counter");
  const error = assertThrows(() => openFor("queue"), IdentityError);
  assertEquals(error.code, "foreignDirectory");
  golden("other-state-machine", error.message);
  openFor(); // adoption opens the directory without a state machine
  openFor("counter");
  assertThrows(() => openFor("queue"), IdentityError);
});

Deno.test("DataDirectory.open() rejects the directory of another cluster or node", () => {
  const disk = createDisk();
  open(disk).storage.close();
  const cluster = openError(disk, { ...IDENTITY, clusterId: "production" });
  assertEquals(cluster.code, "foreignDirectory");
  golden("other-cluster", cluster.message);
  const node = openError(disk, { ...IDENTITY, node: 3 });
  assertEquals(node.code, "foreignDirectory");
  golden("other-node", node.message);
});

Deno.test("a suspicion persists with or without requiredLogEnd, and a rolled-back node stays damaged", () => {
  const suspicions = [
    [{ kind: "forcedBootstrap", firstVoteTerm: 1 }, "intact"],
    [{ kind: "rolledBack" }, "damaged"],
  ] as const;
  for (const [suspicion, diskState] of suspicions) {
    for (
      const required of [{}, { requiredLogEnd: { index: 1, term: 1 } }, { incarnation: 5, admissionTerm: 1 }]
    ) {
      const disk = createDisk();
      const hardState = { currentTerm: 1, votedFor: 2, ...required, suspicion };
      const { storage } = open(disk);
      storage.append(persist(hardState, entry(1, 1, 10)));
      storage.close();
      const { recovered } = open(disk).storage;
      assertEquals([recovered.hardState, recovered.diskState], [hardState, diskState]);
    }
  }
});

Deno.test("a forced bootstrap is still recorded after the directory is adopted", () => {
  const disk = createDisk();
  const suspicion = { kind: "forcedBootstrap", firstVoteTerm: 0 } as const;
  const { storage } = open(disk);
  storage.append(persist({ currentTerm: 1, votedFor: 0, suspicion }));
  storage.close();
  copyDirectory(disk, "d", "copy");
  adoptDirectory(disk, "copy", IDENTITY);
  const { diskState, hardState } = open(disk, {}, "copy").storage.recovered;
  assertEquals([diskState, hardState.suspicion], ["intact", suspicion]);
});

Deno.test("a copied directory is detected at every start until the node persists a new hard state", () => {
  const disk = createDisk();
  const first = open(disk).storage;
  appendAndSync(first, persist({ currentTerm: 3, votedFor: 1 }, entry(1, 3, 10)));
  first.close();
  copyDirectory(disk, "d", "copy");
  assertEquals(open(disk).storage.recovered.diskState, "intact", "the original is unaffected");
  const copy = open(disk, {}, "copy").storage;
  assertEquals([copy.recovered.diskState, copy.recovered.entries.length], ["restored", 1]);
  golden("copied", copy.report.copied ?? "");
  copy.close();
  const again = open(disk, {}, "copy").storage;
  assertEquals(again.recovered.diskState, "restored");
  appendAndSync(again, persist({ currentTerm: 9, votedFor: 0 }));
  disk.crash();
  const after = open(disk, {}, "copy").storage;
  assertEquals(
    [after.recovered.diskState, after.recovered.hardState],
    ["intact", {
      currentTerm: 9,
      votedFor: 0,
    }],
  );
  assertEquals([after.recovered.entries.length, after.report.segments], [1, 3]);
});

Deno.test("a copy of an empty directory is intact after its first write", () => {
  const disk = createDisk();
  open(disk).storage.close();
  copyDirectory(disk, "d", "e");
  const { storage } = open(disk, {}, "e");
  assertEquals(storage.recovered.diskState, "empty");
  appendAndSync(storage, persist({ currentTerm: 3, votedFor: 1 }, entry(1, 3, 10)));
  storage.close();
  const { recovered, report } = open(disk, {}, "e").storage;
  assertEquals([recovered.diskState, recovered.entries.length, report.copied], ["intact", 1, undefined]);
});

Deno.test("a damaged directory rejects appends until a new incarnation starts", () => {
  const disk = createDisk();
  const first = open(disk).storage;
  appendAndSync(first, persist({ currentTerm: 3, votedFor: 1, incarnation: 4 }, entry(1, 3, 10)));
  first.close();
  const lost = open(disk, { isRejoining: true }).storage;
  for (
    const batch of [persist(undefined, entry(2, 3)), persist({ currentTerm: 9, votedFor: 0, incarnation: 4 })]
  ) {
    golden("rejoin-required", assertThrows(() => lost.append(batch), Error).message);
  }
  appendAndSync(lost, persist({ currentTerm: 9, votedFor: 0, incarnation: 7 }));
  disk.crash();
  const { recovered } = open(disk).storage;
  assertEquals(
    [recovered.diskState, recovered.hardState],
    ["intact", {
      currentTerm: 9,
      votedFor: 0,
      incarnation: 7,
    }],
  );
});

Deno.test("files that an older copy has overwritten are detected as restored", () => {
  const disk = createDisk();
  const first = open(disk).storage;
  appendAndSync(first, persist({ currentTerm: 3, votedFor: 1 }, entry(1, 3, 10)));
  const old = saveDirectory(disk, "d");
  appendAndSync(first, persist(undefined, entry(2, 3, 10)));
  first.close();
  assertEquals(
    open(disk).storage.recovered.diskState,
    "intact",
  );
  disk.killProcess();
  restoreFiles(disk, "d", old);
  const { recovered, report } = open(disk).storage;
  assertEquals([recovered.diskState, recovered.entries.length], ["restored", 1]);
  golden("modified-later", report.copied ?? "");
});

Deno.test("restored files are detected even if the log ends before the snapshot", () => {
  const disk = createDisk();
  const first = open(disk).storage;
  const hardState = { currentTerm: 3, votedFor: 1 };
  appendAndSync(first, persist(hardState));
  takeSnapshot(first, { hardState, log: [entry(1, 3, 10)] }, 1); // as `drafty recover` leaves it
  first.close();
  const old = saveDirectory(disk, "d");
  const second = open(disk).storage;
  assertEquals(second.recovered.diskState, "intact");
  appendAndSync(second, persist(undefined, entry(2, 3, 10)));
  second.close();
  for (const path of disk.paths()) if (path.endsWith(".pack")) disk.remove(path);
  restoreFiles(disk, "d", old);
  const { diskState, entries } = open(disk).storage.recovered;
  assertEquals([diskState, entries], ["restored", []]);
});

Deno.test("a bit flip in an old batch does not look like a restore", () => {
  const disk = createDisk();
  const first = open(disk).storage;
  appendAndSync(first, persist({ currentTerm: 3, votedFor: 1 }, entry(1, 3, 100)));
  first.close();
  disk.flipBit(`d/${segmentName(1)}`, 650);
  const { recovered, report } = open(disk).storage;
  assertEquals([recovered.diskState, report.copied], ["damaged", undefined]);
});

Deno.test("a crash after a segment rename does not look like a restore", () => {
  const disk = createDisk();
  const { storage } = open(disk);
  const batch = persist({ currentTerm: 3, votedFor: 1 }, entry(1, 3, 10));
  appendAndSync(storage, batch);
  const rename = disk.rename.bind(disk);
  disk.rename = (from, to) => {
    rename(from, to);
    if (!to.includes("log-")) return;
    disk.beforeOperation = (operation, path) => {
      throw new FileSystemError("io", operation, path, "simulated crash");
    };
  };
  assertThrows(() => takeSnapshot(storage, after(EMPTY_STATE, batch), 1), Error, "simulated crash");
  disk.rename = rename;
  disk.beforeOperation = undefined;
  disk.killProcess();
  assertEquals(open(disk).storage.report.copied, undefined);
});

Deno.test("a crash while rolling back a write on a full disk does not look like a restore", () => {
  const disk = createDisk();
  const { storage } = open(disk);
  appendAndSync(storage, persist({ currentTerm: 3, votedFor: 1 }, entry(1, 3, 10)));
  disk.capacityBytes = 0;
  disk.beforeOperation = (operation, path) => {
    if (operation === "sync") throw new FileSystemError("io", operation, path, "simulated crash");
  };
  assertThrows(() => storage.append(persist(undefined, entry(2, 3, 10))), Error, "simulated crash");
  disk.beforeOperation = undefined;
  disk.killProcess();
  assertEquals(open(disk).storage.report.copied, undefined);
});

Deno.test("a crash at any step of dropping a torn tail does not look like a restore", () => {
  for (let step = 0, isDone = false; !isDone; step++) {
    const disk = createDisk();
    const { storage } = open(disk);
    appendAndSync(storage, persist({ currentTerm: 3, votedFor: 1 }, entry(1, 3, 10)));
    const log = disk.openAppend(`d/${FIRST_SEGMENT}`, { create: false });
    log.append(new Uint8Array(9).fill(7));
    log.sync();
    disk.killProcess();
    let countdown = step;
    disk.beforeOperation = (operation, path) => {
      if (countdown-- <= 0) throw new FileSystemError("io", operation, path, "simulated crash");
    };
    try {
      assertEquals(open(disk).storage.report.truncatedBytes, 9);
      isDone = true;
    } catch (error) {
      if (!(error instanceof StorageIoError)) throw error;
    }
    disk.beforeOperation = undefined;
    disk.killProcess();
    const { recovered, report } = open(disk).storage;
    assertEquals([recovered.diskState, recovered.entries.length, report.copied], ["intact", 1, undefined]);
  }
});

Deno.test("the commit index is recovered from the last batch or clean shutdown", () => {
  const disk = createDisk();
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

Deno.test("DataDirectory.open() rejects other format versions and names the supported one", () => {
  for (const version of [1, FORMAT_VERSION - 1, FORMAT_VERSION + 1]) {
    const header = encodeSegmentHeader(FIRST_HEADER);
    const view = new DataView(header.buffer);
    view.setUint16(8, version);
    view.setUint32(508, crc32(header.subarray(0, 508)));
    const error = openError(diskWith(FIRST_SEGMENT, header));
    assertEquals(error.code, "badDirectory");
    golden(`format-${version}`, error.message);
  }
});

Deno.test("DataDirectory.open() removes temporary files", () => {
  const names = [
    `${FIRST_SEGMENT}.tmp`,
    `${snapshotName(7)}.tmp`,
    `${snapshotName(7)}.received.tmp`,
    `${snapshotName(7)}.verified.tmp`,
    "checkpoint.tmp",
  ];
  const disk = diskWith(names[0] ?? "", new Uint8Array(100));
  for (const name of names.slice(1)) write(disk, `d/${name}`, new Uint8Array(9));
  open(disk).storage.close();
  assertEquals(disk.list("d"), ["checkpoint", "lock", FIRST_SEGMENT]);
});

Deno.test("DataDirectory.open() rejects unknown files", () => {
  for (const name of ["notes.txt", "log-0000000000000000.pack", "log-1.pack", "snapshot-1", "lock.tmp"]) {
    const error = openError(diskWith(name, new Uint8Array(1)));
    assertEquals(error.code, "badDirectory");
    assertMatch(error.message, new RegExp(`unknown file, "${name}"`));
  }
});

Deno.test("DataDirectory.open() rejects a directory accessible to other users", () => {
  const disk = createDisk();
  disk.makeDirectory("d");
  for (const mode of [0o755, 0o770, 0o701, 0o2777]) {
    disk.setMode("d", mode);
    const error = openError(disk);
    assertEquals(error.code, "badDirectory");
    assertMatch(error.message, new RegExp(`mode 0${mode.toString(8)}\\).*: chmod 700 d `));
  }
});

Deno.test("DataDirectory.open() rejects a path that is a file", () => {
  const disk = createDisk();
  disk.makeDirectory("");
  write(disk, "d", new Uint8Array(1));
  golden("path-is-file", openError(disk).message);
  const open = () =>
    DataDirectory.open(disk, "d/x/1", IDENTITY, { generateId: () => DIRECTORY_ID }, new PagesState());
  golden("parent-is-file", assertThrows(open, StorageError).message);
});

Deno.test("DataDirectory.open() distinguishes path and permission errors from disk failures", () => {
  for (
    const [problem, code] of [
      ["denied", "badDirectory"],
      ["notFound", "badDirectory"],
      ["noSpace", "diskFailed"],
      ["io", "diskFailed"],
    ] as const
  ) {
    const disk = createDisk();
    disk.beforeOperation = (operation, path) => {
      if (operation === "makeDirectory") {
        throw new FileSystemError(problem, operation, path, "injected");
      }
    };
    assertEquals(openError(disk).code, code);
  }
  const disk = createDisk();
  disk.faults.syncError = 1;
  assertInstanceOf(openError(disk), StorageIoError);
});

Deno.test("DataDirectory.open() reports a full disk and leaves no partial segment", () => {
  const disk = createDisk();
  disk.capacityBytes = 200;
  const error = openError(disk);
  assertInstanceOf(error, StorageIoError);
  assertMatch(error.message, /No space left on device/);
  assertEquals(error.problem, "noSpace");
  disk.capacityBytes = 1e6;
  assertEquals(disk.list("d"), ["checkpoint", "lock"]);
  open(disk).storage.close();
});

Deno.test("DataDirectory.open() syncs the lock file before the first file that refers to it", () => {
  const disk = createDisk();
  const operations: string[] = [];
  disk.beforeOperation = (operation, path) => operations.push(`${operation} ${path}`);
  open(disk);
  const unfinished = `d/${FIRST_SEGMENT}.tmp`;
  assertEquals(operations, [
    "makeDirectory d",
    "syncDirectory d",
    ...["create", "append", "sync", "rename"].map((operation) => `${operation} d/checkpoint.tmp`),
    "syncDirectory d",
    `create ${unfinished}`,
    `append ${unfinished}`,
    `sync ${unfinished}`,
    `rename ${unfinished}`,
    "syncDirectory d",
    "sync d/lock",
  ]);
});

Deno.test("a directory can be opened after a crash at any step of its creation", () => {
  for (let seed = 0; seed < 30; seed++) {
    for (let step = 0; step < 15; step++) {
      const disk = createDisk(seed * 100 + step, { loseSector: 0.3, loseTail: 0.5, loseNameChange: 0.5 });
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
      assertEquals([storage.recovered.diskState, storage.report.damage], ["empty", undefined]);
      appendAndSync(storage, persist({ currentTerm: 1, votedFor: 1 }));
      disk.crash();
      assertEquals(open(disk).storage.recovered.hardState.currentTerm, 1);
    }
  }
});

Deno.test("close() releases the lock even if the log has failed", () => {
  const disk = createDisk();
  const { storage } = open(disk);
  storage.append(persist({ currentTerm: 1, votedFor: 1 }));
  disk.faults.syncError = 1;
  assertThrows(() => storage.close(), StorageIoError);
  disk.faults.syncError = 0;
  open(disk).storage.close();
});

Deno.test("logBytes matches the segments on disk, also after compaction and a restart", () => {
  const disk = createDisk();
  const { storage } = open(disk);
  let persisted = EMPTY_STATE;
  for (let index = 1; index <= 30; index++) {
    const batch = persist(undefined, entry(index, 1, 500));
    persisted = after(persisted, batch);
    appendAndSync(storage, batch);
  }
  const files = () => disk.list("d").filter((name) => name.startsWith("log-"));
  const onDisk = () => files().reduce((sum, name) => sum + disk.read(`d/${name}`).length, 0);
  assertEquals([storage.logBytes, files().length > 3], [onDisk(), true]);
  takeSnapshot(storage, persisted, 20);
  assertEquals(storage.logBytes, onDisk());
  storage.close();
  const logBytes = onDisk();
  const { storage: again } = open(disk);
  assertEquals(
    [again.logBytes, again.report.logBytes, again.report.segments],
    [logBytes, logBytes, files().length],
  );
});
