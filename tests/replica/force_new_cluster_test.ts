/** The cluster that `drafty restore` and `drafty recover` create from the data of an older version. */
import { assertEquals } from "@std/assert";
import { encodeMembership, encodeTimestamp } from "../../packraft/mod.ts";
import { SimDisk } from "../../sim/platform/mod.ts";
import { Store } from "../../src/kv/mod.ts";
import { writeNewCluster } from "../../src/replica/mod.ts";
import { inspectDirectory } from "../../src/storage/mod.ts";
import { StoreBuilder } from "../support/kv/full_store.ts";
import { atomic, consumeFields, mutation, queueMessage } from "../support/kv/store_commands.ts";
import { voters } from "../support/observability/node_reports.ts";

const DAY_MS = 86_400_000;

Deno.test("a new cluster starts at this build's feature level, and so keeps old failed jobs", () => {
  const old = new StoreBuilder();
  old.append({ kind: "configuration", data: encodeMembership(voters(1)) });
  old.submit(atomic([mutation("enqueue", "k", queueMessage())]));
  old.run("consume", consumeFields());
  old.run(
    "consume",
    consumeFields({ updates: [{ action: "fail", id: { version: 2, position: 0 }, claim: 3, error: "" }] }),
  );
  const disk = new SimDisk({ random: () => 0.5 });
  const inspection = { lastIndex: old.store.lastApplied, hardState: { currentTerm: 2 } };
  const options = { clusterUid: "ab".repeat(16), generateId: () => new Uint8Array(16).fill(7), nowMs: 0 };
  writeNewCluster(disk, "/data", { clusterId: "local", node: 1, inspection, store: old.store }, options);

  const store = new Store();
  inspectDirectory(disk, "/data", store);
  const headers = encodeTimestamp({ timeMs: 15 * DAY_MS, passedMs: 15 * DAY_MS });
  store.apply({ index: store.lastApplied + 1, term: 4, kind: "noop", data: new Uint8Array(), headers });
  assertEquals(store.assessQueues().failedMessages, 1);
});
