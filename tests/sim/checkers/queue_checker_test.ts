/** `QueueChecker` on one store, whose entries often combine expiries with a command. */
import { assertEquals, assertGreater } from "@std/assert";
import {
  type Consume,
  FEATURE_LEVELS,
  LEVEL,
  MAX_LAPSES,
  type MessageId,
  splitBatch,
} from "../../../packraft/mod.ts";
import { QueueChecker } from "../../../sim/checkers/queue_checker.ts";
import { CHECKED_QUEUE, findMessage } from "../../../sim/checkers/queue_jobs.ts";
import { createJob, QUEUE } from "../../../sim/workload/queue_client.ts";
import { LogRecorder } from "../../fixtures/log_recorder.ts";
import { runQueueWorkload } from "../../fixtures/queue_workload.ts";
import {
  atomic,
  changeFields,
  configureQueue,
  consumeFields,
  encodeStoreCommand,
} from "../../support/kv/store_commands.ts";
import { slowTest } from "../../support/slow.ts";

function createCheckedLog(featureLevel: number) {
  const log = new LogRecorder();
  const { store } = log;
  const checker = new QueueChecker();
  const apply = store.apply.bind(store);
  checker.attach(store);
  store.apply = (entry, onApplied) =>
    apply(entry, (index, result) => {
      checker.onApplied(splitBatch(entry)[0]!, result, store);
      onApplied?.(index, result);
    });
  log.setMembers(store.configuration!.members, FEATURE_LEVELS.slice(0, featureLevel));
  const consume = (fields: Partial<Consume>, passedMs = 0) =>
    log.submitBatch([encodeStoreCommand("consume", consumeFields({ ...QUEUE, ...fields }))], passedMs);
  const settle = (action: "failPermanently" | "acknowledge", id: MessageId, claim: number, limit = 0) =>
    consume({ limit, updates: [{ action, id, claim, error: "" }] });
  /** Claims the next jobs, which must have these ids, fails each, and then retries them all. */
  const failAndRetry = (ids: readonly MessageId[]) => {
    for (const id of ids) {
      consume({ limit: 1 });
      settle("failPermanently", id, log.version);
    }
    const retry = changeFields({ ...QUEUE, action: "retry", state: "failed", limit: ids.length });
    log.submit(encodeStoreCommand("changeMessages", retry));
  };
  return { log, checker, consume, settle, failAndRetry };
}

Deno.test("a claim that lapses and is extended in one entry uses its tenant's turn", () => {
  const { log, checker, consume } = createCheckedLog(FEATURE_LEVELS.length);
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

Deno.test("a job that has failed by its lapses comes back only at an older level, or if nobody was told", () => {
  const outcome = { key: "outcome", ttlMs: 60_000 };
  for (
    const [level, options, state] of [
      [LEVEL.finalFailures, {}, "delayed"],
      [LEVEL.finalFailures, { outcome }, "failed"],
      [LEVEL.finalFailures, { keysIfUndelivered: ["dead"] }, "failed"],
      [LEVEL.finalFailures - 1, { outcome }, "delayed"],
    ] as const
  ) {
    const { log, consume } = createCheckedLog(level);
    log.submit(atomic([createJob(options)]));
    const id = { version: log.version, position: 0 };
    for (let count = 0; count < MAX_LAPSES; count++) {
      consume({ limit: 1, acceptsSuspect: true, ttlMs: 100 }, 100);
    }
    consume({ limit: 0, updates: [{ action: "fail", id, claim: log.version, error: "" }] }, 100);
    assertEquals(findMessage(log.store, id)?.state, state);
  }
});

for (const [groupConcurrency, startCount] of [[1, 0], [2, 1]] as const) {
  Deno.test(`a retried parent is released only after the claim, in a group of ${groupConcurrency} at a time`, () => {
    const { log, checker, consume, settle, failAndRetry } = createCheckedLog(FEATURE_LEVELS.length);
    log.submit(configureQueue(CHECKED_QUEUE, { groupConcurrency }));
    log.submit(atomic([
      createJob({ outcome: { key: "child", ttlMs: 60_000 } }),
      createJob({ group: "g", after: { keys: ["child"], timeoutMs: 60_000 } }),
    ]));
    const [child, parent] = [{ version: log.version, position: 0 }, { version: log.version, position: 1 }];
    failAndRetry([child, parent]);
    consume({ limit: 1 });
    const claim = log.version;
    log.submit(atomic([createJob({ group: "g" })]));
    settle("acknowledge", child, claim, 1);
    assertEquals([findMessage(log.store, parent)?.state, checker.counts.starts], ["ready", 3 + startCount]);
  });
}

Deno.test("until it is released, a retried parent also holds back the jobs ahead of it in an ordered group", () => {
  const { log, consume, settle, failAndRetry } = createCheckedLog(FEATURE_LEVELS.length);
  // Only in an unordered group can the parent start after the job ahead of it has failed.
  log.submit(configureQueue(CHECKED_QUEUE, { groupConcurrency: 2 }));
  log.submit(atomic([
    createJob({ outcome: { key: "child", ttlMs: 60_000 } }),
    createJob({ group: "g" }),
    createJob({ group: "g", after: { keys: ["child"], timeoutMs: 60_000 } }),
  ]));
  const { version } = log;
  const [child, ahead, parent] = [
    { version, position: 0 },
    { version, position: 1 },
    { version, position: 2 },
  ];
  failAndRetry([child, ahead, parent]);
  log.submit(configureQueue(CHECKED_QUEUE, { groupConcurrency: 1 }));
  consume({ limit: 1 });
  settle("acknowledge", child, log.version, 1);
  assertEquals([ahead, parent].map((id) => findMessage(log.store, id)?.state), ["ready", "ready"]);
  consume({ limit: 2 });
  assertEquals([ahead, parent].map((id) => findMessage(log.store, id)?.state), ["claimed", "ready"]);
});

slowTest("the workload retries failed parents while their children are pending", () => {
  const { log, checker } = createCheckedLog(FEATURE_LEVELS.length);
  for (let seed = 1; seed <= 10 && checker.counts.repeatedWaits === 0; seed++) {
    runQueueWorkload(log, seed, 4_000);
  }
  assertGreater(checker.counts.repeatedWaits, 0);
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
