/** The zero-filled space at the end of the active segment. */
import { assertEquals, assertLessOrEqual } from "@std/assert";
import { SECTOR_BYTES } from "../../../src/storage/file_header.ts";
import { inspectDirectory } from "../../../src/storage/inspect.ts";
import { segmentName } from "../../../src/storage/wal/segment_format.ts";
import { appendAndSync, createDisk, entry, open, persist } from "../../support/storage/log_fixture.ts";

const PATH = `d/${segmentName(1)}`;
const LARGE = { segmentBytes: 64 * 1024 * 1024 };
const VOTE = { currentTerm: 1, votedFor: 1 };

/** A log with one synced entry, followed by preallocated space. */
function start(disk = createDisk()) {
  const { storage } = open(disk, LARGE);
  appendAndSync(storage, persist(VOTE, entry(1, 1, 100)));
  storage.preallocate();
  return { disk, storage };
}

Deno.test("small commits never grow the file, which is extended in bounded steps", () => {
  const { disk, storage } = start();
  const file = disk.openRead(PATH);
  assertLessOrEqual(file.sizeBytes, 70_000, "a new node stays small");
  let stepCount = 0;
  for (let index = 2; index <= 500; index++) {
    const { sizeBytes } = file;
    appendAndSync(storage, persist(undefined, entry(index, 1, 2_000)));
    assertEquals(file.sizeBytes, sizeBytes);
    storage.preallocate();
    if (file.sizeBytes > sizeBytes) stepCount++;
    assertLessOrEqual(file.sizeBytes - sizeBytes, 256 * 1024);
  }
  assertLessOrEqual(stepCount, 8);
  storage.close();
  assertEquals(file.sizeBytes, storage.logBytes, "a clean shutdown releases the unused space");
});

Deno.test("large commits are not written twice", () => {
  const { disk, storage } = start();
  appendAndSync(storage, persist(undefined, entry(2, 1, 100_000)));
  storage.preallocate();
  assertEquals(disk.read(PATH).length, storage.logBytes);
});

Deno.test("unused space is neither a torn tail nor part of the log", () => {
  const { disk, storage } = start();
  disk.killProcess();
  const inspection = inspectDirectory(disk, "d");
  assertEquals([inspection.tornTail, inspection.damage], [undefined, []]);
  assertEquals(
    [...inspection.records(inspection.segments[0]!)].map(({ kind }) => kind),
    Array(3).fill("record"),
  );
  const { report, recovered } = open(disk, LARGE).storage;
  assertEquals([report.truncatedBytes, report.tornTail, recovered.entries.length], [0, undefined, 1]);
  assertLessOrEqual(report.logBytes, 2 * storage.logBytes);
});

Deno.test("any sectors of an in-place batch may be missing, and its remains never reappear", () => {
  const sectorCount = 5;
  for (let lost = 1; lost < 2 ** sectorCount; lost++) {
    const { disk, storage } = start();
    const from = storage.logBytes;
    storage.append(persist(undefined, ...[2, 3, 4, 5].map((index) => entry(index, 1, 500))));
    assertEquals(Math.ceil(storage.logBytes / SECTOR_BYTES) - 1, sectorCount);
    const bytes = disk.read(PATH);
    for (let sector = 1; sector <= sectorCount; sector++) {
      if (lost >> (sector - 1) & 1) {
        bytes.fill(0, Math.max(from, sector * SECTOR_BYTES), (sector + 1) * SECTOR_BYTES);
      }
    }
    disk.killProcess();
    disk.replaceFile(PATH, bytes);
    const { storage: second } = open(disk, LARGE);
    assertEquals(second.recovered.diskState, "intact", `sectors ${lost.toString(2)}`);
    const next = entry(second.recovered.entries.length + 1, 2, 500);
    appendAndSync(second, persist({ currentTerm: 2, votedFor: 0 }, next));
    disk.crash();
    const { recovered, report } = open(disk, LARGE).storage;
    assertEquals([recovered.entries.at(-1), report.damage, report.tornTail], [next, undefined, undefined]);
  }
});

Deno.test("a write that stopped at any word of the unused space is torn, not corrupt", () => {
  const { disk, storage } = start();
  const from = storage.logBytes;
  storage.append(persist(undefined, entry(2, 1, 100), entry(3, 1, 100)));
  disk.killProcess();
  const bytes = disk.read(PATH);
  for (let end = storage.logBytes - 8; end >= from; end -= 8) {
    disk.replaceFile(PATH, bytes.fill(0, end));
    assertEquals(inspectDirectory(disk, "d").diskState, "intact", `byte ${end}`);
  }
});

Deno.test("a changed bit in the last batch is corruption, although unused space follows it", () => {
  const { disk, storage } = start();
  disk.killProcess();
  for (let offset = SECTOR_BYTES; offset < storage.logBytes; offset++) {
    disk.flipBit(PATH, offset);
    assertEquals(inspectDirectory(disk, "d").diskState, "damaged", `byte ${offset}`);
    disk.flipBit(PATH, offset);
  }
});

Deno.test("a full disk cuts preallocation short, and blocks no batch that still fits", () => {
  const disk = createDisk();
  disk.capacityBytes = 5_000;
  const { storage } = start(disk);
  storage.preallocate();
  appendAndSync(storage, persist(undefined, entry(2, 1, 3_000)));
  disk.crash();
  assertEquals(open(disk, LARGE).storage.recovered.entries.length, 2);
});
