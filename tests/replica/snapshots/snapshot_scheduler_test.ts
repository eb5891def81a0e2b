/** A replica whose own snapshot is damaged, and which has no room for another. */
import { assertEquals } from "@std/assert";
import type { ClientResponse } from "../../../packraft/mod.ts";
import type { ReplicatedState } from "../../../src/state_machine/mod.ts";
import { SnapshotWork } from "../../../src/replica/snapshots/snapshot_scheduler.ts";
import { StorageBlockedError } from "../../../src/storage/errors.ts";
import { FileSystemError } from "../../../src/storage/file_system.ts";
import { forgetfulStorage } from "../memory_storage.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/snapshot_scheduler.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

Deno.test("a snapshot that is known to be damaged is not given as the answer, and people are warned", () => {
  const snapshot = { index: 7, term: 1, totalBytes: 10, checksum: 1 };
  const answers: ClientResponse["type"][] = [];
  const work = new SnapshotWork<string>({
    node: 1,
    storage: {
      ...forgetfulStorage(),
      snapshot,
      beginSnapshot() {
        throw new StorageBlockedError(
          new FileSystemError("noSpace", "open", "/data", "No space left on device"),
        );
      },
    },
    store: { lastApplied: snapshot.index, *snapshotPages() {} } as unknown as ReplicatedState,
    afterBytes: Infinity,
    termAt: () => 1,
    tell() {},
    respond: (_asker, [{ type }]) => answers.push(type),
  });
  work.request("before", 0);
  work.replace(snapshot, "a bit has flipped");
  assertEquals(work.warnings, [], "nothing has failed yet");
  work.request("after", 0);
  assertEquals(answers, ["SnapshotResponse", "ErrorResponse"]);
  golden("replacement-failed", work.warnings.join());
});
