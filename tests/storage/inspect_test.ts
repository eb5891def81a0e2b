import { assert, assertEquals, assertThrows } from "@std/assert";
import { copyDirectory } from "../../sim/faults/directories.ts";
import type { SimDisk } from "../../sim/platform/disk.ts";
import { DataDirectory } from "../../src/storage/data_directory.ts";
import { DataDirectoryError, IdentityError } from "../../src/storage/errors.ts";
import { inspectDirectory } from "../../src/storage/inspect.ts";
import { segmentName } from "../../src/storage/wal/segment_format.ts";
import { snapshotName } from "../../src/storage/snapshot/snapshot_format.ts";
import {
  after,
  appendAndSync,
  createDisk,
  EMPTY_STATE,
  entry,
  IDENTITY,
  open,
  PagesState,
  persist,
  takeSnapshot,
} from "../support/storage/log_fixture.ts";
import { goldenFile } from "../support/golden.ts";
import { blocking } from "../support/storage/blocking.ts";
import expected from "./testdata/inspect.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const OPTIONS = { segmentBytes: 900 };

function createDirectory(): SimDisk {
  const disk = createDisk();
  const { storage } = open(disk, OPTIONS);
  let persisted = EMPTY_STATE;
  for (let index = 1; index <= 20; index++) {
    const batch = persist({ currentTerm: index, votedFor: 1 }, entry(index, index, 100));
    persisted = after(persisted, batch);
    appendAndSync(storage, batch);
    if (index === 9) takeSnapshot(storage, persisted, 7);
  }
  storage.close();
  return disk;
}

function content(disk: SimDisk): unknown {
  return disk.paths().map((path) => [path, disk.read(path).join()]);
}

Deno.test("inspectDirectory() describes an intact directory without modifying it", () => {
  const disk = createDirectory();
  disk.openAppend(`d/${segmentName(99)}.tmp`, { create: true });
  const before = content(disk);
  disk.beforeOperation = (operation) => {
    throw new Error(operation);
  };
  const found = inspectDirectory(disk, "d");
  const { segments, snapshots } = found;
  assert(
    segments.length >= 4 && segments.every(({ use, problem }) => use === "used" && problem === undefined),
  );
  assertEquals(segments.at(-1)?.endBytes, undefined);
  assert(segments.slice(0, -1).every(({ bytes, endBytes }) => bytes === endBytes));
  assertEquals(snapshots.map(({ use, index, pages, info }) => [use, index, pages, info?.term]), [[
    "used",
    7,
    7,
    7,
  ]]);
  assertEquals(
    [found.damage, found.tornTail, found.unknown, found.lockProblem, found.copied],
    [[], undefined, [], undefined, undefined],
  );
  assertEquals(found.obsolete, [`d/${segmentName(99)}.tmp`]);
  assertEquals(
    [found.diskState, found.lastIndex, found.hardState],
    ["intact", 20, {
      currentTerm: 20,
      votedFor: 1,
    }],
  );
  assertEquals([found.owner?.clusterId, found.owner?.node], ["test-cluster", 2]);
  const records = segments.flatMap((segment) => [...found.records(segment)]);
  const entries = records.flatMap((record) =>
    record.kind === "record" && record.content.type === "entry" ? [record.content.entry.index] : []
  );
  assertEquals(entries, Array.from({ length: entries.length }, (_, i) => 21 - entries.length + i));
  assertEquals(records.at(-1)?.kind === "record" && records.at(-1), records.at(-1));
  assert(records.some((record) => record.kind === "record" && record.content.type === "sealed"));
  disk.beforeOperation = undefined;
  assertEquals(content(disk), before);
});

Deno.test("inspectDirectory() reports all damage and the records after it", () => {
  const disk = createDirectory();
  const [first, second] = inspectDirectory(disk, "d").segments;
  assert(first !== undefined && second !== undefined);
  const count = [...inspectDirectory(disk, "d").records(first)].length;
  disk.flipBit(first.path, 620, 1);
  disk.flipBit(second.path, 900, 1);
  disk.flipBit(`d/${snapshotName(7)}`, 530, 1);
  const found = inspectDirectory(disk, "d");
  assertEquals(
    new Set(found.damage.map(({ path }) => path)),
    new Set([`d/${snapshotName(7)}`, first.path, second.path]),
  );
  assertEquals(found.diskState, "damaged");
  assertEquals(
    found.damage[0],
    open(disk, OPTIONS).storage.report.damage,
    "the damage reported at startup comes first",
  );
  const records = [...found.records(first)];
  const at = records.findIndex(({ kind }) => kind === "damaged");
  assert(at > 0 && records.length === count, "the records after the damaged one are listed");
  let end = 512;
  for (const record of records) {
    assertEquals(record.offset, end, "no byte is skipped");
    end += record.bytes;
  }
  assertEquals(end, first.bytes);
  assertEquals(found.snapshots[0]?.use, "damaged");
});

Deno.test("inspectDirectory() reports the torn tail that recovery would truncate", () => {
  const disk = createDirectory();
  const last = inspectDirectory(disk, "d").segments.at(-1);
  assert(last !== undefined);
  const file = disk.openAppend(last.path, { create: false });
  file.append(new Uint8Array(9).fill(7));
  file.sync();
  const found = inspectDirectory(disk, "d");
  assertEquals([found.damage, found.diskState, found.tornTail?.path], [[], "intact", last.path]);
  const torn = [...found.records(last)].at(-1);
  assertEquals(
    [torn?.kind, torn?.offset, torn?.bytes],
    ["torn", found.tornTail?.offset, found.tornTail?.bytes],
  );
  const { report } = open(disk, OPTIONS).storage;
  assertEquals(
    [report.truncatedBytes, report.tornTail],
    [found.tornTail?.bytes ?? -1, found.tornTail?.problem],
  );
});

Deno.test("inspectDirectory() reports missing segments, unreadable headers, copies and unknown files", () => {
  const disk = createDirectory();
  const sequences = inspectDirectory(disk, "d").segments.map(({ sequence }) => sequence);
  const [, second = 0, third = 0] = sequences;
  disk.remove(`d/${segmentName(second)}`);
  disk.flipBit(`d/${segmentName(third)}`, 100, 1);
  disk.openAppend("d/notes.txt", { create: true });
  const found = inspectDirectory(disk, "d");
  assertEquals(found.unknown, ["notes.txt"]);
  const broken = found.segments.find(({ sequence }) => sequence === third);
  assertEquals(broken?.use, "damaged");
  golden("damaged-header", String(broken?.problem));
  assertEquals([...(broken === undefined ? [] : found.records(broken))], []);
  assert(found.damage.some(({ path }) => path.endsWith(segmentName(third))));
  const whole = createDirectory();
  whole.remove(`d/${segmentName(second)}`);
  golden("missing-segment", inspectDirectory(whole, "d").damage[0]?.problem ?? "");
  copyDirectory(whole, "d", "copy");
  golden("copied", String(inspectDirectory(whole, "copy").copied));
  assertEquals(inspectDirectory(whole, "d").copied, undefined);
});

Deno.test("inspectDirectory() does not treat a lock file zeroed by a power loss as damage", () => {
  const disk = createDirectory();
  // The power fails between the write and its fsync.
  const written = disk.read("d/lock");
  const lock = disk.openAppend("d/lock", { create: false });
  lock.truncate(0);
  lock.append(written);
  disk.faults.loseSector = 1;
  disk.crash();
  const text = disk.read("d/lock");
  assert(text.length > 0 && text.every((byte) => byte === 0));
  assertEquals(inspectDirectory(disk, "d").lockProblem, undefined);
});

Deno.test("inspectDirectory() rejects a missing directory", () => {
  const error = assertThrows(() => inspectDirectory(createDisk(), "d"), DataDirectoryError);
  golden("missing-directory", error.message);
});

/** Puts the snapshot of entry 20 of another directory into "d". */
function addStraySnapshot(disk: SimDisk, identity = IDENTITY): string {
  const options = { generateId: () => new Uint8Array(16).fill(0xee) };
  const other = blocking(DataDirectory.open(disk, "other", identity, options, new PagesState()));
  const batch = persist(
    { currentTerm: 1, votedFor: 1 },
    ...Array.from({ length: 20 }, (_, at) => entry(at + 1, 1, 10)),
  );
  appendAndSync(other, batch);
  takeSnapshot(other, after(EMPTY_STATE, batch), 20);
  other.close();
  const file = disk.openAppend(`d/${snapshotName(20)}`, { create: true });
  file.append(disk.read(`other/${snapshotName(20)}`));
  file.close();
  return file.path;
}

Deno.test("the error for a foreign snapshot advises moving that file, not the directory", () => {
  for (const identity of [{ ...IDENTITY, node: 1 }, { ...IDENTITY, clusterId: "shop" }]) {
    const disk = createDirectory();
    const stray = addStraySnapshot(disk, identity);
    for (const read of [() => inspectDirectory(disk, "d"), () => open(disk)]) {
      const { message, code } = assertThrows(read, IdentityError, stray);
      golden(`snapshot-of-${identity.clusterId}-${identity.node}`, message);
      assertEquals(code, "foreignDirectory");
    }
    disk.remove(stray);
    assertEquals(inspectDirectory(disk, "d").diskState, "intact");
  }
});

Deno.test("a stray snapshot does not make inspectDirectory() report the node's own files as obsolete", () => {
  const disk = createDirectory();
  const stray = addStraySnapshot(disk);
  const { damage, obsolete, segments, snapshots } = inspectDirectory(disk, "d");
  assertEquals(damage.map(({ path }) => path), [stray]);
  assertEquals(obsolete, []);
  assertEquals(snapshots.map(({ use }) => use), ["spare", "damaged"]);
  assertEquals(new Set(segments.map(({ use }) => use)), new Set(["spare", "used"]));
});
