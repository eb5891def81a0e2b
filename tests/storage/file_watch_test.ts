import { assertThrows } from "@std/assert";
import { DiskGuard } from "../../src/storage/disk_guard.ts";
import { StorageIoError } from "../../src/storage/errors.ts";
import { type AppendFile, FileSystemError, type FileSystemErrorCode } from "../../src/storage/file_system.ts";
import { FileWatch } from "../../src/storage/file_watch.ts";

/** Looks at files whose names give this error, and then asks for the disk. */
function look(code: FileSystemErrorCode): void {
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
  watch.requireInPlace({ path: "d/file", isInPlace: fail } as unknown as AppendFile);
  guard.requireUsable();
}

Deno.test("a log goes on while it may not look at its files, but not if the disk fails the look", () => {
  look("denied");
  assertThrows(() => look("io"), StorageIoError);
});
