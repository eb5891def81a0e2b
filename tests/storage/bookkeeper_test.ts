/** The file check and the checkpoint, on their timers. */
import { assert, assertEquals, assertInstanceOf, assertNotEquals, assertThrows, fail } from "@std/assert";
import { readEvidence } from "../../src/storage/checkpoint.ts";
import { type CallDisk, type DiskCall, runInBackground } from "../../src/storage/disk_task.ts";
import { DataDirectoryError, StorageBlockedError, StorageIoError } from "../../src/storage/errors.ts";
import { FileSystemError, type FileSystemErrorCode } from "../../src/storage/file_system.ts";
import { segmentName } from "../../src/storage/wal/segment_format.ts";
import { ManualClock } from "../support/manual_clock.ts";
import { INSTANT_DISK } from "../support/storage/blocking.ts";
import { createDisk, entry, open, persist, takeSnapshot } from "../support/storage/log_fixture.ts";

const VOTE = { currentTerm: 1, votedFor: 1 };

class RunningNode {
  readonly disk = createDisk();
  readonly clock = new ManualClock();
  readonly opened = open(this.disk, { segmentBytes: 1e6 });
  readonly events: string[] = [];
  readonly failures: unknown[] = [];
  readonly calls: DiskCall[] = [];
  /** Calls of this method wait for `endStall`. */
  stalledMethod = "";
  failing: { readonly method: string; readonly code: FileSystemErrorCode } | undefined;
  readonly #stalled: Parameters<CallDisk>[] = [];
  #lastIndex = 0;

  readonly callDisk: CallDisk = (call, onResult, onError) => {
    this.calls.push(call);
    if (call.method === this.stalledMethod) this.#stalled.push([call, onResult, onError]);
    else if (call.method !== this.failing?.method) INSTANT_DISK.callDisk(call, onResult, onError);
    else onError(new FileSystemError(this.failing.code, call.method, "d", "injected"));
  };

  start(): this {
    this.opened.directory.startBookkeeping({
      platform: { callDisk: this.callDisk, after: (delayMs, run) => this.clock.after(delayMs, run) },
      emit: ({ kind }) => this.events.push(kind),
      fail: (error) => this.failures.push(error),
    });
    return this;
  }

  get isCheckpointCurrent(): boolean {
    return readEvidence(this.disk, "d", undefined).recorded?.offset === this.opened.storage.logBytes;
  }

  /** Returns the disk calls that it made. */
  commit(): string[] {
    const { directory } = this.opened;
    this.calls.length = 0;
    for (const task of [directory.append(persist(VOTE, entry(++this.#lastIndex, 1))), directory.sync()]) {
      runInBackground(task, this.callDisk, () => {}, (error) => {
        throw error;
      });
    }
    return this.calls.map(({ method }) => method);
  }

  advance(ms: number): void {
    for (let passedMs = 0; passedMs < ms; passedMs += 100) this.clock.advance(100);
  }

  endStall(): void {
    this.stalledMethod = "";
    for (const args of this.#stalled.splice(0)) this.callDisk(...args);
  }
}

Deno.test("a commit is one write and one sync at any rate, and a checkpoint covers it within three seconds", () => {
  const node = new RunningNode().start();
  for (const pauseMs of [0, 100, 700, 1_500, 3_000, 60_000, 3_000]) {
    assertEquals(node.commit(), ["append", "sync"]);
    node.advance(pauseMs);
    assert(pauseMs < 3_000 || node.isCheckpointCurrent);
  }
});

Deno.test("a node replaces its checkpoint at start and at stop, and leaves nothing running", () => {
  const node = new RunningNode();
  const before = node.disk.identityOf("d/checkpoint");
  node.start();
  assertNotEquals(node.disk.identityOf("d/checkpoint"), before);
  node.commit();
  node.opened.directory.stopBookkeeping(() => {
    assert(node.isCheckpointCurrent);
    node.opened.directory.close();
  });
  assertEquals([node.clock.timerCount, node.disk.handles.size, node.events], [0, 0, []]);
});

Deno.test("an idle node writes nothing, unless its checkpoint is deleted", () => {
  const node = new RunningNode().start();
  node.commit();
  node.advance(3_000);
  const operations: string[] = [];
  node.disk.beforeOperation = (operation) => operations.push(operation);
  node.advance(60_000);
  assertEquals(operations, []);
  node.disk.remove("d/checkpoint");
  node.advance(3_000);
  assert(node.isCheckpointCurrent);
});

for (const code of ["noSpace", "noDescriptor", "denied", "readOnly"] as const) {
  Deno.test(`a checkpoint that fails with ${code}, even the first, is reported once and retried`, () => {
    for (const method of ["isReplaced", "openAppend", "renameDurably"]) {
      const node = new RunningNode();
      node.failing = { method, code };
      node.start().advance(10_000);
      assertEquals(node.commit(), ["append", "sync"]);
      node.advance(10_000);
      node.failing = undefined;
      node.advance(3_000);
      assertEquals([node.events, node.failures], [["checkpointDelayed", "checkpointResumed"], []]);
      assert(node.isCheckpointCurrent);
    }
  });

  Deno.test(`a file check that fails with ${code} blocks no write`, () => {
    for (const method of ["isInPlace", "openRead"]) {
      const node = new RunningNode();
      node.failing = { method, code };
      assertEquals([node.start().commit(), node.failures], [["append", "sync"], []]);
    }
  });
}

Deno.test("an I/O error in the checkpoint or the file check is fatal", () => {
  for (const method of ["sync", "renameDurably", "isInPlace"]) {
    const node = new RunningNode();
    node.failing = { method, code: "io" };
    assertInstanceOf(node.start().failures[0], StorageIoError);
    assertThrows(() => node.commit(), StorageIoError);
  }
});

Deno.test("a stalled checkpoint is reported, and holds up neither commits nor the file check", () => {
  const node = new RunningNode();
  node.stalledMethod = "renameDurably";
  node.start().advance(2_000);
  assertEquals([node.events, node.commit()], [["checkpointDelayed"], ["append", "sync"]]);
  node.disk.remove(`d/${segmentName(1)}`);
  node.advance(1_000);
  assertThrows(() => node.commit(), StorageBlockedError);
  node.endStall();
  assertEquals([node.isCheckpointCurrent, node.events.at(-1)], [true, "checkpointResumed"]);
});

Deno.test("a stopping node gives up on a stalled checkpoint or lock file, but keeps the lock until that ends", () => {
  for (const method of ["openAppend", "write", "renameDurably"]) {
    const node = new RunningNode().start();
    node.commit();
    node.stalledMethod = method;
    const results: unknown[] = [];
    node.opened.directory.stopBookkeeping((error) => results.push(error));
    node.advance(5_000);
    node.disk.beforeOperation = () => fail("close() blocked on the disk");
    node.opened.directory.close();
    node.disk.beforeOperation = undefined;
    assertThrows(() => open(node.disk), DataDirectoryError, "in use");
    node.endStall();
    assertEquals([results, node.events, node.disk.handles.size], [[undefined], ["checkpointDelayed"], 0]);
    assertEquals(open(node.disk).storage.recovered.diskState, "intact");
  }
});

Deno.test("a segment that is compacted during the file check does not count as removed", () => {
  const node = new RunningNode().start();
  node.commit();
  node.stalledMethod = "isInPlace";
  node.advance(1_000);
  takeSnapshot(node.opened.storage, { hardState: VOTE, log: [entry(1, 1)] }, 1);
  node.endStall();
  assertEquals(node.commit(), ["append", "sync"]);
});

Deno.test("overlapping updates of the lock file run one at a time, and the later position wins", () => {
  const node = new RunningNode();
  node.opened.directory.close();
  const lock = node.disk.lock("d");
  node.stalledMethod = "write";
  for (const segment of [2, 4, 3]) {
    runInBackground(lock.record({ segment, offset: 512, crc: 0 }), node.callDisk, () => {}, () => {});
  }
  assertEquals(node.calls.length, 1);
  node.endStall();
  node.disk.crash();
  assertEquals(node.disk.lock("d").position?.segment, 4);
});

Deno.test("a wrong chown delays a rotation instead of stopping the node", () => {
  const { disk, opened: { storage } } = new RunningNode();
  storage.append(persist(VOTE, entry(1, 1, 1e6)));
  disk.beforeOperation = (operation, path) => {
    if (operation === "create") throw new FileSystemError("denied", operation, path, "Permission denied");
  };
  assertThrows(() => storage.append(persist(VOTE, entry(2, 1))), StorageBlockedError, "writable");
  disk.beforeOperation = undefined;
  storage.append(persist(VOTE, entry(2, 1)));
});

Deno.test("a wrong chown neither stops a node that opens its snapshot, nor one that cannot chmod at start", () => {
  const node = new RunningNode();
  const { disk, opened: { storage } } = node;
  node.commit();
  takeSnapshot(storage, { hardState: VOTE, log: [entry(1, 1)] }, 1);
  const deny = () => {
    throw new FileSystemError("denied", "open", "d", "Permission denied");
  };
  const { openRead } = disk;
  disk.openRead = deny;
  assertThrows(() => storage.openSnapshot(), StorageBlockedError);
  disk.openRead = openRead;
  node.commit();
  storage.close();
  disk.applyFsGroup("d");
  disk.makePrivate = deny;
  assertEquals(open(disk).storage.recovered.diskState, "intact");
});

Deno.test("a stopping node waits for a hung log in the background, so that its shutdown can time out", () => {
  const node = new RunningNode().start();
  node.commit();
  node.stalledMethod = "sync";
  const results: unknown[] = [];
  node.opened.directory.stopBookkeeping((error) => results.push(error));
  node.advance(30_000);
  assertEquals(results, []);
  node.endStall();
  node.opened.directory.close();
  assertEquals([results, open(node.disk).storage.report.sealed], [[undefined], true]);
});
