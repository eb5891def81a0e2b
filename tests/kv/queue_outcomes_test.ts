/** The outcomes of jobs, and transactions that a claim fences or that complete a job. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import {
  type Atomic,
  DEFAULT_RETENTION,
  type JobResult,
  LEVEL,
  MAX_LAPSES,
  NO_JOB_RESULT,
  QUEUE_DATABASE,
} from "../../packraft/mod.ts";
import {
  createEnqueue,
  createQueueCalls,
  encodeCommand,
  encodeConfiguration,
  type EnqueueOptions,
  QuotaExceededError,
  RejectedError,
} from "../../src/calls/mod.ts";
import { queueKeyPrefix, tuplePrefixRange } from "../../src/encodings/mod.ts";
import { KeyValueMachine, requiredCommandLevel } from "../../src/kv/mod.ts";
import { bytes } from "../support/kv/commands.ts";
import { type ClaimedJob, DirectQueue, textPayload } from "../support/kv/direct_queue.ts";
import { consumeFields, mutation } from "../support/kv/store_commands.ts";

const OUTCOME = { outcome: { key: "outcome", ttlMs: 5_000 } } as const;
const DEBOUNCE = { deduplication: { id: "d", until: "started", replace: true } } as const;
const toResult = (json: string): JobResult => ({ json: bytes(json), error: "" });

class Store extends DirectQueue {
  readWhole(key = "outcome") {
    const value = this.machine.get(bytes(key));
    return value && JSON.parse(new TextDecoder().decode(value));
  }

  /** Leaves out the fields that every outcome has. */
  readOutcome(key?: string) {
    const outcome = this.readWhole(key);
    for (const name of ["queue", "endedAt"]) delete outcome?.[name];
    return outcome;
  }

  /** Enqueues a job, and lets its claims lapse until it has failed. Resolves to its last delivery. */
  async failByLapses(options: EnqueueOptions): Promise<ClaimedJob & { id: string }> {
    const id = await this.add("job", options);
    let job: ClaimedJob | undefined;
    for (let count = 0; count < MAX_LAPSES; count++, this.pass(10)) [job] = await this.claim(1, 10, true);
    assertEquals((await this.queue.find(id))?.state, "failed");
    return { ...job!, id };
  }

  /** Enqueues a job with an outcome, and claims it. */
  async start(options: EnqueueOptions = {}, ttlMs?: number): Promise<ClaimedJob & { id: string }> {
    const id = await this.add("job", { ...OUTCOME, ...options });
    return { ...(await this.claim(1, ttlMs))[0]!, id };
  }

  async acknowledge({ record: { id }, claim }: ClaimedJob, result: JobResult): Promise<void> {
    const updates = [{ action: "acknowledge", id, claim, error: "" }] as const;
    await this.queue.consume({ updates, results: [{ position: 0, ...result }] });
  }

  async fail({ record: { id }, claim }: ClaimedJob, error: string, summary?: JobResult): Promise<void> {
    await this.queue.update({ action: "failPermanently", id, claim, error }, 0, undefined, summary);
  }

  /** Commits a transaction that needs a job's claim, and resolves to its rejection or else its status. */
  async commit({ record: { id }, claim }: ClaimedJob, completes: boolean, fields: Partial<Atomic> = {}) {
    const claims = [{ queue: bytes("jobs"), id, claim, completes, ...toResult('"paid"') }];
    const mutations = [mutation("set", "effect", `${this.index}`)];
    const before = this.machine.get(bytes("effect"));
    const { result } = await this.write({ database: "", checks: [], mutations, claims, ...fields });
    if (result.status !== "done") assertEquals(this.machine.get(bytes("effect")), before);
    return result.status === "rejected" ? result.rejection : result.status;
  }

  fill(): void {
    this.machine.quota = { effectiveBytes: this.machine.usedBytes };
  }
}

Deno.test("an outcome is pending until its job ends, and then has the result and expires", async () => {
  for (
    const [result, fields] of [
      [toResult('{"pages":3}'), { result: { pages: 3 } }],
      [NO_JOB_RESULT, {}],
      [{ ...NO_JOB_RESULT, error: 'a "Map"' }, { resultError: 'a "Map"' }],
    ] as const
  ) {
    const store = new Store();
    const { id, settle } = await store.start({ backoffScheduleMs: [10_000] });
    await settle("fail");
    store.pass(10_000);
    assertEquals(store.readOutcome(), { state: "pending", id });
    await store.acknowledge((await store.claim())[0]!, result);
    store.pass(4_999);
    assertEquals(store.readOutcome(), { state: "completed", id, ...fields });
    store.pass(1);
    assertEquals(store.readOutcome(), undefined);
  }
});

Deno.test("a result must be one JSON value, so that it cannot change the rest of the outcome", () => {
  const findLevel = (result: JobResult) =>
    [
      encodeCommand("consume", consumeFields({ results: [{ position: 0, ...result }] })),
      encodeCommand("atomic", {
        database: "",
        checks: [],
        mutations: [],
        claims: [{
          queue: bytes("q"),
          id: { version: 1, position: 0 },
          claim: 1,
          completes: true,
          ...result,
        }],
      }),
    ].map(requiredCommandLevel);
  assertEquals(findLevel(toResult("[1]")), [LEVEL.outcomes, LEVEL.outcomes]);
  const invalid = [toResult('1,"state":"failed"'), toResult("\ufeff1"), { json: bytes("1"), error: "both" }];
  for (const result of [...invalid, { json: Uint8Array.of(0x22, 0xff, 0x22), error: "" }]) {
    assertEquals(findLevel(result), [Infinity, Infinity]);
  }
});

Deno.test("a failed outcome has no stack trace, is pending after a retry, and outlasts a deletion", async () => {
  const store = new Store();
  const job = await store.start();
  const { id } = job;
  await store.fail(job, "Error: no\ncaused by: this\n    at handler (file:///worker.ts:1:1)");
  assertEquals(store.readOutcome(), { state: "failed", id, error: "Error: no\ncaused by: this" });
  await store.queue.retryAll();
  store.pass(60_000);
  assertEquals(store.readOutcome(), { state: "pending", id });
  await store.fail((await store.claim())[0]!, "again");
  await store.queue.changeOne("delete", id);
  assertEquals(store.readOutcome(), { state: "failed", id, error: "again" });
});

Deno.test("a job whose claims keep lapsing has failed", async () => {
  const store = new Store();
  await store.failByLapses(OUTCOME);
  assertEquals(store.readOutcome().state, "failed");
});

Deno.test("a job that is cancelled or superseded is cancelled", async () => {
  const store = new Store();
  const first = await store.start();
  await store.queue.changeOne("delete", first.id);
  assertEquals(store.readOutcome(), { state: "cancelled", id: first.id });
  const second = await store.start(DEBOUNCE);
  await store.add("successor", DEBOUNCE);
  await second.settle("fail");
  assertEquals(store.readOutcome(), { state: "cancelled", id: second.id });
});

Deno.test("a purge cancels every job but the failed ones, across a snapshot in its middle", async () => {
  const store = new Store();
  await store.fail(await store.start(), "no");
  await store.addEach(600, (number) => ["job", { outcome: { key: `${number}`, ttlMs: 5_000 } }]);
  await store.purge("any");
  const readStates = () =>
    new Set(Array.from({ length: 600 }, (_, number) => store.readOutcome(`${number}`).state));
  assertEquals(readStates(), new Set(["cancelled", "pending"]));
  store.machine.restore(Array.from(store.machine.snapshot(), (page) => page.slice()));
  store.finishSweeps();
  assertEquals([readStates(), store.readOutcome().state], [new Set(["cancelled"]), "failed"]);
});

Deno.test("a job leaves its key alone once that is deleted, overwritten or another job's", async () => {
  const store = new Store();
  const changes = [
    () => store.write({ database: "", checks: [], mutations: [mutation("delete", "outcome")] }),
    () => store.write({ database: "", checks: [], mutations: [mutation("set", "outcome", "1")] }),
    () => store.add("newer", OUTCOME),
  ];
  for (const change of changes) {
    const job = await store.start();
    await change();
    const before = store.readOutcome();
    await job.settle("acknowledge");
    assertEquals(store.readOutcome(), before);
  }
});

Deno.test("an enqueue that meets a job leaves the key alone, and may not ask for another", async () => {
  for (const deduplication of [DEBOUNCE.deduplication, { id: "d", until: "finished" }] as const) {
    const store = new Store();
    const other = { deduplication: { ...deduplication, id: "without" } };
    const id = await store.add("job", { ...OUTCOME, deduplication });
    await store.add("job", other);
    const { version } = store.machine.view("", bytes("outcome"))!;
    assertEquals(await store.add("job", { ...OUTCOME, deduplication }), id);
    assertEquals(await store.add("job", { deduplication }), id);
    for (const options of [{ deduplication }, other]) {
      const add = () => store.add("job", { ...options, outcome: { key: "other", ttlMs: 1 } });
      assertEquals((await assertRejects(add, RejectedError)).reason, "otherOutcome");
    }
    assertEquals(
      [store.machine.view("", bytes("outcome"))!.version, store.readOutcome("other")],
      [version, undefined],
    );
    await store.drain();
    assertEquals(store.readOutcome(), { state: "completed", id });
  }
});

Deno.test("a full store records the final state, without a long result or error", async () => {
  const store = new Store();
  const completed = await store.start();
  const failed = await store.start({ outcome: { key: "failed", ttlMs: 1 } });
  store.fill();
  await assertRejects(() => store.add("job", OUTCOME), QuotaExceededError);
  await store.fail(failed, "x".repeat(1_000));
  await store.acknowledge(completed, toResult(`"${"x".repeat(10_000)}"`));
  assertEquals(store.readOutcome(), {
    state: "completed",
    id: completed.id,
    resultError: "the store is full",
  });
  assertEquals(store.readOutcome("failed").error, "x".repeat(40));
});

Deno.test("jobs that have filled their queue can all fail within the quota", async () => {
  const store = new Store();
  const quotaBytes = 500_000;
  store.machine.quota = { effectiveBytes: quotaBytes };
  // Each queue may use only a part of what the others leave, so it takes many to use it all.
  const add = (queue: number, number: number) => {
    const outcome = { key: `${queue}/${number}`, ttlMs: 1_000 };
    const mutations = [createEnqueue("", `${queue}`, textPayload(""), { outcome })];
    return store.write({ database: "", checks: [], mutations }).then(() => true, () => false);
  };
  for (let queue = 0; queue < 8; queue++) for (let number = 0; await add(queue, number);) number++;
  for (let queue = 0; queue < 8; queue++) {
    const calls = createQueueCalls(store, "", `${queue}`);
    for (let claim; (claim = await calls.consume({ limit: 100, ttlMs: 1_000 })).count > 0;) {
      const error = "x".repeat(40);
      const updates = (await calls.readClaimed(claim.version))
        .map(({ id }) => ({ action: "failPermanently", id, claim: claim.version, error } as const));
      await calls.consume({ updates });
    }
  }
  assertEquals(store.readOutcome("0/0").state, "failed");
  assert(store.machine.usedBytes <= quotaBytes * 0.9, `${store.machine.usedBytes} B are used`);
});

Deno.test("in a database with history, each write of an outcome is a revision", async () => {
  const store = new Store();
  await store.command("setHistory", { database: "", enabled: true, retention: DEFAULT_RETENTION });
  const create = (key: string) => createEnqueue("", "jobs", textPayload(""), { outcome: { key, ttlMs: 1 } });
  await store.write({
    database: "",
    checks: [],
    mutations: [mutation("set", "a", "1"), create("b"), create("c")],
  });
  const readRevisions = () => ["a", "b", "c"].map((key) => store.machine.view("", bytes(key))!.modRevision);
  const [first] = readRevisions() as [number];
  assertEquals(readRevisions(), [first, first + 1, first + 2]);
  await store.purge("any");
  assertEquals(readRevisions(), [first, first + 3, first + 4]);
});

Deno.test("a transaction completes its job once, and a failed check leaves the job claimed", async () => {
  const store = new Store();
  const job = await store.start({ group: "g" });
  await store.add("next", { group: "g" });
  assertEquals(await store.commit(job, true, { checks: [{ key: bytes("k"), version: 1 }] }), "checkFailed");
  assertEquals([await store.drain(), await store.commit(job, false)], ["", "done"]);
  assertEquals(await store.commit(job, true), "done");
  assertEquals(store.readOutcome(), { state: "completed", id: job.id, result: "paid" });
  assertEquals([await store.commit(job, true), await store.commit(job, false)], ["claimLost", "claimLost"]);
  assertEquals([await store.drain(), (await store.queue.stats()).completed], ["next", 2]);
});

const LATE_USES = [
  "acknowledge",
  "extend",
  "release",
  "releaseToFront",
  "postpone",
  "fail",
  "complete",
] as const;

/** Resolves to whether the store has accepted it. */
async function useLate(store: Store, job: ClaimedJob, use: typeof LATE_USES[number]): Promise<boolean> {
  return use === "complete" ? await store.commit(job, true) === "done" : await job.settle(use, 10);
}

Deno.test("a lapsed claim changes nothing about a failure that someone may have acted on", async () => {
  const failAfterLapse = async (store: Store) => {
    const id = await store.add("job");
    const [slow] = await store.claim(1, 10);
    store.pass(10);
    await store.fail((await store.claim())[0]!, "no");
    return { ...slow!, id };
  };
  const failures = [
    failAfterLapse,
    (store: Store) => store.failByLapses(OUTCOME),
    (store: Store) => store.failByLapses({ keysIfUndelivered: ["refund"] }),
  ];
  for (const [number, fail] of failures.entries()) {
    for (const use of LATE_USES) {
      const store = new Store();
      const job = await fail(store);
      const read = async () => [await store.queue.find(job.id), store.readWhole()];
      const before = await read();
      assertEquals([await useLate(store, job, use), await read()], [false, before], `${number} ${use}`);
      assert(await store.queue.changeOne("retry", job.id));
      assertEquals(await store.drain(), "job");
    }
  }
});

Deno.test("a job that has failed by lapsing, and told nobody, comes back if its last worker is alive", async () => {
  for (const use of LATE_USES) {
    const store = new Store();
    const job = await store.failByLapses({ group: "g" });
    assertEquals(await store.commit(job, false), "claimLost");
    assertEquals([await useLate(store, job, use), (await store.queue.stats()).failed], [true, 0], use);
  }
});

Deno.test("below the level of final failures, a lapsed claim revives a job and its outcome", async () => {
  const store = new Store();
  store.machine.getFeatureLevel = () => LEVEL.finalFailures - 1;
  const job = await store.failByLapses(OUTCOME);
  assertEquals([await useLate(store, job, "complete"), await useLate(store, job, "release")], [false, true]);
  assertEquals(store.readWhole(), { state: "pending", id: job.id });
});

Deno.test("a claimed job shows whether its claim directly follows one that lapsed", async () => {
  for (const between of [undefined, "release", "postpone", "fail"] as const) {
    const store = new Store();
    const first = await store.start({ backoffScheduleMs: [0] }, 10);
    store.pass(10);
    if (between) await (await store.claim())[0]!.settle(between);
    const [next] = await store.claim();
    assertEquals(next!.record.deliveries.lateClaim, between ? 0 : first.claim, between);
    assertEquals([await store.commit(first, false), await first.settle("release")], ["claimLost", false]);
    await next!.settle("release");
    assertEquals((await store.claim())[0]!.record.deliveries.attempts, between === "fail" ? 2 : 1);
  }
});

Deno.test("an outcome names its queue, and the time at which it became final", async () => {
  const store = new Store();
  const job = await store.start();
  const fields = { id: job.id, queue: "jobs" };
  assertEquals(store.readWhole(), { state: "pending", ...fields });
  store.pass(234);
  await store.fail(job, "no");
  assertEquals(store.readWhole(), {
    state: "failed",
    ...fields,
    endedAt: "1970-01-01T00:00:01.234Z",
    error: "no",
  });
  await store.queue.retryAll();
  assertEquals(store.readWhole(), { state: "pending", ...fields });
});

Deno.test("an outcome that began below its level ends in a full store, and admits any earlier job", async () => {
  const store = new Store();
  store.machine.getFeatureLevel = () => LEVEL.outcomeDetails - 1;
  const job = await store.start();
  store.machine.getFeatureLevel = () => LEVEL.outcomeDetails;
  store.fill();
  await store.fail(job, "no");
  const { state, queue, firstId } = store.readWhole();
  assertEquals([state, queue, firstId], ["failed", "jobs", "0".repeat(20)]);
});

Deno.test("a failed outcome has the worker's summary of the error, if that is a string", async () => {
  const cases = [
    [LEVEL.outcomeDetails, '"Error: due\\n  at noon"', "Error: due\n  at noon"],
    [LEVEL.outcomeDetails, "{}", "all of it"],
    [LEVEL.outcomeDetails - 1, '"summary"', "all of it"],
  ] as const;
  for (const [level, json, expected] of cases) {
    const store = new Store();
    store.machine.getFeatureLevel = () => level;
    const job = await store.start();
    await store.fail(job, "all of it", toResult(json));
    assertEquals(store.readOutcome().error, expected);
    assertEquals((await store.queue.find(job.id))?.record.deliveries.lastError, "all of it");
  }
});

Deno.test("the last enqueue of a transaction takes a shared key", async () => {
  for (
    const [level, position] of [[LEVEL.outcomeDetails, "0001"], [LEVEL.outcomeDetails - 1, "0000"]] as const
  ) {
    const store = new Store();
    store.machine.getFeatureLevel = () => level;
    const mutations = ["z", "a"].map((queue) => createEnqueue("", queue, textPayload(""), OUTCOME));
    await store.write({ database: "", checks: [], mutations });
    assertEquals(store.readOutcome().id.slice(-4), position);
  }
});

Deno.test("deleting queues cancels their pending outcomes", async () => {
  const range = { database: QUEUE_DATABASE, ...tuplePrefixRange(queueKeyPrefix("")) };
  for (const name of ["dropDatabase", "deleteRange"] as const) {
    const store = new Store();
    await store.fail(await store.start({ outcome: { key: "failed", ttlMs: 5_000 } }), "no");
    await store.start({ outcome: { key: "claimed", ttlMs: 5_000 } });
    await store.add("job", { outcome: { key: "delayed", ttlMs: 5_000 }, delayMs: 1, tenant: "t" });
    const mutations = ["a", "z"].map((queue) =>
      createEnqueue("", queue, textPayload(""), queue === "z" ? OUTCOME : {})
    );
    await store.write({ database: "", checks: [], mutations });
    await store.command(name, range);
    const states = ["failed", "claimed", "delayed", "outcome"].map((key) => store.readOutcome(key).state);
    assertEquals([states, store.listParts()], [["failed", "cancelled", "cancelled", "cancelled"], []], name);
  }
});

Deno.test("a lapsed claim fences until the job is claimed again, and completes until it changes or fails", async () => {
  type Event = (store: Store, job: ClaimedJob & { id: string }) => Promise<unknown> | void;
  const lapse: Event = (store) => store.pass(10);
  const reclaim: Event = (store) => store.claim(1, 10, true);
  const cases: [Event[], string, string][] = [
    [[lapse], "done", "done"],
    [[lapse, reclaim], "claimLost", "done"],
    [[lapse, (store, { id }) => store.queue.replace(id, textPayload("changed"))], "claimLost", "claimLost"],
    [[lapse, ...Array(MAX_LAPSES - 1).fill([reclaim, lapse]).flat()], "claimLost", "claimLost"],
    [[(store, { id }) => store.queue.changeOne("delete", id)], "claimLost", "claimLost"],
    [[(store) => store.purge("claimed")], "claimLost", "claimLost"],
    [[(_, job) => job.settle("release")], "claimLost", "claimLost"],
    [[(_, job) => job.settle("fail")], "claimLost", "claimLost"],
  ];
  for (const [number, [events, ...expected]] of cases.entries()) {
    const store = new Store();
    const job = await store.start({}, 10);
    for (const event of events) await event(store, job);
    assertEquals([await store.commit(job, false), await store.commit(job, true)], expected, `case ${number}`);
  }
});

Deno.test("a job can hand its deduplication id, its outcome and its tenant's last place to a successor", async () => {
  const store = new Store();
  store.follower = new KeyValueMachine(7);
  await store.queue.configure(encodeConfiguration({ tenantMaxJobs: 1 }));
  const options = { ...OUTCOME, tenant: "t", deduplication: { id: "d", until: "finished" } } as const;
  const job = await store.start(options);
  const successor = createEnqueue("", "jobs", textPayload("successor"), options);
  const another = createEnqueue("", "jobs", textPayload("another"), { tenant: "t" });
  await assertRejects(() => store.commit(job, true, { mutations: [successor, another] }), QuotaExceededError);
  assertEquals(await store.commit(job, true, { mutations: [successor] }), "done");
  const id = await store.add("duplicate", options);
  assertEquals([store.readOutcome(), id === job.id], [{ state: "pending", id, firstId: job.id }, false]);
  assertEquals([await store.drain(), store.follower.digest], ["successor", store.machine.digest]);
});

Deno.test("in a full store, a job leaves its space to its result, or to a successor in its queue", async () => {
  const store = new Store();
  const large = "x".repeat(5_000);
  await store.add(large, OUTCOME);
  await store.add(large, { tenant: "t", group: "g" });
  const [first, second] = await store.claim(2);
  store.fill();
  const enqueue = (text: string) => ({
    mutations: [createEnqueue("", "jobs", textPayload(text), { tenant: "t", group: "g" })],
  });
  await assertRejects(() => store.commit(second!, true, enqueue(large + large)), QuotaExceededError);
  assertEquals(await store.commit(second!, true, enqueue(large)), "done");
  store.fill();
  await store.acknowledge(first!, toResult(`"${large.slice(1_000)}"`));
  assertEquals(store.readOutcome().result.length, 4_000);
});
