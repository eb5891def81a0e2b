/** A start on a failing disk. The program around the node may go on, so nothing may stay open. */
import { assert, assertEquals } from "@std/assert";
import { StorageIoError } from "../../src/storage/errors.ts";
import { FileSystemError } from "../../src/storage/file_system.ts";
import { entry, makeDisk, open, persist } from "./log_fixture.ts";

Deno.test("whichever operation fails at a start that cuts a torn tail, no file stays open", () => {
  for (let failing = 1;; failing++) {
    const disk = makeDisk();
    const { storage } = open(disk);
    storage.append(persist({ currentTerm: 1, votedFor: 0 }, entry(1, 1, 10)));
    storage.sync();
    storage.append(persist(undefined, entry(2, 1, 100)));
    disk.killProcess();
    const path = disk.paths().find((name) => name.includes("/log-")) ?? "";
    disk.replaceFile(path, disk.read(path).subarray(0, -50));
    let count = 0;
    disk.beforeOperation = (operation, at) => {
      if (++count === failing) throw new FileSystemError("io", operation, at, "as told");
    };
    try {
      assert(open(disk).storage.report.cutBytes > 0 && failing > 3, "in the end it starts, and cuts");
      return;
    } catch (error) {
      if (!(error instanceof StorageIoError)) throw error;
    }
    assertEquals([...disk.handles], [], `operation ${failing}`);
  }
});
