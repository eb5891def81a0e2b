/** `QueueChecker` on one store, whose entries often combine expiries with a command. */
import { assertEquals, assertGreater } from "@std/assert";
import { type Consume, FEATURE_LEVELS, LEVEL, splitBatch } from "../../../packraft/mod.ts";
import { QueueChecker } from "../../../sim/checkers/queue_checker.ts";
import { createJob, QUEUE } from "../../../sim/workload/queue_client.ts";
import { LogRecorder } from "../../fixtures/log_recorder.ts";
import { runQueueWorkload } from "../../fixtures/queue_workload.ts";
import { atomic, consumeFields, encodeStoreCommand } from "../../support/kv/store_commands.ts";
import { slowTest } from "../../support/slow.ts";

function createCheckedLog(featureLevel: number) {
  const log = new LogRecorder();
  const { store } = log;
  const checker = new QueueChecker();
  const apply = store.apply.bind(store);
  checker.attach(store);
  store.apply = (entry) =>
    apply(entry, (_, result) => checker.onApplied(splitBatch(entry)[0]!, result, store));
  log.setMembers(store.configuration!.members, FEATURE_LEVELS.slice(0, featureLevel));
  return { log, checker };
}

Deno.test("a claim that lapses and is extended in one entry uses its tenant's turn", () => {
  const { log, checker } = createCheckedLog(FEATURE_LEVELS.length);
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

// The simulator reaches the latest feature level before its first job, so only this test raises the level
// while jobs are queued. To try more seeds, give their number after `--` on the command line.
for (let seed = 1; seed <= Number(Deno.args[0] ?? 4); seed++) {
  slowTest(`the store and the model agree across an upgrade, seed ${seed}`, () => {
    const { log, checker } = createCheckedLog(LEVEL.tenants);
    runQueueWorkload(log, seed, 15_000);
    assertGreater(checker.counts.starts, 0);
  });
}
