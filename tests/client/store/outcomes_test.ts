/** The results of jobs, and waits for their outcomes, with the real store on virtual time. */
import {
  assert,
  assertEquals,
  assertMatch,
  assertObjectMatch,
  assertRejects,
  assertStrictEquals,
} from "@std/assert";
import { type ClientRequest, LEVEL, MAX_JOB_RESULT_BYTES, MAX_VALUE_BYTES } from "../../../packraft/mod.ts";
import {
  type Client,
  ClientClosedError,
  type Enqueued,
  ForbiddenError,
  type JobOutcome,
  Kv,
  NonRetryableError,
  RejectedError,
  RequestError,
  RpcCalls,
  TimeoutError,
} from "../../../src/client/mod.ts";
import {
  slowVirtualTest,
  VirtualHost,
  type VirtualStore,
  virtualTest,
} from "../../support/client/virtual_store.ts";

function enqueue(client: Client, key: string, message: unknown = key, ttlMs = 600_000) {
  return client.queue().enqueue(message, { outcome: { key, ttlMs } });
}

const getResult = (outcome: JobOutcome) => outcome.state === "completed" ? outcome.result : outcome.state;
const range = (length: number) => Array.from({ length }, (_, at) => at);

function recordRequests(store: VirtualStore): ClientRequest[] {
  const requests: ClientRequest[] = [];
  store.onRequest = (request) => requests.push(request);
  return requests;
}

function countWatches(requests: ClientRequest[]): number {
  const count = (name: string) => requests.filter(({ type }) => type === name).length;
  return count("SubscribeRequest") - count("UnsubscribeRequest");
}

for (const database of ["", "shop", "etcd"]) {
  virtualTest(`a wait returns how a job ended, in database "${database}"`, async (root, host, store) => {
    const client = database === "" ? root : root.database(database);
    const keys = ["runs/done", "runs/empty", "runs/failed", "runs/cancelled", "runs/purged"];
    const ids = [];
    for (const key of keys.slice(0, -1)) ids.push((await enqueue(client, key)).id);
    ids.push((await client.queue("other").enqueue(1, { outcome: { key: keys[4]!, ttlMs: 600_000 } })).id);
    assertEquals((await client.get(keys[0]!))?.json(), { state: "pending", id: ids[0], queue: "default" });
    const waiting = Promise.all(keys.map((key) => client.waitForOutcome(key)));
    await store.pass(100);
    await client.queue().cancel(ids[3]!);
    await client.queue("other").purge({ state: "ready" });
    void client.queue().listen((key) => {
      if (key === "runs/failed") throw new NonRetryableError("no such month");
      if (key === "runs/done") return { pages: 3, at: new Date(0), big: 2 ** 70 };
    }, { onError() {} });
    const expected = [
      { state: "completed", id: ids[0], result: { pages: 3, at: "1970-01-01T00:00:00.000Z", big: 2 ** 70 } },
      { state: "completed", id: ids[1] },
      { state: "failed", id: ids[2], error: "NonRetryableError: no such month" },
      { state: "cancelled", id: ids[3] },
      { state: "cancelled", id: ids[4] },
    ];
    const outcomes = await waiting;
    assertEquals<unknown>(outcomes.map(({ queue: _, endedAt: __, ...others }) => others), expected);
    assertEquals(await Promise.all(keys.map((key) => client.waitForOutcome(key))), outcomes);
    assertEquals<unknown>((await client.getMany(keys)).map((entry) => entry?.json()), outcomes);
    await root.close();
    assertEquals(host.warnings, []);
  });
}

virtualTest("a result that cannot be recorded is left out, and its job runs once", async (client) => {
  const circular: Record<string, unknown> = {};
  circular.self = circular;
  const shared = range(60).reduce<unknown>((child) => ({ left: child, right: child }), 1);
  const rawJson = (JSON as unknown as { rawJSON(text: string): unknown }).rawJSON;
  const cases: [unknown, RegExp][] = [
    ["x".repeat(MAX_JOB_RESULT_BYTES - 1), /at most 262144 bytes as JSON, got 262145/],
    ...[shared, new Array(2 ** 31), range(9).fill(0).map(() => "x".repeat(30_000)), [
      rawJson("1".repeat(300_000)),
    ]]
      .map((result): [unknown, RegExp] => [result, /result is over 262144 bytes/]),
    [{ id: rawJson("1234567890123456789") }, /1234567890123456789 at id would become/],
    [{ total: 1n }, /result\.total.*bigint/],
    [new Map(), /Map/],
    [new Uint8Array(1), /Uint8Array/],
    [circular, /circular/],
    [() => {}, /function/],
    [{ toJSON: () => assert(false, "é".repeat(1_000)) }, /é{50}$/],
  ];
  for (const at of cases.keys()) await enqueue(client, `key${at}`, at);
  const errors: RequestError[] = [];
  void client.queue<number>().listen(async (at, job) => {
    if (at % 2 === 1) await client.atomic().complete(job, cases[at]![0]).commit();
    return cases[at]![0];
  }, { onError: (error, { message }) => errors[message] = error as RequestError });
  for (const [at, [, pattern]] of cases.entries()) {
    const outcome = await client.waitForOutcome(`key${at}`);
    assert(outcome.state === "completed" && !("result" in outcome));
    assertMatch(outcome.resultError!, pattern);
    assertEquals(
      [errors[at]?.reason, errors[at]?.message.endsWith(outcome.resultError!)],
      ["resultLost", true],
    );
  }
  assertEquals((await client.queue().stats()).failedAttempts, 0);
  await client.close();
});

virtualTest("a result does not make its transaction too large", async (client, host) => {
  await enqueue(client, "key");
  void client.queue().listen((_, job) =>
    client.atomic().set("a", new Uint8Array(MAX_VALUE_BYTES)).set("b", new Uint8Array(400_000))
      .complete(job, "x".repeat(200_000)).commit()
  );
  const outcome = await client.waitForOutcome("key");
  assert(outcome.state === "completed" && outcome.resultError && await client.get("b"));
  assertMatch(host.warnings.join(), /its result is lost: the transaction and its results exceed/);
  await client.close();
});

virtualTest("a result is not touched unless its job has an outcome", async (client, _, store) => {
  let touchCount = 0;
  const result = { toJSON: () => ++touchCount };
  for (const completes of [false, true]) await client.queue().enqueue(completes);
  void client.queue().listen(async (completes, job) => {
    if (completes) await client.atomic().complete(job, result).commit();
    return result;
  });
  await store.pass(100);
  assertEquals([(await client.queue().stats()).completed, touchCount], [2, 0]);
  await client.close();
});

slowVirtualTest("large results take several commands, and keep their claims", async (client, host, store) => {
  for (const at of range(60)) await enqueue(client, `key${at}`);
  const worker = new VirtualHost(store);
  const { promise, resolve } = Promise.withResolvers<string>();
  let runCount = 0;
  const handle = () => (runCount++, promise);
  void worker.client.queue().listen(handle, { concurrency: 60, claimTtlMs: 1_000 });
  await store.pass(500);
  void client.queue().listen(handle);
  worker.requestDelayMs = 100; // so that the results take three times as long as a claim lasts
  const result = "x".repeat(MAX_JOB_RESULT_BYTES - 2);
  resolve(result);
  for (const at of range(60)) assert(getResult(await client.waitForOutcome(`key${at}`)) === result);
  assertEquals([runCount, worker.warnings, host.warnings], [60, [], []]);
  await Promise.all([client.close(), worker.client.close()]);
});

virtualTest(
  "a wait rejects as soon as its key is missing, deleted or something else",
  async (client, _, store) => {
    const findReason = async (waiting: Promise<unknown>) =>
      (await assertRejects(() => waiting, RejectedError)).reason;
    assertEquals(await findReason(client.waitForOutcome("key")), "keyNotFound");
    for (const value of [undefined, "text", null, { state: "completed" }, { state: "done", id: "1" }]) {
      await enqueue(client, "key");
      const reason = findReason(client.waitForOutcome("key"));
      await store.pass(100);
      await (value === undefined ? client.delete("key") : client.put("key", value));
      assertEquals(await reason, value === undefined ? "keyNotFound" : "notOutcome");
      assertEquals(await findReason(client.waitForOutcome("key")), await reason);
    }
  },
);

virtualTest(
  "a wait sends nothing while it waits, and leaves nothing when it ends",
  async (client, host, store) => {
    await enqueue(client, "key");
    const requests = recordRequests(store);
    const stop = new AbortController();
    const aborted = assertRejects(() => client.waitForOutcome("key", { signal: stop.signal }));
    const timedOut = assertRejects(() => client.waitForOutcome("key", { timeoutMs: 20_000 }), TimeoutError);
    await store.pass(19_000);
    assertEquals(requests.filter(({ type }) => type === "QueryRequest").length, 1);
    assertEquals([(await timedOut).reason, (await timedOut).operation], ["noOutcome", "waitForOutcome"]);
    stop.abort();
    assertStrictEquals(await aborted, stop.signal.reason);
    assertStrictEquals(
      await assertRejects(() => client.waitForOutcome("key", { signal: stop.signal })),
      await aborted,
    );
    await store.pass(100);
    assertEquals(countWatches(requests), 0);
    await assertRejects(() => client.waitForOutcome("key", { timeoutMs: -1 }), RequestError);
    const closed = assertRejects(
      () => client.waitForOutcome("key", { timeoutMs: 20_000 }),
      ClientClosedError,
    );
    await store.pass(100);
    await client.close();
    await closed;
    await assertRejects(() => client.waitForOutcome("key"), ClientClosedError);
    assertEquals(host.timers.size, 0);
  },
);

virtualTest("a wait follows the job that takes its key over", async (client, _, store) => {
  const { id: first } = await enqueue(client, "key");
  const waiting = client.waitForOutcome("key");
  await store.pass(100);
  const committed = await client.atomic().delete("key")
    .enqueue("default", 2, { outcome: { key: "key", ttlMs: 1 } }).commit();
  assert(committed.ok);
  const second = committed.messageIds![0]!;
  for (const id of [first, second]) await client.queue().cancel(id);
  assertEquals((await waiting).id, second);
});

virtualTest("a wait for an enqueue rejects once another job has taken its key", async (client, _, store) => {
  const first = await enqueue(client, "key");
  const rejected = assertRejects(() => client.waitForOutcome(first), RejectedError);
  await store.pass(100);
  const second = await enqueue(client, "key");
  assertEquals((await rejected).reason, "keyTaken");
  await client.queue().cancel(second.id);
  await assertRejects(
    () => client.waitForOutcome(first),
    RejectedError,
    `job ${second.id} has taken the key "key"`,
  );
  assertEquals((await client.waitForOutcome(JSON.parse(JSON.stringify(second)))).id, second.id);
  const without = await client.queue().enqueue(1);
  await assertRejects(() => client.waitForOutcome(without), RequestError, "option outcome");
});

for (const [database, prefix] of [["", "runs/"], ["shop", "runs/"], ["shop", ["runs"]]] as const) {
  virtualTest(`a prefix gives each job its own key: ${JSON.stringify([database, prefix])}`, async (root) => {
    const client = database === "" ? root : root.database(database);
    const queue = client.queue<number, number>();
    const outcome = { prefix, ttlMs: 60_000 };
    const deduplication = { id: "d", until: "finished" } as const;
    const first = await queue.enqueue(1, { outcome, deduplication });
    const committed = await client.atomic().enqueue(queue, 2, { outcome, deduplication }).enqueue(queue, 3, {
      outcome,
    })
      .commit();
    assert(committed.ok);
    assertEquals(first.outcomeKey, database === "" ? `runs/${first.id}` : ["runs", first.id]);
    const other = { deduplication, outcome: { prefix: "other/", ttlMs: 1 } };
    await assertRejects(() => queue.enqueue(4, other), RejectedError, "same outcome prefix");
    const seen: unknown[] = [];
    void queue.listen((number, job) => (seen.push(job.outcomeKey), 10 * number));
    const outcomes = await Promise.all(
      [first, ...committed.enqueued!].map((each) => client.waitForOutcome(each)),
    );
    assertEquals([outcomes.map(getResult), seen[0]], [[10, 10, 30], first.outcomeKey]);
    await root.close();
  });
}

virtualTest("a wait for an enqueue follows hand-overs, from any job of the chain", async (client) => {
  const earlier = await enqueue(client, "key");
  await client.queue().cancel(earlier.id);
  const chain: Enqueued[] = [await enqueue(client, "key", 1)];
  const waiting = client.waitForOutcome(chain[0]!);
  void client.queue<number>().listen(async (stage, job) => {
    if (stage === 3) return "done";
    const committed = await client.atomic().deleteRange({ prefix: "key" })
      .enqueue("default", stage + 1, { outcome: { key: job.outcomeKey!, ttlMs: 60_000 } }).complete(job)
      .commit();
    if (committed.ok) chain.push(...committed.enqueued!);
  });
  assertObjectMatch(await waiting, { id: chain[2]!.id, firstId: chain[0]!.id, result: "done" });
  for (const enqueued of chain) assertEquals(await client.waitForOutcome(enqueued), await waiting);
  await assertRejects(() => client.waitForOutcome(earlier), RejectedError, "has taken");
  await client.close();
});

for (const taker of ["a fenced transaction", "the completion of another job", "a second successor"]) {
  virtualTest(`${taker} takes a key without a hand-over`, async (client) => {
    const outcome = { key: "key", ttlMs: 60_000 };
    const first = await client.queue(taker.includes("another") ? "idle" : "default").enqueue(1, { outcome });
    if (taker.includes("another")) await enqueue(client, "other");
    void client.queue().listen(async (_, job) => {
      const next = client.atomic().enqueue("next", 2, { outcome });
      if (taker.includes("second")) next.enqueue("next", 3, { outcome });
      await (taker.includes("fenced") ? next.commit({ fence: job }) : next.complete(job).commit());
    });
    await assertRejects(() => client.waitForOutcome(first), RejectedError, "has taken");
    await client.close();
  });
}

virtualTest(
  "a wait follows a key that was taken before hand-overs were recorded",
  async (client, _, store) => {
    for (const endLevel of [LEVEL.outcomeDetails - 1, LEVEL.outcomeDetails]) {
      store.machine.getFeatureLevel = () => LEVEL.outcomeDetails - 1;
      const [first, second] = [await enqueue(client, "key"), await enqueue(client, "key")];
      store.machine.getFeatureLevel = () => endLevel;
      await client.queue().cancel(second.id);
      assertEquals((await client.waitForOutcome(first)).id, second.id);
    }
  },
);

virtualTest("an outcome has the whole name and message of an error, and nothing else", async (client) => {
  const long = `due\n    at noon\n${"x".repeat(5_000)}`;
  const cases: [unknown, string][] = [
    [new RangeError(long, { cause: new Error("hunter2") }), `RangeError: ${long}`],
    [{ message: "refused", password: "hunter2" }, "Error: refused"],
    [{ password: "hunter2" }, "the handler threw an object that is not an Error"],
    [Object.assign(new Error("no"), { toString: () => "hunter2" }), "Error: no"],
  ];
  void client.queue<number>().listen((at) => Promise.reject(cases[at]![0]), { onError() {} });
  for (const [at, [, expected]] of cases.entries()) {
    const enqueued = await client.queue().enqueue(at, {
      outcome: { key: "key", ttlMs: 60_000 },
      backoffScheduleMs: [],
    });
    assertObjectMatch(await client.waitForOutcome(enqueued), { error: expected });
    assertMatch((await client.queue().get(enqueued.id))!.error!, /hunter2/);
  }
  await client.close();
});

virtualTest(
  "a wait sees no outcome from before it started, and misses none after",
  async (client, host, store) => {
    for (const at of range(20)) await enqueue(client, `idle${at}`);
    const { id: first } = await enqueue(client, "key");
    // The watches deliver nothing until they are merged into one, which starts before the first job ends.
    store.intercept = ({ type }) =>
      type === "SubscribeRequest"
        ? { [Symbol.asyncIterator]: () => ({ next: () => new Promise(() => {}) }) }
        : undefined;
    const early = client.waitForOutcome("key");
    await store.pass(10);
    await client.queue().cancel(first);
    const { id: second } = await enqueue(client, "key");
    const late = client.waitForOutcome("key");
    await store.pass(10);
    for (const at of range(20)) {
      if (at === 6) store.intercept = undefined;
      client.waitForOutcome(`idle${at}`).catch(() => {});
      await store.pass(10);
    }
    assertEquals((await early).id, first);
    assert(host.now() < 1_000);
    await client.queue().cancel(second);
    assertEquals((await late).id, second);
    await client.close();
  },
);

slowVirtualTest("waits go on through an outage and a compaction", async (client, host, store) => {
  const other = new VirtualHost(store).client;
  const ids = [(await enqueue(client, "before")).id, (await enqueue(client, "during")).id];
  const waits = [client.waitForOutcome("before")];
  await store.pass(100);
  host.partitioned = true;
  waits.push(client.waitForOutcome("during"));
  for (const id of ids) await other.queue().cancel(id);
  for (const _ of range(60)) await other.put("large", new Uint8Array(MAX_VALUE_BYTES));
  await store.pass(60_000);
  const requests = recordRequests(store);
  host.partitioned = false;
  assertEquals((await Promise.all(waits)).map(({ id }) => id), ids);
  assertEquals(requests.filter(({ type }) => type === "QueryRequest").length, 2, "both keys were read");
  assertMatch(host.warnings[0]!, /waitForOutcome\(\)/);
  await Promise.all([client.close(), other.close()]);
});

virtualTest("a forbidden key fails only its own wait", async (client, _, store) => {
  const keys = range(20).map((at) => at === 7 ? "secret" : `key${at}`);
  for (const key of keys) await enqueue(client, key);
  store.intercept = (request) =>
    request.type === "QueryRequest" && new TextDecoder().decode(request.query).includes("secret")
      ? {
        type: "ErrorResponse",
        code: "forbidden",
        outcome: "notDone",
        retryAfterMs: 0,
        message: "no",
        reason: "",
      }
      : undefined;
  const waiting = Promise.all(
    keys.map((key) => client.waitForOutcome(key).then(getResult, (error) => error)),
  );
  await store.pass(100);
  void client.queue().listen((key) => key);
  const results = await waiting;
  assert(results[7] instanceof ForbiddenError);
  assertEquals(results.with(7, "secret"), keys);
  await client.close();
});

for (
  const [name, count, keyBytes, gapMs, maxWatches] of [
    ["at once", 10_000, 8, 0, 100],
    ["one by one", 500, 8, 5, 20],
    ["with long keys", 200, 2_000, 0, 7],
  ] as const
) {
  slowVirtualTest(`${count} waits that start ${name} share their watches`, async (client, _, store) => {
    const keys = range(count).map((at) => `${at}`.padStart(keyBytes, "k"));
    await Promise.all(keys.map((key) => enqueue(client, key)));
    const requests = recordRequests(store);
    const waits = [];
    for (const key of keys) {
      waits.push(client.waitForOutcome(key).then(getResult));
      if (gapMs > 0) await store.pass(gapMs);
    }
    await store.pass(100);
    assert(countWatches(requests) <= maxWatches, `${countWatches(requests)} watches`);
    void client.queue().listen((key) => key, { concurrency: 100 });
    assertEquals(await Promise.all(waits), keys);
    await client.close();
  });
}

virtualTest("a dead-letter key cannot be the outcome's key, which it would overwrite", async (client) => {
  const enqueue = (keysIfUndelivered: string[]) =>
    client.queue().enqueue(1, { outcome: { key: "key", ttlMs: 1 }, keysIfUndelivered });
  await assertRejects(() => enqueue(["other", "key"]), RequestError, "use two keys");
  assertEquals(await client.get("key"), undefined);
  await enqueue(["other"]);
});

virtualTest("an outcome needs a key and a TTL, and Deno KV's enqueue takes none", async (client, host) => {
  const both = { key: "key", prefix: "key", ttlMs: 1 };
  for (const outcome of [null, "key", { key: "key" }, { ttlMs: 1 }, { key: "key", ttlMs: 1, ttl: 1 }, both]) {
    await assertRejects(() => client.queue().enqueue(1, { outcome } as never), RequestError, "outcome");
  }
  const kv = new Kv(new RpcCalls(host.rpc, host), "default");
  await assertRejects(
    () => kv.enqueue(1, { outcome: { key: ["a"], ttlMs: 1 } } as never),
    TypeError,
    "outcome",
  );
});

virtualTest(
  "a debounced job that fails after its successor's enqueue is not reported as kept",
  async (client) => {
    const deduplication = { id: "page", until: "started", replace: true } as const;
    const options = { deduplication, group: "page", backoffScheduleMs: [] };
    const failed: unknown[] = [];
    await client.queue().enqueue("old", { ...options, outcome: { key: "old", ttlMs: 60_000 } });
    void client.queue().listen(async (message) => {
      if (message === "old") {
        await client.queue().enqueue("new", { ...options, outcome: { key: "new", ttlMs: 60_000 } });
      }
      throw new Error("expected");
    }, {
      onError() {},
      onFailed: (_, { message }) => failed.push(message),
    });
    assertEquals((await client.waitForOutcome("old")).state, "cancelled");
    assertEquals((await client.waitForOutcome("new")).state, "failed");
    await client.queue().stats();
    assertEquals(failed, ["new"]);
    await client.close();
  },
);

virtualTest(
  "getOutcomes returns each key's outcome in order, and throws instead of leaving one out",
  async (client) => {
    const [first, second] = [await enqueue(client, "b"), await enqueue(client, "a")];
    await client.queue().cancel(second.id);
    const outcomes = await client.getOutcomes(["b", "a", "b"]);
    assertEquals(outcomes.map(({ id, state }) => [id, state]), [
      [first.id, "pending"],
      [second.id, "cancelled"],
      [first.id, "pending"],
    ]);
    assertEquals(await client.getOutcomes([]), []);
    await client.put("text", "1");
    for (const [key, reason] of [["missing", "keyNotFound"], ["text", "notOutcome"]] as const) {
      assertEquals(
        (await assertRejects(() => client.getOutcomes(["a", key]), RejectedError, `"${key}"`)).reason,
        reason,
      );
    }
  },
);

virtualTest(
  "a job with after runs on an idle worker once its children have ended",
  async (root, _, store) => {
    const client = root.database("shop");
    const keys = [["runs", 0], ["runs", 1]];
    const transaction = client.atomic();
    keys.forEach((key, at) => transaction.enqueue("jobs", at, { outcome: { key, ttlMs: 60_000 } }));
    const outcome = { key: ["runs", "all"], ttlMs: 60_000 };
    void client.queue("jobs").listen(async (message) => {
      if (message === "parent") return (await client.getOutcomes(keys)).map(({ state }) => state);
      await store.pass(100);
      if (message === 1) throw new NonRetryableError("no");
    }, { onError() {} });
    await transaction.enqueue("jobs", "parent", { after: { keys, timeoutMs: 86_400_000 }, outcome }).commit();
    assertEquals(getResult(await client.waitForOutcome(outcome.key, { timeoutMs: 200 })), [
      "completed",
      "failed",
    ]);
    await root.close();
  },
);

virtualTest("after needs keys and a timeout, and excludes what would contradict it", async (client, host) => {
  await enqueue(client, "key");
  const after = { keys: ["key"], timeoutMs: 1_000 };
  const cases: [unknown, string][] = [
    [{ after: null }, "after"],
    [{ after: { keys: "key", timeoutMs: 1 } }, "after.keys must be an array"],
    [{ after: { ...after, keys: Array(1_001).fill("key") } }, "at most 1000 items, got 1001"],
    [
      { after: { ...after, keys: ["key", "k".repeat(513)] } },
      "after.keys[1] must be 1 to 512 bytes, got 513",
    ],
    ...[undefined, 0, NaN, Infinity].map((
      timeoutMs,
    ): [unknown, string] => [{ after: { keys: [], timeoutMs } }, "after.timeoutMs"]),
    [{ after, delayMs: 0 }, "cannot have a delay"],
    [{ after, deduplication: { id: "d", until: "started", replace: true } }, "omit replace"],
    [{ after, outcome: { key: "key", ttlMs: 1 } }, 'own outcome key "key"'],
  ];
  for (const [options, text] of cases) {
    await assertRejects(() => client.queue().enqueue(1, options as never), RequestError, text);
  }
  const transaction = client.atomic();
  for (const _ of range(11)) {
    transaction.enqueue("jobs", 1, { after: { ...after, keys: Array(1_000).fill("key") } });
  }
  await assertRejects(() => transaction.commit(), RequestError, "10000 keys together, got 11000");
  const kv = new Kv(new RpcCalls(host.rpc, host), "default");
  await assertRejects(() => kv.enqueue(1, { after } as never), TypeError, "after");
});

virtualTest("cancel with a state leaves a job in another state alone", async (client) => {
  const { id } = await enqueue(client, "key");
  await assertRejects(() => client.queue().cancel(id, { state: undefined }), RequestError, "state must be");
  assertEquals(await client.queue().cancel(id, { state: "failed" }), false);
  assertObjectMatch((await client.queue().get(id))!, { outcomeKey: "key", lapses: 0 });
  assertEquals(await client.queue().cancel(id, { state: "ready" }), true);
});

virtualTest("an empty outcome prefix or key is refused by name", async (client) => {
  const enqueuing = client.queue("jobs").enqueue(1, { outcome: { prefix: "", ttlMs: 1 } });
  await assertRejects(() => enqueuing, RequestError, "outcome.prefix must be 1 to 2048 bytes, got 0");
  await assertRejects(() => enqueue(client, ""), RequestError, "outcome.key must be 1 to 2070 bytes, got 0");
});
