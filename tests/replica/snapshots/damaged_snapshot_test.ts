/** A replica with a corrupt snapshot and no disk space to replace it. */
import { assertEquals } from "@std/assert";
import type { ClientResponse } from "../../../packraft/mod.ts";
import type { ReplicatedState } from "../../../src/state_machine/mod.ts";
import { SnapshotBuilder } from "../../../src/replica/snapshots/snapshot_builder.ts";
import { StorageBlockedError } from "../../../src/storage/errors.ts";
import { FileSystemError } from "../../../src/storage/file_system.ts";
import { createStubStorage } from "../../support/replica/stub_storage.ts";
import { goldenFile } from "../../support/golden.ts";
import { createReplicaState } from "../../support/replica/state.ts";
import expected from "./testdata/damaged_snapshot.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

Deno.test("a snapshot request fails with a warning instead of returning a corrupt snapshot", () => {
  const snapshot = { index: 7, term: 1, totalBytes: 10, checksum: 1 };
  const responses: ClientResponse["type"][] = [];
  const state = createReplicaState({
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
    respond: (_requester, [response]) => responses.push(response!.type),
  });
  const builder = new SnapshotBuilder(state);
  builder.request("before");
  state.disk.deliverResults();
  builder.replace(snapshot, "a bit has flipped");
  assertEquals(builder.warnings, [], "nothing has failed yet");
  builder.request("after");
  state.disk.deliverResults();
  assertEquals(responses, ["SnapshotResponse", "ErrorResponse"]);
  golden("replacement-failed", builder.warnings.join());
});
