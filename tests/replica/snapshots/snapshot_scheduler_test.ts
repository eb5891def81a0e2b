/** A replica with a corrupt snapshot and no disk space to replace it. */
import { assertEquals } from "@std/assert";
import type { ClientResponse } from "../../../packraft/mod.ts";
import type { ReplicatedState } from "../../../src/state_machine/mod.ts";
import { SnapshotScheduler } from "../../../src/replica/snapshots/snapshot_scheduler.ts";
import { StorageBlockedError } from "../../../src/storage/errors.ts";
import { FileSystemError } from "../../../src/storage/file_system.ts";
import { createStubStorage } from "../../support/replica/stub_storage.ts";
import { goldenFile } from "../../support/golden.ts";
import { snapshotOptions } from "./fixture.ts";
import expected from "./testdata/snapshot_scheduler.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

Deno.test("a snapshot request fails with a warning instead of returning a corrupt snapshot", () => {
  const snapshot = { index: 7, term: 1, totalBytes: 10, checksum: 1 };
  const responses: ClientResponse["type"][] = [];
  const options = snapshotOptions();
  const scheduler = new SnapshotScheduler<string>({
    node: 1,
    storage: {
      ...createStubStorage(),
      snapshot,
      beginSnapshot() {
        throw new StorageBlockedError(
          new FileSystemError("noSpace", "open", "/data", "No space left on device"),
        );
      },
    },
    store: {
      slicer: { isPaused: false },
      lastApplied: snapshot.index,
      *snapshotPages() {},
    } as unknown as ReplicatedState,
    ...options,
    termAt: () => 1,
    emit() {},
    respond: (_requester, [{ type }]) => responses.push(type),
  });
  scheduler.request("before");
  options.disk.deliverResults();
  scheduler.replace(snapshot, "a bit has flipped");
  assertEquals(scheduler.warnings, [], "nothing has failed yet");
  scheduler.request("after");
  options.disk.deliverResults();
  assertEquals(responses, ["SnapshotResponse", "ErrorResponse"]);
  golden("replacement-failed", scheduler.warnings.join());
});
