import { assert, assertEquals, assertThrows } from "@std/assert";
import { Store } from "../../src/kv/mod.ts";
import { SimDisk } from "../../sim/platform/mod.ts";
import { Replica } from "../../src/replica/mod.ts";
import { initializeDirectory } from "../../sim/bootstrap.ts";
import { DataDirectory, FileSystemError, StorageIoError } from "../../src/storage/mod.ts";
import { advanceTime, createRaftOptions } from "../support/replica/options.ts";
import { INSTANT_DISK } from "../support/storage/blocking.ts";

const AFTER_BYTES = 16 * 1024 * 1024;

function open(disk: SimDisk, store: Store): DataDirectory {
  const options = { generateId: () => new Uint8Array(16).fill(7), loadedLogBytes: 0 };
  return DataDirectory.open(disk, "/data", { clusterId: "drafty", node: 1 }, options, store);
}

/** Starts a single voter. */
function start(disk: SimDisk, snapshotAfterBytes = Infinity) {
  const store = new Store();
  const storage = open(disk, store);
  const limits = { maxPendingRequests: 10, maxUncommittedBatches: 2, snapshotChunkBytes: 1_000 };
  const replica = new Replica(
    {
      raft: createRaftOptions([1]),
      storage,
      store,
      clusterId: "drafty",
      snapshotAfterBytes,
      ...limits,
      maxBatchCommands: 1,
    },
    { ...INSTANT_DISK, send() {}, respond() {}, emit() {}, hasTime: () => false },
    0,
  );
  let nowMs = 0;
  let sequence = 0;
  const wait = (ms: number) => advanceTime(replica, nowMs, nowMs += ms);
  const keyed = (key: number) => ({
    clientId: new Uint8Array(16),
    sequence: ++sequence,
    acknowledgedUpTo: 0,
    key: Uint8Array.of(key),
  });
  return { disk, store, storage, replica, wait, keyed };
}

function startFilled(keyCount: number, valueBytes: number, snapshotAfterBytes?: number) {
  const disk = new SimDisk({ random: () => 0.5 });
  initializeDirectory(open(disk, new Store()));
  const node = start(disk, snapshotAfterBytes);
  node.wait(200);
  for (let key = 0; key < keyCount; key++) {
    node.replica.request("put", {
      type: "PutRequest",
      ...node.keyed(key),
      value: new Uint8Array(valueBytes).fill(key),
    });
    node.wait(1);
  }
  assertEquals(node.store.keyCount, keyCount);
  return node;
}

Deno.test("a restart replays the log from disk, and postpones snapshots until it is done", () => {
  const before = startFilled(20, 50_000);
  before.storage.close();
  const { replica, store, wait } = start(before.disk, 1);
  assert(replica.view().log.slice(0, Infinity).length <= 2);
  wait(3);
  assert(store.keyCount > 0 && store.keyCount < 18 && !replica.hasWork);
  wait(200);
  assertEquals([store.keyCount, replica.hasWork], [20, true]);
  for (const { key, value } of store.entries()) assert(value.every((byte) => byte === key[0]));
});

Deno.test("replay waits out a resource shortage, but stops the node on an I/O error", () => {
  const { disk, storage } = startFilled(20, 50_000);
  storage.close();
  const { store, wait } = start(disk);
  const { openRead } = disk;
  const failWith = (code: FileSystemError["code"]) => (path: string) => {
    throw new FileSystemError(code, "open", path, "injected");
  };
  disk.openRead = failWith("noSpace");
  wait(50);
  assertEquals(store.lastApplied, 0);
  disk.openRead = openRead;
  for (let ms = 0; ms < 50 && store.lastApplied === 0; ms++) wait(1);
  assert(store.lastApplied > 0);
  disk.openRead = failWith("io");
  assertThrows(() => wait(200), StorageIoError);
});

/** Overwrites one key `count` times, `gapMs` apart. Returns the index of the last snapshot. */
function overwrite(node: ReturnType<typeof start>, count: number, gapMs: number): number {
  for (let i = 0; i < count; i++) {
    node.replica.request("put", { type: "PutRequest", ...node.keyed(0), value: new Uint8Array(1) });
    node.wait(gapMs);
    if (node.replica.hasWork) node.replica.work();
  }
  return node.storage.snapshot?.index ?? 0;
}

Deno.test("a long log is replaced by a snapshot once writes slow to a trickle, but not while they last", () => {
  const node = startFilled(1, 1, AFTER_BYTES);
  assertEquals(overwrite(node, 100, 30), 0, "a short replay is not worth a snapshot");
  assertEquals(overwrite(node, 3_000, 1), 0);
  const index = overwrite(node, 30, 100);
  assert(index > 3_100);
  assert(node.storage.logBytes < 10_000, "the covered log is removed, so a restart need not verify it");
  assertEquals(overwrite(node, 30, 100), index);
});

Deno.test("a pause causes no snapshot that would cost more than replaying the log", () => {
  const node = startFilled(9, 1_000_000, AFTER_BYTES);
  const index = overwrite(node, 60, 100);
  assert(index > 0);
  overwrite(node, 2_500, 1);
  assertEquals(overwrite(node, 30, 100), index);
});

Deno.test("a pause does not keep retrying a snapshot that does not fit on the disk", () => {
  const node = startFilled(5, 1_000_000, AFTER_BYTES);
  node.disk.capacityBytes = 6_000_000;
  let attemptCount = 0;
  node.disk.beforeOperation = (operation, path) => {
    if (operation === "create" && path.includes("snapshot")) attemptCount++;
  };
  assertEquals(overwrite(node, 200, 200), 0);
  assertEquals(attemptCount, 1);
});

Deno.test("deleting most of the data shrinks the disk, even if writes continue during the snapshot", () => {
  const { replica, storage, wait, keyed } = startFilled(6, 1_000_000);
  for (let key = 0; key < 6; key++) {
    assertEquals(replica.hasWork, key === 5);
    replica.request("delete", { type: "DeleteRequest", ...keyed(key) });
    for (let flush = 0; flush < 3; flush++) wait(1); // apply, rotate the log, open the snapshot
  }
  while (replica.hasWork) {
    replica.work();
    replica.flush();
  }
  wait(10);
  assert(storage.logBytes + (storage.snapshot?.totalBytes ?? Infinity) < 1_100_000);
  assert(!replica.hasWork);
});
