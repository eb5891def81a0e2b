/** `QueueChecker` on logs in which an entry's command undoes what its expiries have done. */
import { assertEquals } from "@std/assert";
import { type Consume, FEATURE_LEVELS, splitBatch } from "../../../packraft/mod.ts";
import { QueueChecker } from "../../../sim/checkers/queue_checker.ts";
import { createJob, QUEUE } from "../../../sim/workload/queue_client.ts";
import { LogRecorder } from "../../fixtures/log_recorder.ts";
import { atomic, consumeFields, encodeStoreCommand } from "../../support/kv/store_commands.ts";

Deno.test("a claim that lapses and is extended in one entry uses its tenant's turn", () => {
  const log = new LogRecorder();
  const { store } = log;
  const checker = new QueueChecker();
  log.setMembers(store.configuration!.members, FEATURE_LEVELS);
  checker.attach(store);
  const apply = store.apply.bind(store);
  store.apply = (entry) =>
    apply(entry, (_, result) => checker.onApplied(splitBatch(entry)[0]!, result, store));
  const consume = (fields: Partial<Consume>, passedMs = 0) =>
    log.submitBatch([encodeStoreCommand("consume", consumeFields({ ...QUEUE, ...fields }))], passedMs);

  log.submit(atomic(["s", "s", "t", "t"].map((tenant) => createJob({ tenant }))));
  const id = { version: log.version, position: 0 };
  consume({ limit: 1, ttlMs: 100 });
  const claim = log.version;
  consume({ limit: 1, ttlMs: 60_000 });
  consume({ limit: 0, updates: [{ action: "extend", id, claim, error: "" }] }, 100);
  // "t" gets its second job, although "s" has had no new claim since the first.
  consume({ limit: 1 });
  assertEquals([checker.counts.starts, checker.counts.contestedTurns], [4, 3]);
});
