/** Startup on a failing disk. An embedding application may keep running, so no file may leak. */
import { assert, assertEquals } from "@std/assert";
import { StorageIoError } from "../../src/storage/errors.ts";
import { FileSystemError } from "../../src/storage/file_system.ts";
import { createDisk, entry, open, persist } from "../support/storage/log_fixture.ts";

Deno.test("no file leaks when any operation fails while recovering from a torn tail", () => {
  for (let failing = 1;; failing++) {
    const disk = createDisk();
    const { storage } = open(disk);
    storage.append(persist({ currentTerm: 1, votedFor: 0 }, entry(1, 1, 10)));
    storage.sync();
    storage.append(persist(undefined, entry(2, 1, 100)));
    disk.killProcess();
    const path = disk.paths().find((name) => name.includes("/log-")) ?? "";
    disk.replaceFile(path, disk.read(path).subarray(0, -50));
    let count = 0;
    disk.beforeOperation = (operation, at) => {
      if (++count === failing) throw new FileSystemError("io", operation, at, "injected");
    };
    try {
      assert(open(disk).storage.report.truncatedBytes > 0 && failing > 3, "the tail is finally truncated");
      return;
    } catch (error) {
      if (!(error instanceof StorageIoError)) throw error;
    }
    assertEquals([...disk.handles], [], `operation ${failing}`);
  }
});
