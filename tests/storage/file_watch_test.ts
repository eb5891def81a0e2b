import { assertThrows } from "@std/assert";
import { DiskGuard } from "../../src/storage/disk_guard.ts";
import { StorageIoError } from "../../src/storage/errors.ts";
import { type AppendFile, FileSystemError, type FileSystemErrorCode } from "../../src/storage/file_system.ts";
import { FileWatch } from "../../src/storage/file_watch.ts";
import { runSync } from "../../src/storage/disk_task.ts";

/** Runs the file check with `stat` failing with `code`, then requires the disk to be usable. */
function checkFiles(code: FileSystemErrorCode): void {
  const fail = () => {
    throw new FileSystemError(code, "stat", "d/file", "no");
  };
  const guard = new DiskGuard();
  const watch = new FileWatch({
    fileSystem: { nowMs: () => 0 },
    guard,
    directory: "d",
    lock: { isReplaced: fail },
  });
  const file = { path: "d/file", isInPlace: fail, read: fail } as unknown as AppendFile;
  runSync(watch.requireInPlace(file, { endBytes: 1_000, crc: 1 }));
  guard.requireUsable();
}

Deno.test("FileWatch tolerates a permission error but fails on an I/O error", () => {
  checkFiles("denied");
  assertThrows(() => checkFiles("io"), StorageIoError);
});
