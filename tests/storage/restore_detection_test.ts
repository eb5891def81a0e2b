import { assert, assertEquals, assertThrows, fail } from "@std/assert";
import type { SimDisk } from "../../sim/platform/disk.ts";
import { restoreFiles, saveDirectory } from "../../sim/faults/directories.ts";
import { type CallDisk, invoke, runInBackground } from "../../src/storage/disk_task.ts";
import { StorageBlockedError } from "../../src/storage/errors.ts";
import { segmentName } from "../../src/storage/wal/segment_format.ts";
import { appendAndSync, Crash, createDisk, entry, open, persist } from "../support/storage/log_fixture.ts";
import { slowTest } from "../support/slow.ts";

const VOTE = { currentTerm: 3, votedFor: 1 };
const STALL_MS = 2_000;

/** Changes the log in every way: append, rotate, preallocate, undo a write on a full disk, recover, seal. */
function exerciseLog(disk: SimDisk): void {
  const { storage } = open(disk);
  appendAndSync(storage, persist(VOTE, entry(1, 3, 5_000)));
  storage.append(persist(undefined, entry(2, 3, 10)));
  appendAndSync(storage, persist(undefined, entry(3, 3, 10)));
  storage.preallocate();
  for (const freeBytes of [0, 8, 40, 100]) {
    disk.capacityBytes = disk.paths().reduce((sum, path) => sum + disk.read(path).length, freeBytes);
    try {
      storage.append(persist(undefined, entry(4, 3, 1_500)));
    } catch (error) {
      if (!(error instanceof StorageBlockedError)) throw error;
    }
  }
  disk.capacityBytes = Infinity;
  disk.openAppend(`d/${segmentName(2)}`, { create: false }).append(new Uint8Array(9).fill(7));
  disk.killProcess();
  const { storage: recovered } = open(disk);
  appendAndSync(recovered, persist(undefined, entry(4, 3, 10)));
  recovered.preallocate();
  recovered.recordIdle();
  disk.killProcess();
  open(disk).storage.close();
}

/**
 * Kills the process at step `killAt`, and returns its disk; undefined if it finished first. A step is a disk operation
 * or a clock reading, which includes stamping a file. `stallAt` is one slow step, or makes every disk operation slow.
 */
function killDuringExercise(killAt: number, stallAt: number | "operations"): SimDisk | undefined {
  let nowMs = 1_000_000;
  let step = 0;
  let image: { bytes: Uint8Array; changedMs: number; path: string }[] | undefined;
  const advance = () => {
    if (step === stallAt) nowMs += STALL_MS;
    // An image instead of an exception: no cleanup code runs after kill -9.
    if (step++ === killAt) {
      image = disk.paths().map((path) => ({
        path,
        bytes: disk.read(path),
        changedMs: disk.changedMsOf(path),
      }));
    }
    return nowMs;
  };
  const disk: SimDisk = createDisk(0, {}, advance);
  disk.beforeOperation = () => {
    advance();
    if (stallAt === "operations") nowMs += STALL_MS;
  };
  exerciseLog(disk);
  if (image === undefined) return undefined;
  const killed = createDisk(0, {}, () => nowMs);
  killed.makeDirectory("d");
  for (const { path, bytes, changedMs } of image) {
    nowMs = changedMs;
    killed.replaceFile(path, bytes);
  }
  nowMs += 600_000;
  return killed;
}

slowTest("fsGroup after kill -9 at any step does not look like a restore", () => {
  for (let killAt = 0;; killAt++) {
    const disk = killDuringExercise(killAt, "operations");
    if (disk === undefined) return assert(killAt > 50);
    for (const hasFsGroup of [true, true, false]) {
      if (hasFsGroup) disk.applyFsGroup("d");
      assertEquals(open(disk).storage.report.copied, undefined, `step ${killAt}`);
      disk.killProcess();
    }
  }
});

for (
  const [change, names, keepsMtime, diskState] of [
    ["no change", [], true, "intact"],
    ["a lost update of the lock file", ["lock"], true, "intact"],
    ["cp of all files", ["lock", segmentName(1)], false, "restored"],
    ["cp -a of the log", [segmentName(1)], true, "restored"],
  ] as const
) {
  Deno.test(`after ${change} and fsGroup, the disk state is ${diskState}`, () => {
    let nowMs = 1_000;
    const disk = createDisk(0, {}, () => nowMs);
    const { storage } = open(disk);
    appendAndSync(storage, persist(VOTE, entry(1, 3, 10)));
    const backup = names.map((name) => [`d/${name}`, disk.read(`d/${name}`)] as const);
    nowMs = 5_000;
    appendAndSync(storage, persist(undefined, entry(2, 3, 10)));
    storage.close();
    nowMs = keepsMtime ? 1_000 : 10_000;
    for (const [path, bytes] of backup) disk.replaceFile(path, bytes);
    disk.replaceFile("d/lost+found", new Uint8Array());
    for (nowMs of [20_000, 30_000]) {
      disk.applyFsGroup("d");
      assertEquals(open(disk).storage.recovered.diskState, diskState);
      disk.killProcess();
    }
  });
}

slowTest("kill -9 at any step, after a stall at any step, does not look like a restore", () => {
  for (let killAt = 0;; killAt++) {
    const recentSteps = Array.from({ length: 16 }, (_, back) => killAt - back);
    for (const stallAt of ["operations" as const, ...recentSteps]) {
      const disk = killDuringExercise(killAt, stallAt);
      if (disk === undefined) return assert(killAt > 50);
      disk.lock("d").close(); // a start that fails before recovery
      for (const start of [1, 2]) {
        assertEquals(open(disk).storage.report.copied, undefined, JSON.stringify({ killAt, stallAt, start }));
        disk.killProcess();
      }
    }
  }
});

for (const before of ["a pause", "a stalled fsync", "a restart"]) {
  Deno.test(`a power failure that keeps only the ctimes of a write after ${before} does not look like a restore`, () => {
    let nowMs = 1_000;
    const disk = createDisk(0, {}, () => nowMs);
    const path = `d/${segmentName(1)}`;
    // The simulated disk writes the lock file back at once, but Linux can wait for half a minute.
    let durableLock = new Uint8Array() as Uint8Array;
    const lock = disk.lock.bind(disk);
    disk.lock = (directory) => {
      const held = lock(directory);
      const recordTails = held.recordTails.bind(held);
      held.recordTails = function* (tails, durable) {
        yield* recordTails(tails, durable);
        if (durable) durableLock = disk.read("d/lock");
      };
      return held;
    };
    let { storage, directory } = open(disk);
    appendAndSync(storage, persist(VOTE, entry(1, 3, 10)));
    storage.preallocate();
    if (before === "a pause") storage.recordIdle();
    if (before === "a restart") storage.close();
    nowMs += 10_000;
    if (before === "a restart") ({ storage, directory } = open(disk));
    const durableLog = disk.read(path);
    storage.append(persist(undefined, entry(2, 3, 10)));
    // Starts the calls that run beside the fsync, which never completes.
    const call: CallDisk = (call, onResult) => call.method !== "sync" && onResult(invoke(call));
    runInBackground(directory.sync(), call, () => fail(), () => fail());
    disk.killProcess();
    for (const [file, bytes] of [[path, durableLog], ["d/lock", durableLock]] as const) {
      nowMs = disk.changedMsOf(file);
      disk.replaceFile(file, bytes);
    }
    nowMs += 60_000;
    assertEquals(open(disk).storage.report.copied, undefined);
  });
}

for (const restored of ["all files", "only the log"]) {
  for (const when of ["after kill -9", "after a clean stop", "before a clean stop"]) {
    Deno.test(`restoring ${restored} in place ${when} is detected at every start`, () => {
      let nowMs = 1_000;
      const disk = createDisk(0, {}, () => nowMs);
      const path = `d/${segmentName(1)}`;
      const { storage } = open(disk);
      appendAndSync(storage, persist(VOTE, entry(1, 3, 10)));
      storage.preallocate();
      const backup = saveDirectory(disk, "d");
      const oldLog = disk.read(path);
      appendAndSync(storage, persist(undefined, entry(2, 3, 10)));
      if (when === "after a clean stop") storage.close();
      nowMs += 10_000;
      if (when === "before a clean stop") disk.remove(path);
      if (restored === "all files") restoreFiles(disk, "d", backup);
      else disk.replaceFile(path, oldLog);
      if (when === "before a clean stop") storage.close();
      disk.beforeOperation = (operation) => {
        if (operation === "rename") throw new Crash();
      };
      for (let start = 0; start < 2; start++) {
        disk.killProcess();
        const { storage } = open(disk);
        assertEquals(storage.recovered.diskState, "restored");
        assertThrows(() => storage.append(persist({ currentTerm: 4, votedFor: 0 })), Crash);
      }
    });
  }
}
