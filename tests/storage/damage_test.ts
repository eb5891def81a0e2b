/** Recovery from corrupt, missing and misplaced files. */
import { assert, assertEquals } from "@std/assert";
import type { SimDisk } from "../../sim/platform/disk.ts";
import { CorruptLogError, type Damage, describeDamage, StorageError } from "../../src/storage/errors.ts";
import { inspectDirectory } from "../../src/storage/inspect.ts";
import { segmentName } from "../../src/storage/wal/segment_format.ts";
import { snapshotName } from "../../src/storage/snapshot/snapshot_format.ts";
import {
  after,
  appendAndSync,
  buildSnapshotBody,
  Crash,
  createDisk,
  describe,
  describeOpened,
  EMPTY_STATE,
  entry,
  install,
  open,
  persist,
  type PersistentState,
  takeSnapshot,
} from "../support/storage/log_fixture.ts";
import { goldenFile } from "../support/golden.ts";
import goldenText from "./testdata/damage.golden" with { type: "text" };
import { slowTest } from "../support/slow.ts";

const golden = goldenFile(import.meta, goldenText);

interface Fixture {
  readonly disk: SimDisk;
  readonly persisted: PersistentState;
}

const SEGMENT_BYTES = 1200;
const OPTIONS = { segmentBytes: SEGMENT_BYTES };

/**
 * Creates a directory with entries up to `last` in small segments, and a snapshot at index `snapshot` unless
 * it is 0.
 */
function createDirectory(last: number, snapshot: number, seed = 1): Fixture {
  const disk = createDisk(seed);
  const { storage } = open(disk, OPTIONS);
  let persisted = EMPTY_STATE;
  for (let index = 1; index <= last; index++) {
    const hardState = index % 5 === 1 ? { currentTerm: index, votedFor: 1 } : undefined;
    const batch = persist(hardState, entry(index, Math.ceil(index / 5) * 5 - 4, 150));
    persisted = after(persisted, batch);
    appendAndSync(storage, batch);
    if (index === snapshot + 1 && snapshot > 0) takeSnapshot(storage, persisted, snapshot);
  }
  disk.crash();
  return { disk, persisted };
}

function listSegments(disk: SimDisk): string[] {
  return disk.list("d").filter((name) => name.startsWith("log-"));
}

function content(disk: SimDisk): Map<string, string> {
  const files = disk.paths().filter((path) => path.endsWith(".pack"));
  return new Map(files.map((path) => [path, disk.read(path).join()]));
}

/** Durably replaces a file from outside the node. */
function put(disk: SimDisk, path: string, bytes: Uint8Array): void {
  if (disk.kindOf(path) === "file") disk.remove(path);
  const file = disk.openAppend(path, { create: true });
  file.append(bytes);
  file.sync();
  file.close();
  disk.syncDirectory("d");
}

/**
 * Checks that damage is detected, left untouched, and repaired by the first batch.
 *
 * @param want The golden section that describes the damage, or some of its fields.
 */
function checkDamage(
  disk: SimDisk,
  want: string | Partial<Damage>,
  context = "",
): { lastIndex: number; segments: number } {
  const before = content(disk);
  const { storage, state } = open(disk, OPTIONS);
  const { damage } = storage.report;
  assert(damage !== undefined, `${context}: no damage reported`);
  if (typeof want === "string") golden(want, describeDamage(damage));
  else assertEquals(damage, { ...damage, ...want }, context);
  assertEquals(storage.recovered.diskState, "damaged", context);
  storage.close();
  assertEquals(content(disk), before, `${context}: files were modified`);
  const again = open(disk, OPTIONS);
  const { recovered, report } = again.storage;
  assertEquals(report.damage, damage, `${context}: a second start reports the same damage`);
  assert(recovered.base.index <= recovered.snapshot.index);
  const lastIndex = recovered.base.index + recovered.entries.length;
  assertEquals(state.pages.length, recovered.snapshot.index);
  const rejoin = { currentTerm: 1000, votedFor: 0, incarnation: 1000 };
  appendAndSync(again.storage, persist(rejoin, entry(lastIndex + 1, 1000, 30)));
  const repaired = describeOpened(again);
  disk.crash();
  for (let start = 0; start < 2; start++) {
    const opened = open(disk, OPTIONS);
    assertEquals(
      [opened.storage.recovered.diskState, opened.storage.report.damage],
      ["intact", undefined],
      context,
    );
    assertEquals(opened.storage.recovered.hardState, rejoin, context);
    assertEquals(opened.storage.recovered.entries.at(-1), entry(lastIndex + 1, 1000, 30), context);
    const log = (text: string) => text.slice(text.indexOf("log"));
    assert(log(describeOpened(opened)).startsWith(log(repaired)), context);
    opened.storage.close();
  }
  return { lastIndex, segments: listSegments(disk).length };
}

slowTest("byte sweep: a bit flip in any byte of any data file is detected", () => {
  const { disk, persisted } = createDirectory(14, 4);
  const files = disk.paths().filter((path) => path.endsWith(".pack"));
  assertEquals(files.filter((path) => path.includes("log-")).length, 4);
  assertEquals(files.filter((path) => path.includes("snapshot-")).length, 1);
  const expected = describe(persisted);
  assertEquals(describeOpened(open(createDirectory(14, 4).disk, OPTIONS)), expected);
  let flips = 0;
  for (const path of files) {
    const size = disk.read(path).length;
    for (let offset = 0; offset < size; offset++) {
      const bit = (offset * 5) % 8;
      disk.flipBit(path, offset, bit);
      const { storage, state } = open(disk, OPTIONS);
      const { damage } = storage.report;
      assert(
        damage !== undefined && storage.recovered.diskState === "damaged",
        `${path} byte ${offset} bit ${bit}`,
      );
      assertEquals(damage.path, path);
      assert(damage.offset <= offset, `${path} byte ${offset}: found at ${damage.offset}`);
      // The data that is recovered must be correct.
      const { entries } = storage.recovered;
      assert(entries.every((one) => one.data.every((byte) => byte === one.index) && one.data.length === 150));
      assert(state.pages.length === 4 || (path.includes("snapshot-") && state.pages.length === 0));
      assert(inspectDirectory(disk, "d").damage.some((one) => one.path === path), `${path} byte ${offset}`);
      disk.killProcess();
      disk.flipBit(path, offset, bit);
      flips++;
    }
  }
  assertEquals(flips, files.reduce((sum, path) => sum + disk.read(path).length, 0));
  assertEquals(describeOpened(open(disk, OPTIONS)), expected);
});

Deno.test("byte sweep: inspectDirectory() detects any bit flip in the lock file", () => {
  const { disk } = createDirectory(2, 0);
  open(disk, OPTIONS);
  disk.killProcess();
  const size = disk.read("d/lock").length;
  assert(size > 10);
  assertEquals(inspectDirectory(disk, "d").lockProblem, undefined);
  for (let offset = 0; offset < size; offset++) {
    for (let bit = 0; bit < 8; bit++) {
      disk.flipBit("d/lock", offset, bit);
      assert(inspectDirectory(disk, "d").lockProblem !== undefined, `byte ${offset} bit ${bit}`);
      disk.flipBit("d/lock", offset, bit);
    }
  }
  open(disk, OPTIONS);
});

slowTest("mid-log-flip: damage is left untouched until the first batch discards it atomically", () => {
  const { disk: sample } = createDirectory(30, 8);
  const names = listSegments(sample);
  assert(names.length >= 4);
  for (const name of names) {
    const size = sample.read(`d/${name}`).length;
    for (let offset = 0; offset < size; offset += 61) {
      const { disk } = createDirectory(30, 8);
      disk.flipBit(`d/${name}`, offset, 3);
      checkDamage(
        disk,
        { path: `d/${name}` },
        `${name} byte ${offset}`,
      );
    }
  }
});

Deno.test("a corrupt snapshot invalidates a log that does not start at index 1", () => {
  for (const offset of [5, 300, 511, 512, 600, 700]) {
    const { disk } = createDirectory(30, 12);
    disk.flipBit(`d/${snapshotName(12)}`, offset, 1);
    const { lastIndex } = checkDamage(
      disk,
      { path: `d/${snapshotName(12)}`, index: 1 },
      `byte ${offset}`,
    );
    assertEquals(lastIndex, 0);
    assertEquals(listSegments(disk).length, 1);
    assertEquals(
      disk.list("d").filter((name) => name.startsWith("snapshot-")),
      [],
      "the snapshot is removed",
    );
  }
});

Deno.test("a log that starts at index 1 survives a corrupt snapshot", () => {
  const { disk } = createDirectory(12, 2);
  assertEquals(listSegments(disk)[0], segmentName(1));
  disk.flipBit(`d/${snapshotName(2)}`, 520, 1);
  assertEquals(checkDamage(disk, "old-snapshot").lastIndex, 12);
});

Deno.test("a snapshot that replaces a corrupt one survives the rejoin", () => {
  const { disk, persisted } = createDirectory(12, 2);
  disk.flipBit(`d/${snapshotName(2)}`, 520, 1);
  const { storage } = open(disk, OPTIONS);
  takeSnapshot(storage, persisted, 2);
  appendAndSync(storage, persist({ currentTerm: 99, votedFor: 0, incarnation: 98 }));
  disk.crash();
  const { snapshot, diskState } = open(disk, OPTIONS).storage.recovered;
  assertEquals([snapshot.index, diskState], [2, "intact"]);
});

Deno.test("a missing required segment is detected", () => {
  const { disk: sample, persisted } = createDirectory(40, 9);
  const names = listSegments(sample);
  for (const name of names.slice(0, -1)) {
    const { disk } = createDirectory(40, 9);
    disk.remove(`d/${name}`);
    const { lastIndex } = checkDamage(
      disk,
      `missing-${name}`,
      name,
    );
    assert(lastIndex >= 9 && lastIndex < persisted.log.length);
  }
});

Deno.test("a missing snapshot is detected from the gap before the log", () => {
  const { disk } = createDirectory(30, 12);
  disk.remove(`d/${snapshotName(12)}`);
  assertEquals(checkDamage(disk, "missing-snapshot").lastIndex, 0);
});

Deno.test("the report for a missing snapshot does not blame only a compacted segment", () => {
  const { disk } = createDirectory(30, 12);
  disk.remove(`d/${snapshotName(12)}`);
  checkDamage(disk, "missing-snapshot");
});

Deno.test("a missing received snapshot is detected from the log that restarted after it", () => {
  const { disk, persisted } = createDirectory(30, 12);
  const { storage, state } = open(disk, OPTIONS);
  const others = [...persisted.log, entry(31, 90, 5), entry(32, 90, 5)];
  const { info, body } = buildSnapshotBody(others, 32);
  const receiver = storage.beginReceiving(info);
  receiver.write(body);
  install(receiver, state, false);
  storage.close();
  disk.remove(`d/${snapshotName(32)}`);
  const { lastIndex } = checkDamage(
    disk,
    "gap-before-log",
  );
  assertEquals(lastIndex, 0);
});

Deno.test("a snapshot without a log is detected", () => {
  const { disk } = createDirectory(30, 12);
  for (const name of listSegments(disk)) disk.remove(`d/${name}`);
  const { lastIndex } = checkDamage(disk, "missing-log");
  assertEquals(lastIndex, 12);
});

Deno.test("a misnamed segment is detected", () => {
  const { disk: sample } = createDirectory(40, 0);
  const names = listSegments(sample);
  const newest = names.length;
  for (
    const [from, to] of [[1, 2], [2, 1], [newest, newest - 1], [newest - 1, newest], [2, newest + 1]] as const
  ) {
    const { disk } = createDirectory(40, 0);
    put(disk, `d/${segmentName(to)}`, disk.read(`d/${segmentName(from)}`));
    checkDamage(
      disk,
      `segment-${from}-as-${to}`,
      `${from} ${to}`,
    );
  }
});

Deno.test("a misnamed snapshot is detected", () => {
  const { disk } = createDirectory(30, 12);
  put(disk, `d/${snapshotName(14)}`, disk.read(`d/${snapshotName(12)}`));
  checkDamage(disk, "renamed-snapshot");
});

Deno.test("a segment from another directory of the same node is detected", () => {
  const { disk } = createDirectory(30, 0);
  const foreign = createDisk();
  const { storage } = open(foreign, { ...OPTIONS, generateId: () => new Uint8Array(16).fill(0xee) });
  for (let index = 1; index <= 30; index++) appendAndSync(storage, persist(undefined, entry(index, 1, 150)));
  put(disk, `d/${segmentName(2)}`, foreign.read(`d/${segmentName(2)}`));
  checkDamage(disk, "foreign-segment");
});

Deno.test("a snapshot from an earlier directory of the same node is reported with advice to move it", () => {
  const { disk, persisted } = createDirectory(30, 12);
  const foreign = createDisk();
  const { storage } = open(foreign, { ...OPTIONS, generateId: () => new Uint8Array(16).fill(0xee) });
  takeSnapshot(storage, persisted, 20);
  const path = `d/${snapshotName(20)}`;
  put(disk, path, foreign.read(path));
  checkDamage(disk, "foreign-snapshot");
});

Deno.test("a segment with the same size but different contents breaks the checksum chain", () => {
  const { disk } = createDirectory(30, 0);
  const other = createDisk();
  const { storage } = open(other, OPTIONS);
  for (let index = 1; index <= 30; index++) {
    const hardState = index % 5 === 1 ? { currentTerm: index, votedFor: 1 } : undefined;
    const data = new Uint8Array(150).fill(index + 1);
    appendAndSync(storage, persist(hardState, entry(index, Math.ceil(index / 5) * 5 - 4, data)));
  }
  const path = `d/${segmentName(2)}`;
  assertEquals(disk.read(path).length, other.read(path).length);
  put(disk, path, other.read(path));
  checkDamage(disk, "broken-chain");
});

Deno.test("a record copied over another is detected at that offset", () => {
  const { disk, persisted } = createDirectory(8, 0);
  const path = `d/${listSegments(disk)[0]}`;
  const bytes = disk.read(path);
  const record = 24 + 150 + 8 + 8;
  for (const from of [512, 704, 896]) {
    const copy = bytes.slice();
    copy.copyWithin(720, from, from + record);
    put(disk, path, copy);
    const { storage } = open(disk, OPTIONS);
    assert(storage.report.damage !== undefined && storage.report.damage.offset <= 720);
    assert(storage.recovered.entries.length < persisted.log.length);
    disk.killProcess();
  }
});

Deno.test("empty and truncated files are detected", () => {
  const { disk: sample } = createDirectory(30, 12);
  for (const path of sample.paths().filter((path) => path.endsWith(".pack"))) {
    const size = sample.read(path).length;
    const last = path.endsWith(listSegments(sample).at(-1) ?? "");
    for (const length of [0, 1, 511, 512, 515, Math.floor(size / 2), size - 1]) {
      const { disk } = createDirectory(30, 12);
      put(disk, path, disk.read(path).subarray(0, length));
      const { storage } = open(disk, OPTIONS);
      const { damage, truncatedBytes } = storage.report;
      // Truncating the last segment is indistinguishable from a torn write.
      if (damage === undefined) {
        assert(last && length > 512 && truncatedBytes > 0, `${path} cut to ${length}`);
      } else {
        assertEquals(
          [storage.recovered.diskState, damage.path],
          ["damaged", path],
          `${path} cut to ${length}`,
        );
      }
    }
  }
});

slowTest("obsolete files that reappear after a crash are removed unread and reported", () => {
  const { disk: full } = createDirectory(40, 0);
  const old = new Map(listSegments(full).map((name) => [name, full.read(`d/${name}`)]));
  const { disk: sample, persisted } = createDirectory(40, 21);
  const kept = listSegments(sample);
  const gone = [...old.keys()].filter((name) => !kept.includes(name));
  assert(gone.length >= 3);
  for (let set = 0; set < 2 ** gone.length; set++) {
    const { disk } = createDirectory(40, 21);
    const back = gone.filter((_, i) => (set >> i) & 1);
    for (const name of back) {
      const bytes = old.get(name) ?? new Uint8Array(0);
      bytes[900] = (bytes[900] ?? 0) ^ set;
      put(disk, `d/${name}`, bytes);
    }
    const opened = open(disk, OPTIONS);
    assertEquals(describeOpened(opened), describe(persisted));
    assertEquals(opened.storage.report.dropped, back.map((name) => `d/${name}`));
    assertEquals(listSegments(disk).slice(0, -1), kept, "besides the segment that recovery starts");
  }
});

slowTest("a crash at any step of a repair leaves the damage either detectable or fully repaired", () => {
  const outcomes = new Set<string>();
  for (
    const [last, snapshot, path, offset] of [
      [30, 8, `d/${segmentName(4)}`, 700],
      [30, 12, `d/${snapshotName(12)}`, 600],
    ] as const
  ) {
    for (let seed = 0; seed < 20; seed++) {
      for (let step = 0; step < 16; step++) {
        const { disk } = createDirectory(last, snapshot, seed * 50 + step);
        disk.flipBit(path, offset, 0);
        Object.assign(disk.faults, { loseSector: 0.3, loseTail: 0.5, loseNameChange: 0.5 });
        const { storage } = open(disk, OPTIONS);
        const { entries, base } = storage.recovered;
        const lastIndex = base.index + entries.length;
        const rejoin = { currentTerm: 77, votedFor: 0, incarnation: 77 };
        let countdown = step;
        disk.beforeOperation = () => {
          if (countdown-- <= 0) throw new Crash();
        };
        let isSynced = false;
        try {
          appendAndSync(storage, persist(rejoin, entry(lastIndex + 1, 77, 400)));
          isSynced = true;
        } catch (error) {
          assert(error instanceof Crash, String(error));
        }
        disk.beforeOperation = undefined;
        disk.crash();
        const { recovered, report } = open(disk, OPTIONS).storage;
        outcomes.add(`${recovered.diskState} ${recovered.hardState.incarnation} ${isSynced}`);
        // The disk must never look intact without recording the new incarnation.
        if (recovered.diskState === "intact") {
          assertEquals([recovered.hardState, report.damage], [rejoin, undefined]);
          if (isSynced) assertEquals(recovered.entries.at(-1)?.index, lastIndex + 1);
          else assert(recovered.base.index + recovered.entries.length >= lastIndex);
        } else {
          assertEquals(report.damage?.path, path);
          // After the fsync, damage may reappear only if the snapshot's removal was not durable.
          assert(!isSynced || path.includes("snapshot"), "damage reappeared after fsync");
        }
      }
    }
  }
  assert(
    outcomes.has("damaged undefined false") && outcomes.has("intact 77 true") &&
      outcomes.has("intact 77 false"),
  );
});

Deno.test("CorruptLogError reports the location and the loss in one line", () => {
  const { disk } = createDirectory(30, 0);
  disk.flipBit(`d/${segmentName(3)}`, 700, 0);
  const { damage } = open(disk, OPTIONS).storage.report;
  assert(damage !== undefined);
  const error = new CorruptLogError(damage, "d", 2);
  assert(error instanceof StorageError && error.code === "corruptLog");
  golden("corrupt-log-error", error.message);
  assertEquals([error.node, error.directory], [2, "d"]);
});
