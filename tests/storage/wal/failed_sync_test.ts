/** Restarts after a failed write or fsync, whose data stays readable until the next power failure. */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { CRASH_FAULTS, type SimDisk } from "../../../sim/platform/disk.ts";
import { RaftServer } from "../../../src/raft/mod.ts";
import { StorageBlockedError, StorageIoError } from "../../../src/storage/errors.ts";
import { FileSystemError } from "../../../src/storage/file_system.ts";
import { slowTest } from "../../support/slow.ts";
import { appendRequest } from "../../support/raft/messages.ts";
import { createRaftOptions } from "../../support/replica/options.ts";
import {
  appendAndSync,
  createDisk,
  describeOpened,
  entry,
  open,
  persist,
  takeSnapshot,
} from "../../support/storage/log_fixture.ts";

const VOTE = { currentTerm: 1, votedFor: 1 };
const LAST_VOTE = { currentTerm: 2, votedFor: 3 };

/** Leaves entries 1 and 2 durable, and a vote and a replacement of entry 2 only in the page cache. */
function failLastBatch(): SimDisk {
  const disk = createDisk();
  const { storage } = open(disk);
  appendAndSync(storage, persist(VOTE, entry(1, 1, 600), entry(2, 1, 600)));
  storage.preallocate();
  storage.append(persist(LAST_VOTE, entry(2, 2, 1_500)));
  disk.faults.syncError = 1;
  assertThrows(() => storage.sync(), StorageIoError);
  disk.faults.syncError = 0;
  disk.killProcess();
  return disk;
}

Deno.test("the simulated disk loses a batch whose fsync failed, even after another fsync", () => {
  const disk = failLastBatch();
  disk.openAppend(disk.paths().at(-1)!, { create: false }).sync();
  disk.crash();
  assertEquals(open(disk).storage.recovered.hardState, VOTE);
});

Deno.test("what a restart recovers after a failed fsync survives a power failure", () => {
  const disk = failLastBatch();
  const opened = open(disk);
  assertEquals(opened.storage.recovered.hardState, LAST_VOTE);
  assertEquals(opened.storage.readEntries(0, 2), { entries: [entry(1, 1, 600), entry(2, 2, 1_500)] });
  disk.crash();
  assertEquals(describeOpened(open(disk)), describeOpened(opened));
});

Deno.test("a node that restarts on a full disk acknowledges nothing until it has copied the last batch", () => {
  const disk = failLastBatch();
  disk.capacityBytes = 0;
  const { storage } = open(disk);
  const raft = new RaftServer(createRaftOptions([1, 2, 3]), storage.recovered, 0);
  raft.step({
    kind: "message",
    from: 3,
    message: appendRequest({ term: 2, prevLogIndex: 2, prevLogTerm: 2 }),
  });
  const { messages, persist: first } = raft.ready();
  assertEquals(messages, []);
  assert(first !== undefined);
  assertThrows(() => storage.append(first), StorageBlockedError);
  disk.capacityBytes = Infinity;
  appendAndSync(storage, first);
  raft.step({ kind: "persisted", sequence: first.sequence });
  assertEquals(raft.ready().messages.length, 1);
  disk.crash();
  assertEquals(open(disk).storage.recovered.entries.at(-1), entry(2, 2, 1_500));
});

Deno.test("a batch whose fsync failed is not recorded as durable while its copy waits for space", () => {
  const disk = failLastBatch();
  disk.openAppend(disk.paths().at(-1)!, { create: false }).append(new Uint8Array(64)); // for recovery to truncate
  disk.capacityBytes = 0;
  open(disk).storage.close();
  disk.crash();
  const { diskState, hardState } = open(disk).storage.recovered;
  assertEquals([diskState, hardState], ["intact", VOTE]);
});

Deno.test("a node that was killed while its disk was full needs no space to restart", () => {
  const disk = createDisk();
  const { storage } = open(disk);
  appendAndSync(storage, persist(VOTE, entry(1, 1, 600)));
  disk.capacityBytes = 0;
  assertThrows(() => storage.append(persist(undefined, entry(2, 1))), StorageBlockedError);
  disk.killProcess();
  assertEquals(open(disk).storage.recovered.needsPersist, undefined);
});

Deno.test("a node that is killed on a full disk reuses its preallocated space", () => {
  const disk = createDisk();
  const { storage } = open(disk, { segmentBytes: 1e6 });
  appendAndSync(storage, persist(VOTE, entry(1, 1, 600)));
  storage.preallocate();
  disk.capacityBytes = disk.paths().reduce((sum, path) => sum + disk.read(path).length, 0);
  disk.killProcess();
  const { storage: again } = open(disk);
  assertEquals(again.recovered.needsPersist, undefined);
  appendAndSync(again, persist(LAST_VOTE, entry(2, 2, 600)));
});

Deno.test("a full disk that cannot even truncate blocks writes only until there is space", () => {
  const disk = createDisk();
  const { storage } = open(disk);
  appendAndSync(storage, persist(VOTE, entry(1, 1, 600)));
  disk.capacityBytes = disk.paths().reduce((sum, path) => sum + disk.read(path).length, 900);
  disk.beforeOperation = (operation, path) => {
    if (operation === "truncate") throw new FileSystemError("noSpace", operation, path, "as on btrfs");
  };
  const failed = persist(undefined, entry(2, 1, 600), entry(3, 1, 600));
  for (const _ of [1, 2]) assertThrows(() => storage.append(failed), StorageBlockedError);
  disk.capacityBytes = Infinity;
  appendAndSync(storage, persist(LAST_VOTE, entry(2, 2)));
  disk.crash();
  const { recovered } = open(disk).storage;
  assertEquals([recovered.diskState, recovered.entries], ["intact", [entry(1, 1, 600), entry(2, 2)]]);
});

Deno.test("repeated starts without a write leave no segments behind", () => {
  const disk = failLastBatch();
  for (let start = 0; start < 5; start++) {
    assertEquals(open(disk).storage.report.segments, 2);
    disk.killProcess();
  }
});

/** Runs a node that makes every kind of disk call, until one fails. Returns the last entry known to be durable. */
function runUntilFailure(disk: SimDisk, failAt: number, durableIndex: number): number {
  let countdown = failAt;
  disk.beforeOperation = (operation, path) => {
    if (countdown-- === 0) throw new FileSystemError("io", operation, path, "simulated I/O error");
  };
  try {
    const { storage } = open(disk, { segmentBytes: 2_048 });
    const { base, entries, diskState } = storage.recovered;
    const lastIndex = base.index + entries.length;
    assert(
      diskState !== "damaged" && lastIndex >= durableIndex,
      `${diskState}, up to ${lastIndex} of ${durableIndex}`,
    );
    const log = Array.from({ length: durableIndex = lastIndex }, (_, at) => entry(at + 1, 1, 700));
    for (let round = 0; round < 4; round++) {
      log.push(entry(log.length + 1, 1, 700));
      appendAndSync(storage, persist(VOTE, log.at(-1)!));
      durableIndex = log.length;
      storage.preallocate();
      if (round === 1) storage.checkpoint();
      if (round === 2) takeSnapshot(storage, { hardState: VOTE, log }, log.length - 2);
    }
    storage.close();
  } catch (error) {
    if (!(error instanceof StorageIoError)) throw error;
  }
  disk.killProcess();
  return durableIndex;
}

slowTest("no acknowledged write is lost if any call fails, and then any call of the next start", () => {
  for (let first = 0; first < 62; first++) {
    for (let second = 0; second < 30; second++) {
      for (const startCount of [2, 3]) {
        const disk = createDisk(first * 100 + second, CRASH_FAULTS);
        let durableIndex = 0;
        try {
          for (const failAt of [first, second, Infinity].slice(0, startCount)) {
            durableIndex = runUntilFailure(disk, failAt, durableIndex);
          }
          disk.crash();
          runUntilFailure(disk, Infinity, durableIndex);
        } catch (cause) {
          throw new Error(`calls ${first} and ${second} failed, ${startCount} starts`, { cause });
        }
      }
    }
  }
});

Deno.test("a power failure during the recovery from a failed fsync does not look like a restore", () => {
  for (let cutAt = 0, isCut = true; isCut; cutAt++) {
    const disk = createDisk(cutAt);
    const { storage } = open(disk);
    for (const index of [1, 2, 3]) appendAndSync(storage, persist(VOTE, entry(index, 1, 600)));
    storage.preallocate();
    storage.append(persist(undefined, entry(4, 1, 600)));
    disk.faults.syncError = 1;
    assertThrows(() => storage.sync(), StorageIoError);
    disk.faults.syncError = 0;
    disk.killProcess();
    let countdown = cutAt;
    disk.beforeOperation = (operation, path) => {
      if (countdown-- <= 0) throw new FileSystemError("io", operation, path, "the power is off");
    };
    try {
      open(disk);
      isCut = false;
    } catch (error) {
      if (countdown >= 0) throw error;
    }
    disk.beforeOperation = () => {};
    disk.crash();
    assertEquals(open(disk).storage.report.copied, undefined, `cut at operation ${cutAt}`);
  }
});
