/** What the checkpoint exposes, and what it must not mistake for a restore or for damage. */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { CRASH_FAULTS, type SimDisk } from "../../sim/platform/disk.ts";
import { copyDirectory, restoreFiles, saveDirectory } from "../../sim/faults/directories.ts";
import type { DiskState } from "../../src/raft/mod.ts";
import { StorageBlockedError } from "../../src/storage/errors.ts";
import { FileSystemError } from "../../src/storage/file_system.ts";
import { inspectDirectory } from "../../src/storage/inspect.ts";
import { segmentName } from "../../src/storage/wal/segment_format.ts";
import {
  appendAndSync,
  buildSnapshotBody,
  Crash,
  createDisk,
  entry,
  install,
  open,
  persist,
  takeSnapshot,
} from "../support/storage/log_fixture.ts";
import { slowTest } from "../support/slow.ts";

const VOTE = { currentTerm: 3, votedFor: 1 };
const READMITTED = persist({ currentTerm: 4, votedFor: 0, incarnation: 9 });
const LOG = `d/${segmentName(1)}`;

/** A running node with two entries, and a backup that has only the first. */
function createNode() {
  const disk = createDisk();
  const { storage } = open(disk);
  appendAndSync(storage, persist(VOTE, entry(1, 3, 10)));
  storage.preallocate();
  storage.checkpoint();
  const backup = saveDirectory(disk, "d");
  appendAndSync(storage, persist(undefined, entry(2, 3, 600)));
  return { disk, storage, backup };
}

type TestNode = ReturnType<typeof createNode>;

/** Starts and stops twice, because the first start must not erase the evidence. */
function assertDiskState(disk: SimDisk, expected: DiskState, message?: string): void {
  disk.killProcess();
  assertEquals(inspectDirectory(disk, "d").diskState, expected, message);
  for (let start = 0; start < 2; start++) {
    const { storage } = open(disk);
    assertEquals(storage.recovered.diskState, expected, message);
    storage.checkpoint();
    storage.close();
  }
}

function failWrites(disk: SimDisk, pathPrefix: string): void {
  disk.beforeOperation = (operation, path) => {
    if (path.startsWith(pathPrefix)) throw new FileSystemError("noSpace", operation, path, "injected");
  };
}

const STOPS: Record<string, (node: TestNode) => void> = {
  "a clean stop": ({ storage }) => storage.close(),
  "a checkpoint and a power cut": ({ storage, disk }) => {
    storage.checkpoint();
    disk.crash();
  },
};

const CHANGES: readonly [string, DiskState, (node: TestNode) => void][] = [
  ["fsGroup", "intact", ({ disk }) => disk.applyFsGroup("d")],
  ["a restore in place", "restored", ({ disk, backup }) => restoreFiles(disk, "d", backup)],
  [
    "a restore of the log",
    "damaged",
    ({ disk, backup }) => disk.replaceFile(LOG, backup.get(segmentName(1))!),
  ],
  ["a deleted checkpoint", "restored", ({ disk }) => disk.remove("d/checkpoint")],
  ["a corrupt checkpoint", "restored", ({ disk }) => disk.flipBit("d/checkpoint", 5)],
  ["a deleted lock file", "restored", ({ disk }) => disk.remove("d/lock")],
  ["a zeroed end of the log", "damaged", ({ disk }) => disk.replaceFile(LOG, disk.read(LOG).fill(0, 1_024))],
];

for (const [when, stop] of Object.entries(STOPS)) {
  for (const [what, diskState, change] of CHANGES) {
    Deno.test(`after ${when}, ${what} leaves the directory ${diskState}`, () => {
      const node = createNode();
      stop(node);
      change(node);
      assertDiskState(node.disk, diskState);
      appendAndSync(open(node.disk).storage, READMITTED);
      node.disk.crash();
      assertDiskState(node.disk, "intact");
    });
  }

  slowTest(`after ${when}, a log that is cut or zeroed at any word is damaged`, () => {
    const node = createNode();
    stop(node);
    const log = node.disk.read(LOG);
    const endBytes = node.disk.durableDataBytes(LOG);
    for (let offset = 512; offset < endBytes; offset += 8) {
      for (const remains of [log.slice(0, offset), log.slice().fill(0, offset)]) {
        node.disk.replaceFile(LOG, remains);
        assertDiskState(node.disk, "damaged", `offset ${offset}`);
      }
    }
  });
}

Deno.test("a longer log with other records is damaged", () => {
  const { disk, storage } = createNode();
  storage.close();
  const twin = createDisk();
  appendAndSync(open(twin).storage, persist(VOTE, entry(1, 3, 3_000)));
  disk.replaceFile(LOG, twin.read(LOG));
  assertDiskState(disk, "damaged");
});

Deno.test("a vote that is cut off a log that ends before its snapshot is damage", () => {
  const { disk, storage } = createNode();
  const older = disk.read(LOG);
  appendAndSync(storage, persist({ currentTerm: 5, votedFor: 3 }));
  failWrites(disk, `d/${segmentName(2)}`);
  takeSnapshot(storage, { hardState: VOTE, log: [1, 2, 3].map((index) => entry(index, 3)) }, 3);
  storage.close();
  disk.replaceFile(LOG, older);
  assertDiskState(disk, "damaged");
});

Deno.test("after a restore in place, the segments of a later backup do not pass for the log's continuation", () => {
  const { disk, storage, backup } = createNode();
  for (const index of [3, 4, 5]) appendAndSync(storage, persist(undefined, entry(index, 3, 5_000)));
  storage.close();
  const abandoned = [...saveDirectory(disk, "d")].filter(([name]) => name.endsWith(".pack"));
  restoreFiles(disk, "d", backup);
  appendAndSync(open(disk).storage, READMITTED);
  for (const path of disk.paths()) if (path.endsWith(".pack")) disk.remove(path);
  for (const [name, bytes] of abandoned) disk.replaceFile(`d/${name}`, bytes);
  assertDiskState(disk, "damaged");
});

Deno.test("a readmitted node acknowledges nothing until it has replaced a copied checkpoint", () => {
  const { disk, storage, backup } = createNode();
  storage.close();
  restoreFiles(disk, "d", backup);
  const { storage: restored } = open(disk, { isRejoining: true });
  failWrites(disk, "d/checkpoint");
  for (const _ of [1, 2]) assertThrows(() => restored.append(READMITTED), StorageBlockedError);
  disk.beforeOperation = undefined;
  appendAndSync(restored, READMITTED);
  assertEquals(inspectDirectory(disk, "d").segments.length, 2);
  assertDiskState(disk, "intact");
});

Deno.test("only readmission replaces a copied checkpoint, since the timer would share its temporary file", () => {
  const { disk, storage, backup } = createNode();
  storage.close();
  restoreFiles(disk, "d", backup);
  const { storage: restored } = open(disk);
  failWrites(disk, "d/checkpoint");
  assertThrows(() => restored.append(READMITTED), StorageBlockedError);
  const operations: string[] = [];
  disk.beforeOperation = (operation) => operations.push(operation);
  restored.checkpoint();
  assertEquals(operations, []);
});

Deno.test("a power cut during readmission never leaves the restored hard state trusted", () => {
  for (let step = 0, isCut = true; isCut; step++) {
    const { disk, storage, backup } = createNode();
    storage.close();
    restoreFiles(disk, "d", backup);
    isCut = runUntilStep(disk, step, () => appendAndSync(open(disk).storage, READMITTED));
    disk.crash();
    const { diskState, hardState } = open(disk).storage.recovered;
    if (diskState === "restored") assert(isCut);
    else assertEquals([diskState, hardState], ["intact", READMITTED.hardState], `step ${step}`);
  }
});

Deno.test("while checkpoints fail, the lock file covers the log", () => {
  const { disk, storage, backup } = createNode();
  disk.capacityBytes = 0;
  assertEquals(storage.checkpoint()?.code, "noSpace");
  disk.crash();
  const { diskState, needsPersist } = open(disk).storage.recovered;
  assertEquals([diskState, needsPersist], ["intact", undefined]);
  disk.replaceFile(LOG, backup.get(segmentName(1))!);
  assertDiskState(disk, "damaged");
});

Deno.test("a checkpoint retries a rotation's failed update of the lock file", () => {
  const { disk, storage } = createNode();
  failWrites(disk, "d/lock");
  storage.rotateLog();
  assertEquals(storage.checkpoint()?.path, "d/lock");
  disk.beforeOperation = undefined;
  assertEquals(storage.checkpoint(), undefined);
  disk.crash();
  assertEquals(disk.lock("d").position?.segment, 2);
});

Deno.test("a restart sees that the log was replaced under the running node", () => {
  const { disk, storage, backup } = createNode();
  disk.remove(LOG);
  disk.replaceFile(LOG, backup.get(segmentName(1))!);
  storage.checkFiles();
  storage.checkpoint();
  assertDiskState(disk, "damaged");
});

Deno.test("a running node writes no checkpoint into a backup that replaced its directory", () => {
  const { disk, storage } = createNode();
  copyDirectory(disk, "d", "backup");
  copyDirectory(disk, "backup", "d");
  storage.close();
  assertEquals(saveDirectory(disk, "d"), saveDirectory(disk, "backup"));
});

/** Fails every disk operation from `step` on, since no cleanup runs after a crash. Returns whether it got that far. */
function runUntilStep(disk: SimDisk, step: number, run: () => void): boolean {
  let countdown = step;
  disk.beforeOperation = () => {
    if (countdown-- <= 0) throw new Crash();
  };
  try {
    run();
  } catch (error) {
    if (!(error instanceof Crash)) throw error;
  }
  disk.beforeOperation = undefined;
  return countdown < 0;
}

/** Changes the log in every way, with a checkpoint after each. */
function exerciseLog(disk: SimDisk): void {
  let { storage, state } = open(disk);
  const log = [1, 2, 3, 4, 5].map((index) => entry(index, 3, 700));
  const steps = [
    () => appendAndSync(storage, persist(VOTE, ...log.slice(0, 2))),
    () => storage.rotateLog(),
    () => storage.append(persist(undefined, ...log.slice(2, 3))),
    () => storage.sync(),
    () => storage.preallocate(),
    () => takeSnapshot(storage, { hardState: VOTE, log }, 3),
    () => {
      disk.capacityBytes = 0;
      const error = assertThrows(() => storage.append(persist(undefined, entry(4, 3))));
      if (!(error instanceof StorageBlockedError)) throw error;
    },
    () => {
      disk.capacityBytes = Infinity;
      storage.append(persist(undefined, entry(4, 3, 700)));
      disk.killProcess();
      ({ storage, state } = open(disk));
    },
    () => {
      const { info, body } = buildSnapshotBody(log, 5);
      const receiver = storage.beginReceiving(info);
      receiver.write(body);
      install(receiver, state, false);
    },
  ];
  for (const step of steps) {
    step();
    storage.checkpoint();
  }
  storage.close();
}

slowTest("kill -9 or a power cut at any step leaves the directory trusted, also after fsGroup", () => {
  for (let seed = 0; seed < 8; seed++) {
    for (let step = 0, isCut = true; isCut; step++) {
      const disk = createDisk(seed * 1_000 + step, CRASH_FAULTS);
      isCut = runUntilStep(disk, step, () => exerciseLog(disk));
      assert(isCut || step > 80);
      disk.capacityBytes = Infinity;
      if (seed === 0) disk.killProcess();
      else disk.crash();
      for (const start of [1, 2]) {
        disk.applyFsGroup("d");
        const { copied, damage } = open(disk).storage.report;
        assertEquals([copied, damage], [undefined, undefined], JSON.stringify({ seed, step, start }));
        disk.crash();
      }
    }
  }
});
