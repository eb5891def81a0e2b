import { assert, assertEquals, assertNotEquals, assertThrows } from "@std/assert";
import { copyDirectory } from "../../../sim/faults/directories.ts";
import { CRASH_FAULTS, type DiskFaults, SimDisk, type SimDiskOptions } from "../../../sim/platform/disk.ts";
import { type AppendFile, FileSystemError } from "../../../src/storage/file_system.ts";
import { seededRandom } from "../../support/storage/log_fixture.ts";
import { goldenFile } from "../../support/golden.ts";
import { decodeLockText } from "../../../src/storage/lock_file.ts";
import { blocking } from "../../support/storage/blocking.ts";
import expected from "./testdata/disk.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

function createDisk(
  faults: Partial<DiskFaults> = {},
  seed = 1,
  options: Partial<SimDiskOptions> = {},
): SimDisk {
  const disk = new SimDisk({ random: seededRandom(seed), faults, ...options });
  disk.makeDirectory("d");
  return disk;
}

function create(disk: SimDisk, path = "d/f"): AppendFile {
  const file = disk.openAppend(path, { create: true });
  disk.syncDirectory("d");
  return file;
}

function ones(count: number): Uint8Array {
  return new Uint8Array(count).fill(1);
}

Deno.test("a SimDisk crash keeps synced data and randomly loses unsynced data", () => {
  const sizes = new Set<number>();
  for (let seed = 0; seed < 100; seed++) {
    const disk = createDisk(CRASH_FAULTS, seed);
    const file = create(disk);
    file.append(ones(700));
    file.sync();
    file.append(ones(3000));
    assertEquals(disk.durableBytes("d/f"), ones(700));
    disk.crash();
    const left = disk.read("d/f");
    sizes.add(left.length);
    assert(left.length >= 700 && left.length <= 3700);
    assertEquals(left.subarray(0, 700), ones(700));
    for (let start = 700; start < left.length; start = (Math.floor(start / 512) + 1) * 512) {
      const sector = left.subarray(start, (Math.floor(start / 512) + 1) * 512);
      assertEquals(new Set(sector).size, 1, "sector writes are atomic");
    }
  }
  assert(sizes.size > 20);
});

Deno.test("SimDisk tears a sector with the tearInsideSector fault", () => {
  const disk = createDisk({ tearInsideSector: 1 });
  const file = create(disk);
  file.append(ones(512));
  disk.crash();
  const left = disk.read("d/f");
  assertEquals(left.length, 512);
  assert(left.includes(0), "the end of the sector was not written");
});

Deno.test("a SimDisk crash can undo only unsynced truncations", () => {
  const sizes = new Set<number>();
  for (let seed = 0; seed < 30; seed++) {
    const disk = createDisk({ loseNameChange: 0.5, loseSector: 0 }, seed);
    const file = create(disk);
    file.append(ones(1000));
    file.sync();
    file.truncate(600);
    file.truncate(300);
    disk.crash();
    assertEquals(disk.read("d/f"), ones(disk.read("d/f").length));
    sizes.add(disk.read("d/f").length);
    const again = disk.openAppend("d/f", { create: false });
    again.truncate(100);
    again.sync();
    disk.crash();
    assertEquals(disk.read("d/f").length, 100);
  }
  assertEquals([...sizes].sort(), [1000, 300]);
});

Deno.test("SimDisk renames are atomic, and names are durable only after a directory fsync", () => {
  const outcomes = new Set<string>();
  for (let seed = 0; seed < 60; seed++) {
    const disk = createDisk({ loseNameChange: 0.5 }, seed);
    create(disk, "d/a").append(ones(1));
    disk.openAppend("d/b", { create: true });
    disk.rename("d/a", "d/c");
    disk.remove("d/b");
    disk.crash();
    const names = disk.list("d").filter((name) => name !== "b");
    assertEquals(names.length, 1, "the renamed file has its old name or its new one");
    outcomes.add(disk.list("d").join(" "));
    disk.syncDirectory("d");
    disk.crash();
    assertEquals(disk.list("d").filter((name) => name !== "b"), names);
  }
  assertEquals([...outcomes].sort(), ["a", "a b", "b c", "c"]);
});

Deno.test("SimDisk keeps unsynced writes when only the process is killed", () => {
  const disk = createDisk({ ...CRASH_FAULTS, loseSector: 1, loseNameChange: 1 });
  const file = disk.openAppend("d/f", { create: true });
  const lock = disk.lock("d");
  file.append(ones(900));
  disk.killProcess();
  assertEquals(disk.read("d/f"), ones(900));
  golden("append-after-crash", assertThrows(() => file.append(ones(1)), FileSystemError).message);
  const next = disk.lock("d");
  lock.close();
  assertThrows(() => disk.lock("d"), FileSystemError, "", "closing a dead process's lock has no effect");
  next.close();
  disk.lock("d").close();
});

Deno.test("a SimDisk file stays readable after unlink, but not after the process is killed", () => {
  const disk = createDisk();
  create(disk).append(Uint8Array.from({ length: 100 }, (_, i) => i));
  const file = disk.openRead("d/f");
  disk.remove("d/f");
  const into = new Uint8Array(8);
  assertEquals([file.sizeBytes, file.read(10, into), into[0], into[7]], [100, 8, 10, 17]);
  assertEquals([file.read(96, into), file.read(100, into)], [4, 0]);
  disk.killProcess();
  golden("read-after-kill", assertThrows(() => file.read(0, into), FileSystemError).message);
  assertEquals(assertThrows(() => disk.openRead("d/f"), FileSystemError).code, "notFound");
});

Deno.test("SimDisk file identities survive a crash but not a copy", () => {
  const disk = createDisk();
  disk.lock("d");
  create(disk).append(ones(5));
  const identity = disk.identityOf("d/lock");
  copyDirectory(disk, "d", "copy");
  assertEquals(disk.list("copy"), ["f", "lock"]);
  assertEquals([disk.read("copy/f"), disk.durableBytes("copy/f")], [ones(5), ones(5)]);
  assertNotEquals(disk.identityOf("copy/lock"), identity);
  disk.syncDirectory("d");
  disk.crash();
  disk.lock("d").close();
  assertEquals(disk.identityOf("d/lock"), identity, "the lock file keeps its identity");
  assertEquals(decodeLockText(disk.read("d/lock"))?.owner, 0);
});

Deno.test("a full SimDisk does a short write, then fails with noSpace", () => {
  const disk = createDisk({}, 1, { capacityBytes: 1000 });
  const file = create(disk);
  assertEquals(file.append(ones(800)), 800);
  assertEquals(file.append(ones(800)), 200);
  assertEquals(assertThrows(() => file.append(ones(1)), FileSystemError).code, "noSpace");
  disk.capacityBytes = 1100;
  assertEquals(file.append(ones(800)), 100);
  file.truncate(50);
  assertEquals(file.append(ones(800)), 800);
  file.close();
  disk.remove("d/f");
  assertEquals(create(disk).append(ones(2000)), 1100, "removing a file frees its bytes");
  assertEquals(disk.counts.noSpace, 4);
});

Deno.test("SimDisk injects and counts errors, lying fsyncs and short writes", () => {
  const disk = createDisk({ lyingSync: 1 });
  const file = create(disk);
  disk.faults.loseNameChange = 0;
  file.append(ones(10));
  file.sync();
  assertEquals(disk.counts.lyingSync, 2, "one file, one directory");
  assertEquals(disk.durableBytes("d/f"), undefined);
  Object.assign(disk.faults, { lyingSync: 0, syncError: 1 });
  assertEquals(assertThrows(() => file.sync(), FileSystemError).code, "io");
  assertThrows(() => disk.syncDirectory("d"), FileSystemError);
  Object.assign(disk.faults, { syncError: 0, appendError: 1, renameError: 1 });
  assertThrows(() => file.append(ones(1)), FileSystemError, "append d/f");
  assertThrows(() => disk.rename("d/f", "d/g"), FileSystemError, "rename d/f");
  Object.assign(disk.faults, { appendError: 0, shortWrite: 1 });
  const accepted = file.append(ones(100));
  assert(accepted >= 1 && accepted < 100);
  const { syncError, appendError, renameError, shortWrite } = disk.counts;
  assertEquals(
    { syncError, appendError, renameError, shortWrite },
    { syncError: 2, appendError: 1, renameError: 1, shortWrite: 1 },
  );
});

Deno.test("SimDisk flips a given bit, or a random one within the durable bytes", () => {
  const disk = createDisk({}, 7);
  const file = create(disk);
  assertEquals(disk.flipRandomBit("d/f"), undefined);
  file.append(ones(64));
  file.sync();
  file.append(ones(64));
  disk.flipBit("d/f", 3, 7);
  assertEquals(disk.read("d/f")[3], 0x81);
  for (let i = 0; i < 50; i++) assert((disk.flipRandomBit("d/f") ?? 64) < 64);
  assertThrows(() => disk.flipBit("d/f", 128), RangeError);
  assertEquals(disk.counts.bitFlip, 51);
});

Deno.test("a throwing beforeOperation hook prevents the SimDisk operation", () => {
  const disk = createDisk();
  const file = create(disk);
  const seen: string[] = [];
  disk.beforeOperation = (operation, path) => {
    seen.push(`${operation} ${path}`);
    throw new Error("stop");
  };
  const operations = [
    () => file.append(ones(5)),
    () => file.sync(),
    () => file.truncate(0),
    () => disk.rename("d/f", "d/g"),
    () => disk.remove("d/f"),
    () => disk.syncDirectory("d"),
    () => disk.openAppend("d/new", { create: true }),
    () => disk.makeDirectory("e"),
  ];
  for (const operation of operations) assertThrows(operation, Error, "stop");
  assertEquals(seen.map((line) => line.split(" ")[0]), [
    "append",
    "sync",
    "truncate",
    "rename",
    "remove",
    "syncDirectory",
    "create",
    "makeDirectory",
  ]);
  assertEquals([disk.paths(), file.sizeBytes, disk.kindOf("e")], [["d/f"], 0, "nothing"]);
});

Deno.test("SimDisk is empty after wipe()", () => {
  const disk = createDisk();
  create(disk).append(ones(5));
  disk.wipe();
  assertEquals([disk.kindOf("d"), disk.paths()], ["nothing", []]);
});

Deno.test("SimDisk is deterministic per seed", () => {
  const run = (seed: number) => {
    const disk = createDisk({ ...CRASH_FAULTS, shortWrite: 0.5 }, seed);
    const file = create(disk);
    for (let i = 0; i < 20; i++) {
      file.append(ones(300));
      if (i === 5) file.sync();
    }
    disk.crash();
    return disk.read("d/f").join("");
  };
  assertEquals(run(3), run(3));
  assertNotEquals(run(3), run(4));
});

Deno.test("the position recorded in the lock file survives relocking and a power failure", () => {
  const disk = new SimDisk({ random: () => 0, faults: { loseTail: 1 } });
  disk.makeDirectory("d");
  const lock = disk.lock("d");
  disk.syncDirectory("d");
  blocking(lock).record({ segment: 1, offset: 1_000, crc: 7 });
  lock.close();
  disk.lock("d");
  disk.crash();
  assertEquals(disk.lock("d").position?.offset, 1_000);
});
