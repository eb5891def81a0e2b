/** JSON values, conditions, counters, initial watches, tryLock and backpressure, on virtual time. */
import { inspect } from "node:util";
import { serialize } from "node:v8";
import { encodeV8 } from "../../../src/encodings/mod.ts";
import { runInNewContext } from "node:vm";
import { assert, assertAlmostEquals, assertEquals, assertRejects, assertThrows } from "@std/assert";
import {
  Client,
  ClientError,
  CompactedError,
  KvU64,
  LockBusyError,
  OutcomeUnknownError,
  RejectedError,
  RequestError,
  RpcCalls,
  RpcClient,
  type SumBounds,
  TimeoutError,
} from "../../../src/client/mod.ts";
import { slowVirtualTest, VirtualHost, virtualTest } from "../../support/client/virtual_store.ts";
import { watchConfig } from "../../../examples/recipes/config_watcher.ts";
import { createSessions } from "../../../examples/recipes/login_sessions.ts";

virtualTest("JSON values round-trip, and lossy ones are rejected", async (client) => {
  for (const value of [{ value: "a", encoding: "bytes" }, [1], 0, false, null, "7"]) {
    for (const [handle, key] of [[client, "k"], [client.database(), ["k"]]] as const) {
      await handle.put(key, value, { json: typeof value === "string" });
      assertEquals((await handle.get(key))?.json(), value);
    }
  }
  for (
    const value of [
      NaN,
      [new Date(NaN)],
      { toJSON() {} },
      { a: new Map() },
      Promise.resolve(),
      undefined as never,
    ]
  ) {
    assertEquals((await assertRejects(() => client.put("k", value), RequestError)).reason, "notJson");
  }
});

virtualTest("an entry prints its key and value as text", async (client) => {
  const { version } = await client.put("k", "v");
  for (const format of [Deno.inspect, inspect]) {
    assertEquals(format(await client.get("k")), format({ keyText: "k", text: "v", version }));
  }
  assertEquals(JSON.stringify(await client.get("k")), JSON.stringify({ keyText: "k", text: "v", version }));
});

virtualTest("update() works on text only if it is told to", async (client) => {
  const append = (name: unknown) => `${name}-rc`;
  await client.put("k", "1.10");
  await assertRejects(() => client.update("k", append), RequestError, "{ text: true }");
  await assertRejects(
    () => client.update("k", () => 1, { text: true }),
    RequestError,
    "must return a string",
  );
  await assertRejects(
    () => client.update("k", append, { text: true, json: true }),
    RequestError,
    "exclusive",
  );
  assertEquals((await client.update("k", append, { text: true })).text, "1.10-rc");
  await assertRejects(() => client.update("k", () => ({})), RequestError, "is not JSON");
  assertEquals((await client.update("json", () => "dark", { json: true })).text, '"dark"');
});

type IsAny<T> = 0 extends 1 & T ? true : false;

// `deno task check` verifies the types.
virtualTest("update() needs no type argument, and types its text as a string", async (client) => {
  assertEquals((await client.update("n", (n = 0) => n + 1)).json(), 1);
  assertEquals((await client.update("user", (user) => ({ ...user, admin: true }))).json().admin, true);
  const shout = await client.update("text", (text = "a") => {
    false satisfies IsAny<typeof text>;
    return text.toUpperCase();
  }, { text: true });
  assertEquals(shout.text, "A");
});

virtualTest("an option of the wrong type is shown as it was written", async (client) => {
  for (
    const [options, shown] of [
      [{ ttlMs: "60" }, 'got "60"'],
      [{ ttlMs: 60n }, "got 60n"],
      [{ expiresAt: "2030-01-01" }, 'got "2030-01-01"'],
    ] as const
  ) {
    await assertRejects(() => client.put("k", "v", options as object), RequestError, shown);
  }
});

virtualTest(
  "put() stores a KvU64 as a counter, and says what to pass where it cannot be one",
  async (client) => {
    for (const store of [client, client.database()]) {
      await store.put("hits", new KvU64(41n));
      await store.atomic().sum("hits", 1n).commit();
      const entry = await store.get("hits");
      assertEquals([entry?.encoding, entry?.data], ["u64", 42n]);
      await assertRejects(
        () => store.put("k", { hits: new KvU64(1n) }),
        RequestError,
        "value.hits is a KvU64",
      );
    }
  },
);

virtualTest("JSON.rawJSON() writes a 64-bit id as JSON, and is rejected in a database", async (client) => {
  const { rawJSON } = JSON as unknown as { rawJSON(text: string): object };
  const user = { id: rawJSON("1234567890123456789") };
  await client.put("k", user);
  assertEquals((await client.get("k"))?.text, '{"id":1234567890123456789}');
  await assertRejects(() => client.database().put("k", user), RequestError, "value.id is raw JSON");
});

virtualTest("update() leaves a 64-bit counter alone", async (client) => {
  for (const store of [client, client.database()]) {
    await store.atomic().sum("hits", 7n).commit();
    await assertRejects(() => store.update("hits", (old) => old), RequestError, "increment()");
  }
});

virtualTest(
  "update() turns a plain key's JavaScript value into JSON only if nothing is lost",
  async (client) => {
    await client.put("k", { value: serialize({ at: new Date(0) }), encoding: "v8" });
    await assertRejects(() => client.update("k", (old) => old), RequestError, "no JSON form");
    await client.put("k", { value: serialize({ a: 1 }), encoding: "v8" });
    await client.update<object>("k", (old) => ({ ...old, b: 2 }));
    assertEquals(new TextDecoder().decode((await client.get("k"))?.value), '{"a":1,"b":2}');
  },
);

virtualTest("a database's numbers, bytes and optional fields can be read as text", async (client) => {
  const shop = client.database("shop");
  for (
    const [value, text] of [
      [2n ** 64n, "18446744073709551616"],
      [Uint8Array.of(97), "a"],
      [{
        a: 1,
        b: undefined,
      }, '{"a":1}'],
    ]
  ) {
    await shop.put("k", { value: encodeV8(value), encoding: "v8" });
    assertEquals((await shop.get("k"))?.text, text);
  }
});

virtualTest("a versionstamp's prefix can end in a slash, but a range's bounds cannot", async (client) => {
  const site = client.database("site");
  await site.atomic().setVersionstamped("docs/", "page").commit();
  for (const range of [{ start: "docs/" }, { end: "docs/" }]) {
    await assertRejects(() => site.deleteRange(range), RequestError, "ends in a slash");
  }
  assertEquals((await site.list({ prefix: ["docs"] }).toArray()).map(({ keyTuple }) => keyTuple.length), [2]);
});

virtualTest("dates and objects from another realm are accepted", async (client) => {
  const foreign = runInNewContext("({ at: new Date(4e12), tags: new Set([1]) })");
  await client.database().put(["k"], foreign, { expiresAt: foreign.at });
  const entry = await client.database().get(["k"]);
  assertEquals([entry?.expiresAt, entry?.data], [new Date(4e12), { at: new Date(4e12), tags: new Set([1]) }]);
});

virtualTest("a failed condition writes nothing", async (client) => {
  const created = await client.put("k", 1, { ifAbsent: true });
  assert(created.ok);
  assert(!(await client.put("k", 2, { ifAbsent: true })).ok);
  assert((await client.put("k", 3, { ifVersion: created.version })).ok);
  assert(!(await client.delete("k", { ifVersion: created.version })).ok);
  await assertRejects(() => client.delete("k", { ifVersion: undefined }), RequestError);
  assertEquals((await client.get("k"))?.json(), 3);
});

virtualTest(
  "getMany() preserves order across batches, and every read can be stale",
  async (client, _, store) => {
    await client.put("12", 12);
    const modes = new Set<string>();
    store.onRequest = (request) => request.type === "QueryRequest" && modes.add(request.mode);
    const keys = Array.from({ length: 25 }, (_, i) => `${i}`);
    const entries = await client.getMany(keys, { stale: true });
    assertEquals(entries.map((entry) => entry?.text), keys.map((key) => key === "12" ? key : undefined));
    await client.list({}, { stale: true }).toArray();
    await client.count({}, { stale: true, at: undefined });
    assertEquals([...modes], ["stale"]);
  },
);

virtualTest(
  "get() returns what a range read does, in any database, until the key expires",
  async (client, _, store) => {
    for (const [database, key] of [[client, "k"], [client.database("shop"), ["k"]]] as const) {
      assertEquals(await database.get(key), undefined);
      for (const value of ["small", "large".repeat(10_000)]) {
        for (const options of [{}, { expiresAt: new Date(2e12) }, { ttlMs: 5_000 }]) {
          const { version } = await database.put(key, value, options);
          const [entry, [expected]] = await Promise.all([database.get(key), database.getMany([key])]);
          assertEquals([entry?.text, entry?.version], [value, version]);
          assertEquals({ ...entry }, { ...expected });
        }
      }
      await new Promise<void>((resolve) => store.events.after(6_000, resolve));
      await client.put("tick", "");
      assertEquals(await database.get(key), undefined);
    }
  },
);

virtualTest("get() is unaffected by later changes to the key's buffer", async (client) => {
  await client.put("a", "1");
  const key = Uint8Array.of(0x61);
  const entry = client.get(key);
  key.fill(0x62);
  assertEquals((await entry)?.keyText, "a");
});

virtualTest("concurrent updates are all applied", async (client) => {
  await Promise.all([1, 2, 3, 4].map((by) => client.update<number>("n", (n = 0) => n + by)));
  assertEquals(await client.increment("n", 0), 10);
  const updated = await client.update("n", () => [1]);
  const read = await client.get("n");
  assertEquals([updated.value, updated.version, updated.json()], [read?.value, read?.version, [1]]);
});

virtualTest(
  "update() retries conflicts until its own timeout or signal, and starts no attempt after that",
  async (client, host, store) => {
    let lastAttemptMs = 0;
    const conflict = async () => {
      lastAttemptMs = host.now();
      await client.increment("n");
      return 0;
    };
    const error = await assertRejects(() => client.update("n", conflict, { timeoutMs: 2_000 }), TimeoutError);
    assertEquals([error.reason, error.mayHaveTakenEffect], ["conflict", false]);
    assertAlmostEquals(host.now(), 2_000, 10);
    assert(lastAttemptMs < 2_000);

    const stop = new AbortController();
    const updating = assertRejects(() => client.update("n", conflict, { signal: stop.signal }));
    await store.pass(20_000); // far longer than the client's timeout
    stop.abort();
    assertEquals([await updating, host.now() - lastAttemptMs < 1_000], [stop.signal.reason, true]);
  },
);

virtualTest(
  "update() completes an attempt that has started, and gives its write the whole timeout",
  async (client, host, store) => {
    const options = { timeoutMs: 300 };
    assertEquals((await client.update("n", () => store.pass(1_000).then(() => 1), options)).json(), 1);
    const startMs = host.now();
    const beforeOutage = () => store.pass(1_000).then(() => store.isDown = true);
    await assertRejects(() => client.update("n", beforeOutage, options), OutcomeUnknownError);
    assertAlmostEquals(host.now() - startMs, 1_300, 50);
  },
);

virtualTest("an aborted update() waits for its function, and writes nothing", async (client, host, store) => {
  const stop = new AbortController();
  const change = async () => {
    stop.abort();
    await store.pass(3_000);
    return 1;
  };
  assertEquals(
    await assertRejects(() => client.update("n", change, { signal: stop.signal })),
    stop.signal.reason,
  );
  assertAlmostEquals(host.now(), 3_000, 10);
  assertEquals(await client.get("n"), undefined);
});

virtualTest("increments admit exactly the limit and do not extend the TTL", async (client, host) => {
  const hit = () => client.increment("n", 1, { ttlMs: 500 });
  const counts = await Promise.all(Array.from({ length: 100 }, hit));
  assertEquals(counts.filter((count) => count <= 50).length, 50);
  for (const expected of [101, 1]) {
    await new Promise<void>((resolve) => host.after(300, resolve));
    assertEquals(await hit(), expected);
  }
});

virtualTest("overflow and non-integers are rejected without effect", async (client) => {
  for (
    const [value, by, reason] of [
      [Number.MAX_SAFE_INTEGER, 1, "outOfRange"],
      [2n ** 63n - 1n, 1n, "outOfRange"],
      [-(2n ** 63n), -1n, "outOfRange"],
      [1.5, 1, "unsupportedValue"],
      ["", 1, "unsupportedValue"],
    ] as const
  ) {
    await client.put("n", `${value}`);
    assertEquals(
      (await assertRejects(() => client.increment("n", by as number), RejectedError)).reason,
      reason,
    );
    assertEquals((await client.get("n"))?.text, `${value}`);
  }
});

virtualTest("100 buyers of one item get it once, without a conflict", async (client) => {
  await client.put("stock", "1");
  const results = await Promise.allSettled(
    Array.from(
      { length: 100 },
      (_, buyer) =>
        client.atomic().set(`orders/${buyer}`, "chair").sum("sold", 1n).sum("stock", -1n, { min: 0n })
          .commit(),
    ),
  );
  const errors = results.flatMap((result) => result.status === "rejected" ? [result.reason] : []);
  assertEquals(
    errors.map(({ name, reason, key }) => [name, reason, key]),
    Array(99).fill(["RejectedError", "outOfRange", "stock"]),
  );
  assertEquals(
    [
      (await client.get("stock"))?.text,
      (await client.get("sold"))?.data,
      await client.count({ prefix: "orders/" }),
    ],
    ["0", 1n, 1],
  );
});

virtualTest(
  "bounds are inclusive, and hold for every kind of counter and for a missing key",
  async (client) => {
    const db = client.database();
    const bigint = { value: encodeV8(0n), encoding: "v8" } as const;
    const adders = [
      (by: number, bounds: SumBounds) => db.increment(["n"], by, bounds),
      (by: number, bounds: SumBounds) => db.increment(["n"], BigInt(by), bounds),
      (by: number, bounds: SumBounds) => db.atomic().sum(["n"], BigInt(by), bounds).commit(),
    ];
    for (const add of adders) {
      for (const stored of [undefined, new TextEncoder().encode("0"), 0, bigint, new KvU64(0n)]) {
        for (
          const [by, within, beyond] of [
            [2, { max: 2 }, { max: 1n }],
            [-2, { min: -2n }, { min: -1 }],
          ] as const
        ) {
          await (stored === undefined ? db.delete(["n"]) : db.put(["n"], stored));
          const before = await db.get(["n"]);
          const { reason, key } = await assertRejects(() => add(by, beyond), RejectedError);
          assertEquals([reason, key, await db.get(["n"])], ["outOfRange", ["n"], before]);
          await add(by, within);
          assertEquals(await db.increment(["n"], 0), by);
        }
      }
    }
  },
);

virtualTest("a bound cannot widen a number's range, and an invalid one is refused", async (client) => {
  for (const sign of [1, -1]) {
    await client.put("n", `${sign * Number.MAX_SAFE_INTEGER}`);
    await assertRejects(
      () => client.increment("n", sign, { min: -(2n ** 60n), max: 2n ** 60n }),
      RejectedError,
    );
  }
  for (const bounds of [
    { min: 0.5 },
    { max: "1" },
    { max: null },
    { min: 2n ** 64n },
    { min: 2, max: 1n },
    { low: 0 },
  ]) {
    await assertRejects(() => client.increment("n", 1, bounds as SumBounds), RequestError);
    assertThrows(() => client.atomic().sum("n", 1n, bounds as SumBounds), RequestError);
  }
});

virtualTest("sum() is signed and returns its first 64 results", async (client) => {
  const operation = client.atomic().sum("max", 2n ** 64n - 1n).sum("n", 1n);
  for (let i = 0; i < 70; i++) operation.sum("n", -1n);
  const result = await operation.commit();
  assert(result.ok);
  assertEquals([result.sums.length, ...result.sums.slice(0, 4)], [64, 2n ** 64n - 1n, 1n, 0n, -1n]);
  assertEquals((await client.get("n"))?.data, -69n);
});

virtualTest(
  "a watch starts with the contents and delivers the differences after compaction",
  async (client, host) => {
    const calls = new RpcCalls(host.rpc, host);
    const subscribe = calls.subscribe.bind(calls);
    let compactedVersion = 0;
    calls.subscribe = async function* (watch, options) {
      if (watch.afterVersion >= compactedVersion) return yield* subscribe(watch, options);
      yield { events: [{ version: 0, changes: [], more: false, compactedVersion }], progressVersion: 0 };
    };
    for (const key of ["a", "b", "c"]) await client.put(key, 1);
    using watcher = new Client(calls).watch({}, { initial: true });
    await watcher.ready;
    await client.atomic().set("a", 2).delete("b").commit();
    compactedVersion = await calls.version();
    const seen: string[] = [];
    for await (const { kind, keyText, text } of watcher) {
      seen.push(`${kind} ${keyText}${text}`);
      if (kind === "deleted") await client.put("d", 3);
      if (keyText === "d") break;
    }
    assertEquals(seen, ["set a1", "set b1", "set c1", "set a2", "deleted b", "set d3"]);
    assertThrows(() => client.watch({}, { resync: true, after: watcher.resumeAfter }), RequestError);
  },
);

virtualTest(
  "exactly one concurrent tryLock() succeeds, and an outage is not reported as busy",
  async (client, host) => {
    const locks = (await Promise.all([1, 2, 3].map(() => client.tryLock("l")))).filter(Boolean);
    assertEquals(locks.length, 1);
    await assertRejects(() => client.lock("l", { timeoutMs: 0 }), LockBusyError);
    await locks[0]?.release();
    await (await client.lock("l", { timeoutMs: 0 })).release();
    host.partitioned = true;
    assertEquals(
      (await assertRejects(() => client.tryLock("l", { timeoutMs: 200 }), ClientError)).code,
      "timeout",
    );
  },
);

virtualTest("a timeout shorter than a round trip still acquires a free lock", async (client, host) => {
  const lock = await client.lock("l", { timeoutMs: 1 });
  await assertRejects(() => client.lock("l", { timeoutMs: 1 }), LockBusyError);
  assertEquals(await client.tryLock("l", { timeoutMs: 0 }), undefined);
  await lock.release();
  assertEquals(await client.lockHolder("l"), undefined);
  host.partitioned = true;
  await assertRejects(() => client.lock("l", { timeoutMs: 1 }), LockBusyError);
});

virtualTest("observe() reports leaders and vacancies", async (client) => {
  const leaders = client.observe("l");
  assertEquals(await leaders.next(), { done: false, value: undefined });
  const [elected, lock] = await Promise.all([leaders.next(), client.lock("l", { value: "a" })]);
  assertEquals(elected.value, { fencingToken: lock.fencingToken, text: "a" });
  await lock.release();
  assertEquals(await leaders.next(), { done: false, value: undefined });
  const [last] = await Promise.all([leaders.next(), leaders.return()]);
  assert(last.done);
});

virtualTest("queued writes time out only if the cluster makes no progress", async (_, host) => {
  const rpc = new RpcClient({ servers: [{ host: "virtual", port: 1 }], platform: host, timeoutMs: 300 });
  const client = new Client(new RpcCalls(rpc, host));
  await client.put("n", 0);
  host.responseDelayMs = 200;
  const burst = () => Array.from({ length: 2_100 }, () => client.increment("n", 1));
  assertEquals(Math.max(...await Promise.all(burst())), 2_100);
  host.partitioned = true;
  const startMs = host.now();
  assert((await Promise.allSettled(burst())).every(({ status }) => status === "rejected"));
  assert(host.now() - startMs < 400);
});

slowVirtualTest("a call's own timeout is a hard deadline behind a bulk load", async (client, host) => {
  await client.put("n", 0);
  host.responseDelayMs = 200;
  const load = Promise.all(Array.from({ length: 4_000 }, () => client.increment("n")));
  const startMs = host.now();
  const error = await assertRejects(() => client.put("late", "", { timeoutMs: 300 }), TimeoutError);
  assert(host.now() - startMs < 350, `it took ${host.now() - startMs} ms`);
  await load;
  assertEquals([error.mayHaveTakenEffect, await client.get("late")], [false, undefined]);
});

virtualTest("a call's own timeout bounds its requests together", async (client, host) => {
  const mail = client.queue("mail");
  const jobs = client.atomic();
  for (let n = 0; n < 1_000; n++) jobs.enqueue("mail", n, { backoffScheduleMs: [] });
  await jobs.commit();
  const stop = new AbortController();
  let failedCount = 0;
  await mail.listen(() => Promise.reject(new Error("down")), {
    concurrency: 100,
    signal: stop.signal,
    onError: () => {},
    onFailed: () => void (++failedCount === 1_000 && stop.abort()),
  });
  host.responseDelayMs = 200;
  const options = { timeoutMs: 300 };
  const calls = [
    () => mail.retryAll(options),
    () => client.dropDatabase("shop", options),
    () => client.history.enable(options),
    () => client.tryLock("a", options),
  ];
  for (const call of calls) {
    const startMs = host.now();
    await assertRejects(call, ClientError, "after 0.3 s");
    assert(host.now() - startMs < 350, `${call} took ${host.now() - startMs} ms`);
  }
});

virtualTest(
  "a list's timeout applies to each page, and a page is retried through a short outage",
  async (client, host, store) => {
    await client.atomic().set("a", 1).set("b", 2).set("c", 3).commit();
    host.responseDelayMs = 200;
    assertEquals(
      (await client.list({}, { consistent: false, pageSize: 1, timeoutMs: 300 }).toArray()).length,
      3,
    );
    const keys: string[] = [];
    for await (const { keyText } of client.list({}, { consistent: false, pageSize: 1 })) {
      keys.push(keyText);
      store.isDown = true;
      void store.pass(2_000).then(() => store.isDown = false);
    }
    assertEquals(keys, ["a", "b", "c"]);
  },
);

virtualTest(
  "a membership change with an unknown outcome takes a second timeout to look it up",
  async (client, host, store) => {
    const cluster = { leader: 1, term: 1, hasAddresses: true, clusterId: "drafty", clusterUid: "" };
    store.intercept = ({ type }) => {
      store.isDown = type === "ChangeMembersRequest";
      return { type: "MembersResponse", ...cluster, index: 1, members: [] };
    };
    await assertRejects(() => client.cluster.removeMember(2, { timeoutMs: 2_000 }), OutcomeUnknownError);
    assertAlmostEquals(host.now(), 4_000, 50);
  },
);

virtualTest(
  "a watch with initial contents starts in an outage, and continues through the next",
  async (client, host, store) => {
    const other = new VirtualHost(store).client;
    const writeDuringOutage = async (...values: string[]) => {
      host.partitioned = true;
      for (const value of values) await other.put("theme", value);
      await store.pass(30_000);
      host.partitioned = false;
    };
    void writeDuringOutage("light");
    const seen: string[] = [];
    for await (const { text } of client.watch({ keys: ["theme"] }, { initial: true })) {
      seen.push(text);
      if (text === "light") void writeDuringOutage("grey", "dark");
      if (text === "dark") break;
    }
    assertEquals(seen, ["light", "grey", "dark"]);
  },
);

virtualTest(
  "a restart that empties the watch buffer fails a watch, unless it resynchronizes",
  async (client, host, store) => {
    const watchers = [false, undefined].map((resync) =>
      client.watch({}, { initial: true, resync }).batches()
    );
    for (const batches of watchers) await batches.next();
    host.partitioned = true;
    const other = new VirtualHost(store).client;
    for (const value of ["skipped", "latest"]) await other.put("k", value);
    await store.pass(4_000);
    store.machine.restore([...store.machine.snapshot()], store.lastIndex);
    host.partitioned = false;
    await assertRejects(() => watchers[0]!.next(), CompactedError);
    assertEquals((await watchers[1]!.next()).value?.events.map(({ text }) => text), ["latest"]);
  },
);

virtualTest(
  "the config recipe loads completely, also when empty, and survives a malformed value",
  async (client) => {
    for (const db of [client, client.database()]) {
      await using empty = watchConfig(db, "c/");
      assertEquals((await empty.next()).value, {});
      await db.atomic().set("c/a", 1).set("c/b", 2).commit();
      assertEquals((await empty.next()).value, { "c/a": 1, "c/b": 2 });
      await db.put("c/c", 3);
      const errors: RequestError[] = [];
      await using configs = watchConfig(db, "c/", (error) => errors.push(error));
      assertEquals((await configs.next()).value, { "c/a": 1, "c/b": 2, "c/c": 3 });
      await db.atomic().set("c/a", new TextEncoder().encode("[1,]")).delete("c/b").commit();
      assertEquals((await configs.next()).value, { "c/a": 1, "c/c": 3 });
      assertEquals(errors.map(({ reason }) => reason), ["notJson"]);
    }
  },
);

virtualTest("touch() keeps a key past its first TTL, and revives none", async (client, host) => {
  const pass = (ms: number) => new Promise<void>((resolve) => host.after(ms, resolve));
  const { version } = await client.put("k", "v", { ttlMs: 200 });
  assert((await client.touch("k", { ttlMs: 600, ifVersion: version })).ok);
  assert(!(await client.touch("k", { ttlMs: 9_000, ifVersion: version })).ok);
  await assertRejects(() => client.touch("k", {}), RequestError);
  await pass(400);
  assertEquals((await client.get("k"))?.text, "v");
  await pass(400);
  assertEquals(await client.touch("k", { ttlMs: 600 }), { ok: false, failed: [{ key: "k", version: null }] });
});

virtualTest("a tuple's keyText names the same key", async (client) => {
  const db = client.database();
  for (
    const key of [
      ["a", "1"],
      ["a", 1],
      ["a/1"],
      ["a", ""],
      ["[1]"],
      [1n, Uint8Array.of(0, 255), true, -Infinity],
    ]
  ) {
    await db.put(key, 0);
    assertEquals((await db.get((await db.get(key))!.keyText))?.keyTuple, key);
  }
});

virtualTest(
  "the login recipe extends a session in use, and lets an idle one expire",
  async (client, host) => {
    const sessions = createSessions(client, "shop", 1_000);
    const id = await sessions.logIn("ada");
    for (const idleMs of [600, 600, 600, 1_200]) {
      await new Promise<void>((resolve) => host.after(idleMs, resolve));
      assertEquals(await sessions.authenticate(id), idleMs < 1_000 ? "ada" : undefined);
    }
  },
);

virtualTest("a TTL with a fraction is rounded up", async (client) => {
  await client.put("k", "v", { ttlMs: 60_000.25 });
  assertAlmostEquals((await client.get("k"))!.ttlMs!, 60_000, 10);
  assertEquals((await client.lease({ ttlMs: 5_000.25 })).ttlMs, 5_001);
  for (const ttlMs of [0, -0.5, NaN, "1" as never]) {
    await assertRejects(() => client.put("k", "v", { ttlMs }), RequestError, "ttlMs");
  }
});
