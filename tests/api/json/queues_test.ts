/** Long polls, scopes and paging of the queue operations. `contract_test.ts` calls each of them. */
import { assert, assertEquals, assertMatch, assertObjectMatch, assertRejects } from "@std/assert";
import { connect, ForbiddenError, RequestError, RpcClient } from "../../../src/client/mod.ts";
import { Converters } from "../../../src/api/http/limits/slicing.ts";
import { errorReply } from "../../../src/api/json/errors.ts";
import { createQueueOperations } from "../../../src/api/json/queues.ts";
import { ApiRequest, type RequestParts } from "../../../src/api/json/request.ts";
import { createOutput, TestRequest } from "../../support/api/test_request.ts";
import { FakeNode } from "../../support/service/fake_node.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import { testOnLoopback } from "../../support/loopback.ts";
import { consumeFields, encodeStoreCommand } from "../../support/kv/store_commands.ts";
import { ApiCluster } from "../../support/api/api_cluster.ts";

function waitForPolls(cluster: ApiCluster, count: number) {
  return eventually(
    `${count} long polls`,
    WAIT_TIMEOUT_MS,
    async () => (await (await cluster.send("GET /metrics")).text()).includes(`\ndrafty_watches ${count}\n`),
  );
}

testOnLoopback(
  "a long poll ends with a message, its timeout, a disconnect or the node's shutdown",
  async () => {
    await using cluster = await ApiCluster.start();
    const claim = (json = {}) => cluster.json("POST /v1/queues/shop/mail/claim", { as: "shop", json });
    for (const wait_ms of [0, 50]) assertEquals(await claim({ wait_ms }), { message: null });
    await waitForPolls(cluster, 0);
    const gone = new AbortController();
    const abandoned = fetch(
      `http://127.0.0.1:${cluster.config.nodes[0]?.httpPort}/v1/queues/shop/mail/claim`,
      {
        method: "POST",
        headers: { authorization: "Bearer shop-token" },
        signal: gone.signal,
      },
    ).catch(() => {});
    await waitForPolls(cluster, 1);
    await using client = await connect(`127.0.0.1:${cluster.config.nodes[0]?.clientPort}`, {
      token: "admin-token",
      timeoutMs: WAIT_TIMEOUT_MS,
    });
    const countListings = () => client.database("drafty.queues").count();
    await eventually("the poll's listing", WAIT_TIMEOUT_MS, async () => await countListings() === 1);
    gone.abort();
    await abandoned;
    // The poll is delisted before its listing would expire, which takes 20 s.
    await eventually("the delisting", 15_000, async () => await countListings() === 0);
    assertEquals((await cluster.send("GET /v1/watch?db=drafty.queues")).status, 400);
    await cluster.json("POST /v1/queues/shop/mail/messages", { json: { json: "not for the departed" } });
    assertEquals((await claim({ ttl_ms: 600_000 })).message.attempt, 1);
    await waitForPolls(cluster, 0);

    const polls = [claim(), claim()];
    await waitForPolls(cluster, 2);
    const json = "x".repeat(60_000);
    await cluster.json("POST /v1/queues/shop/mail/messages", { json: { json } });
    assertEquals((await Promise.race(polls)).message.json, json);
    await waitForPolls(cluster, 1);
    await cluster.stop(1);
    assertEquals((await Promise.all(polls)).filter(({ message }) => message === null).length, 1);
  },
);

testOnLoopback("a scoped token lists only its own queues and messages", async () => {
  await using cluster = await ApiCluster.start();
  for (const [json, name] of ["bank", "shop/a", "shop/a", "shop/b", "zoo"].entries()) {
    await cluster.json(`POST /v1/queues/${name}/messages`, { json: { json } });
  }
  const as = "shop";
  const { queues } = await cluster.json("GET /v1/queues", { as });
  assertEquals(queues.map(({ name }: { name: string }) => name), ["shop/a", "shop/b"]);
  const list = (cursor: string) =>
    cluster.json(`GET /v1/queues/shop/a/messages?state=ready&limit=1&cursor=${cursor}`, { as });
  const first = await list("");
  assertMatch((await list("00")).error, /^cursor must be/);
  const second = await list(first.cursor);
  // A cursor cannot reach the queues before or after this one.
  assertEquals((await list("9999-00")).messages, first.messages);
  assertEquals((await list("9999-ff&reverse")).messages, second.messages);
  assertEquals([first.messages[0].json, second.messages[0].json, second.cursor], [1, 2, null]);
  const newest = await list("&reverse");
  const older = await list(`${newest.cursor}&reverse`);
  assertEquals([newest.messages[0].json, older.messages[0].json, older.cursor], [2, 1, null]);
  for (let json = 0; json < 20; json++) {
    await cluster.json("POST /v1/queues/long/messages", { json: { json } });
  }
  const listAll = async (reverse: boolean) =>
    (await cluster.json(`GET /v1/queues/long/messages?state=ready&reverse=${reverse}`)).messages;
  assertEquals(await listAll(true), (await listAll(false)).toReversed());
  const lookUp = (name: string) =>
    cluster.json(`GET /v1/queues/${name}/messages/${first.messages[0].id}`, { as });
  assertObjectMatch(await lookUp("shop/a"), { ...first.messages[0], outcome_key: null, lapses: 0 });
  assertEquals([(await lookUp("shop/b")).code, (await lookUp("bank")).code], ["notFound", "forbidden"]);
  assertEquals((await cluster.json("GET /v1/queues/shop/a/messages/mistyped", { as })).code, "notFound");
  const json = { json: 1, keys_if_undelivered: ["bank/pin"] };
  assertEquals((await cluster.json("POST /v1/queues/shop/a/messages", { as, json })).code, "forbidden");
});

testOnLoopback("an operation that names a tenant reads or changes only that tenant", async () => {
  await using cluster = await ApiCluster.start();
  const post = (action: string, json: object) => cluster.json(`POST /v1/queues/q/${action}`, { json });
  const get = (path: string) => cluster.json(`GET /v1/queues/q/${path}`);
  for (const tenant of ["a", "b", undefined]) {
    for (const json of [1, 2]) await post("messages", { json, tenant, group: "g" });
    const { message } = await post("claim", {});
    assertEquals(message.tenant, tenant ?? null);
    await post("fail", { receipt: message.receipt, retry: false });
  }
  for (const tenant of ["", null, 7]) {
    for (const action of ["purge", "retry-all", "pause", "resume", "configure"]) {
      const { error } = await post(action, { tenant, ...action === "purge" && { state: "all" } });
      assertMatch(error, /^tenant must be a non-empty string/);
    }
  }
  assertMatch((await get("messages?state=ready&tenant=")).error, /^tenant must be a non-empty string/);
  assertMatch((await post("configure", { max_jobs: 1 })).error, /^a queue has no max_jobs/);
  assertMatch(
    (await post("configure", { tenant: "a", group_concurrency: 1 })).error,
    /^a tenant has no group/,
  );

  await post("configure", { tenant_concurrency: 3 });
  await post("configure", { tenant: "a", max_jobs: 2 });
  assertEquals((await post("messages", { json: 3, tenant: "a" })).reason, "tenantFull");
  await post("pause", { tenant: "a", for_ms: 3_600_000 });
  assertEquals(await get("settings?tenant=a"), {
    concurrency: 3,
    rate_limit: null,
    max_jobs: 2,
    is_paused: true,
  });
  const { paused_until, is_full, ready } = await get("stats?tenant=a");
  assertEquals(
    [Math.round((Date.parse(paused_until) - Date.now()) / 3_600_000), is_full, ready],
    [1, true, 1],
  );
  const queue = await get("stats");
  assertEquals([queue.is_paused, queue.paused_tenants, queue.full_tenants, queue.failed], [false, 1, 1, 3]);
  const tenantsOf = (items: { tenant: string | null }[]) => items.map(({ tenant }) => tenant).sort();
  assertEquals(tenantsOf((await get("groups")).groups), ["a", "b", null]);
  assertEquals(tenantsOf((await get("groups?tenant=b")).groups), ["b"]);
  assertEquals(tenantsOf((await get("messages?state=ready&tenant=b&group=g")).messages), ["b"]);
  assertEquals(tenantsOf((await get("messages?state=ready&group=g")).messages), [null]);

  assertEquals(await post("retry-all", { tenant: "b" }), { count: 1 });
  assertEquals([(await get("tenants")).tenants.length, (await get("tenants?held")).tenants.length], [2, 1]);
  await post("resume", { tenant: "a" });
  assertEquals((await get("stats")).paused_tenants, 0);
  const purge = { json: { tenant: "a", state: "all" }, headers: { "Idempotency-Key": "once" } };
  for (const _ of [1, 2]) {
    assertEquals(await cluster.json("POST /v1/queues/q/purge", purge), { count: 2 });
    await post("messages", { json: 4, tenant: "a" });
  }
  assertEquals(tenantsOf((await get("messages?state=ready")).messages), ["a", "a", "b", "b", null]);
});

testOnLoopback("an update or a replacing duplicate changes a job until it is claimed", async () => {
  await using cluster = await ApiCluster.start();
  const post = (action: string, json: object) => cluster.json(`POST /v1/queues/q/${action}`, { json });
  const deduplication = { id: "d", until: "started", replace: true };
  const { id } = await post("messages", { json: 1, deduplication });
  assertEquals(await post("messages", { json: 2, deduplication }), { id, is_duplicate: true });
  assertEquals((await cluster.json(`GET /v1/queues/q/messages/${id}`)).json, 2);
  assertEquals(await post("update", { id, json: 3 }), { id });
  assertEquals((await post("claim", {})).message.json, 3);
  assertEquals((await post("update", { id, json: 4 })).code, "notFound");
});

testOnLoopback(
  "a JSON worker gets plain data without its undefined fields, and can fail it for good",
  async () => {
    await using cluster = await ApiCluster.start();
    await using client = await connect({
      servers: cluster.servers,
      token: "admin-token",
      timeoutMs: WAIT_TIMEOUT_MS,
    });
    await client.queue("mail").enqueue({ cc: undefined, to: ["ada", undefined], bcc: undefined });
    const { message: { json, receipt } } = await cluster.json("POST /v1/queues/mail/claim", { json: {} });
    assertEquals(json, { to: ["ada", null] });
    await cluster.json("POST /v1/queues/mail/fail", { json: { receipt, retry: false } });
    const { failed, delayed, failed_attempts } = await cluster.json("GET /v1/queues/mail/stats");
    assertEquals([failed, delayed, failed_attempts], [1, 0, 1]);
  },
);

testOnLoopback("a JSON worker puts a job of the largest size off, and its status can be read", async () => {
  await using cluster = await ApiCluster.start();
  const post = (action: string, json: object) => cluster.json(`POST /v1/queues/hooks/${action}`, { json });
  const json = "x".repeat(262_000);
  const { id } = await post("messages", { json, delay_ms: -0.5, backoff_schedule_ms: [36_000_000.5] });
  const { receipt } = (await post("claim", {})).message;
  assertMatch((await post("postpone", { receipt })).error, /^delay_ms must be a number/);
  await post("postpone", { receipt, delay_ms: 7_200_000 });
  assertEquals((await post("acknowledge", { receipt })).code, "claimLost");
  const { time, enqueued_at, checksum: _, ...status } = await cluster.json(
    `GET /v1/queues/hooks/messages/${id}`,
  );
  assertEquals(status, {
    outcome_key: null,
    lapses: 0,
    waits_for: { reason: "delay", text: "It waits for its delay to end." },
    id,
    state: "delayed",
    tenant: null,
    group: null,
    priority: 0,
    attempts: 0,
    error: null,
    json,
  });
  assertEquals(Math.round((Date.parse(time) - Date.parse(enqueued_at)) / 3_600_000), 2);
  const metrics = await (await cluster.send("GET /metrics")).text();
  const read = (name: string) => Number(new RegExp(`^drafty_${name}\\S* (.*)`, "m").exec(metrics)?.[1]);
  assertEquals(Math.floor(read("queue_used_bytes") / 1_000), 262);
  assertEquals((read("queue_limit_bytes") / read("quota_bytes")).toFixed(2), "0.58");
});

testOnLoopback("a running job is found by its deduplication id, with its times", async () => {
  await using cluster = await ApiCluster.start();
  const post = (action: string, json: object) => cluster.json(`POST /v1/queues/q/${action}`, { json });
  const get = (path: string) => cluster.json(`GET /v1/queues/q/${path}`);
  const deduplication = { id: "a/b", until: "finished" };
  const { id } = await post("messages", { json: 1, tenant: "t", deduplication });
  assertEquals((await get("stats")).claim_age_ms, null);
  const { enqueued_at } = (await post("claim", {})).message;
  const found = await get("find?deduplication_id=a%2Fb&tenant=t");
  assertEquals(found, await get(`messages/${id}`));
  assertEquals([found.state, found.enqueued_at], ["claimed", enqueued_at]);
  assert(Date.parse(enqueued_at) <= Date.parse(found.time));
  assertEquals(typeof (await get("stats")).claim_age_ms, "number");
  assertEquals(
    (await get("find?deduplication_id=a%2Fb")).error,
    'no job without a tenant holds the deduplication id "a/b"',
  );
});

testOnLoopback("a retry with a state leaves a job in another state alone", async () => {
  await using cluster = await ApiCluster.start();
  const post = (action: string, json: object) => cluster.json(`POST /v1/queues/q/${action}`, { json });
  const { id } = await post("messages", { json: 1 });
  await post("fail", { receipt: (await post("claim", {})).message.receipt, retry: false });
  assertEquals((await post("retry", { id, state: "delayed" })).error, `the queue has no delayed job ${id}`);
  assertEquals(await post("retry", { id, state: "failed" }), { id });
});

testOnLoopback("a cursor leaves out the messages that were added after the first page", async () => {
  await using cluster = await ApiCluster.start();
  const enqueue = (json: unknown) => cluster.json("POST /v1/queues/mail/messages", { json: { json } });
  for (const number of [1, 2, 3]) await enqueue(number);
  const seen = [];
  for (let cursor = ""; cursor !== null && seen.length < 10;) {
    const page = await cluster.json(`GET /v1/queues/mail/messages?state=ready&limit=1&cursor=${cursor}`);
    seen.push(page.messages[0].json);
    cursor = page.cursor;
    await enqueue("new");
  }
  assertEquals(seen, [1, 2, 3]);
});

testOnLoopback("a node sends a small job with its claim, and a large one when it is read", async () => {
  await using cluster = await ApiCluster.start();
  using rpc = new RpcClient({ servers: cluster.servers, token: "admin-token", timeoutMs: WAIT_TIMEOUT_MS });
  for (const [length, carriedCount] of [[200, 1], [100_000, undefined]]) {
    await cluster.json("POST /v1/queues/k/messages", { json: { json: "x".repeat(length!) } });
    const { messages } = await rpc.submit(encodeStoreCommand("consume", consumeFields({ ttlMs: 600_000 })));
    assertEquals(messages?.length, carriedCount);
  }
});

testOnLoopback("a purge deletes the messages of every state only when it is asked to", async () => {
  await using cluster = await ApiCluster.start();
  const purge = (json?: object) => cluster.json("POST /v1/queues/mail/purge", { json });
  for (const delay_ms of [0, 0, 600_000, 600_000]) {
    await cluster.json("POST /v1/queues/mail/messages", { json: { json: "job", delay_ms } });
  }
  for (const body of [undefined, { state: undefined }, { state: null }, { state: "" }]) {
    assertMatch(JSON.stringify(await purge(body)), /state must be one of ready, .*, all, got /);
  }
  assertEquals(await purge({ state: "failed" }), { count: 0 });
  assertEquals(await purge({ state: "all" }), { count: 4 });
});

/** The operations on one queue, without a transport. Each log entry takes a millisecond of the cluster's time. */
function openVirtualQueue() {
  const node = new FakeNode();
  const caller = { store: node.createService() };
  const operations = createQueueOperations(() => 0);
  const call = async (id: string, json: object) => {
    const operation = operations.find((each) => each.id === id)!;
    const request = new ApiRequest({
      caller,
      converter: new Converters(() => 0).forRequest(new TestRequest()),
      pathParameters: ["mail"],
      query: "",
      header: () => undefined,
      body: new TextEncoder().encode(JSON.stringify(json)),
      chargeBytes() {},
      output: createOutput(),
    } as unknown as RequestParts, operation.parameters ?? []);
    assert(!("open" in operation));
    const reply = "poll" in operation
      ? operation.poll(request, new AbortController().signal)
      : operation.handle(request);
    const { status, body } = await Promise.resolve(reply).catch(errorReply);
    return { status, ...JSON.parse(new TextDecoder().decode(body)) };
  };
  const pass = (ms: number) => {
    const index = node.store.lastApplied += ms;
    node.store.machine.advanceTime({ index, timeMs: 1, elapsedMs: index });
  };
  const countClaimed = () => node.store.machine.reportQueues().queues[0]?.claimed;
  return { node, call, pass, countClaimed };
}

Deno.test("a claim that fails between its write and its read admits it, and loses no message", async () => {
  const { node, call, pass, countClaimed } = openVirtualQueue();
  const { id } = await call("enqueueMessage", { json: "job", backoff_schedule_ms: [] });
  node.onFlush = () => node.cannotServe = true;
  const { status, code, outcome, error } = await call("claimMessage", { ttl_ms: 5_000 });
  assertEquals([status, code, outcome, countClaimed()], [504, "outcomeUnknown", "unknown", 1]);
  assertMatch(error, /after claiming a job/);
  node.onFlush = () => {};
  node.cannotServe = false;
  pass(5_001);
  const { message } = await call("claimMessage", {});
  assertEquals([message.id, message.attempt], [id, 2]);
});

Deno.test("a claim lapses after 30 s unless it is extended, and a second lapse marks a suspect", async () => {
  const { call, pass, countClaimed } = openVirtualQueue();
  await call("enqueueMessage", { json: "job" });
  const { receipt } = (await call("claimMessage", {})).message;
  pass(29_000);
  await call("extendMessage", { receipt });
  pass(29_000);
  assertEquals(countClaimed(), 1);
  for (const [ms, isSuspect] of [[2_000, false], [31_000, true]] as const) {
    pass(ms);
    assertEquals(countClaimed(), 0);
    assertEquals((await call("claimMessage", {})).message.suspect, isSuspect);
  }
  const { status, code } = await call("extendMessage", { receipt });
  assertEquals([status, code], [409, "claimLost"]);
});

testOnLoopback(
  "a scoped token changes a job in one write, if it may write the dead-letter keys",
  async () => {
    await using cluster = await ApiCluster.start();
    const address = `127.0.0.1:${cluster.config.nodes[0]?.clientPort}`;
    await using admin = await connect(address, { token: "admin-token", timeoutMs: WAIT_TIMEOUT_MS });
    await using shop = await connect(address, { token: "shop-token", timeoutMs: WAIT_TIMEOUT_MS });
    const queue = shop.queue("shop/mail");
    const enqueue = async (key: string) =>
      (await admin.queue("shop/mail").enqueue("old", { keysIfUndelivered: [key] })).id;
    const [own, foreign] = [await enqueue("shop/dead"), await enqueue("bank/dead")];
    const update = (id: string, key: string) =>
      cluster.send(`POST /v1/queues/shop/mail/update`, {
        as: "shop",
        headers: { "idempotency-key": key },
        json: { id, json: "new" },
      });

    assertEquals(await (await update(own, "first")).json(), { id: own });
    assertEquals(await Promise.all([queue.update(own, "newer"), queue.cancel(own)]), [true, true]);
    assertEquals(await (await update(own, "first")).json(), { id: own });

    await assertRejects(() => queue.update(foreign, "new"), ForbiddenError, '"bank/dead"');
    const refusal = await update(foreign, "second");
    assertEquals([refusal.status, (await refusal.json()).code], [403, "forbidden"]);
    assertEquals((await queue.get(foreign))?.message, "old");
  },
);

testOnLoopback("of two changes that have read the same payload, only one takes effect", async () => {
  await using cluster = await ApiCluster.start();
  await using client = await connect({ servers: cluster.servers, token: "admin-token" });
  // A scoped token's command is encoded again by the node.
  const update = (json: object) => cluster.send("POST /v1/queues/shop/mail/update", { as: "shop", json });
  const queue = client.queue("shop/mail");
  const { id } = await queue.enqueue("old");
  const { checksum } = await cluster.json(`GET /v1/queues/shop/mail/messages/${id}`);
  assertEquals((await queue.get(id))?.checksum, checksum);
  const [response, isUpdated] = await Promise.all([
    update({ id, json: "HTTP's", if_checksum: checksum }),
    queue.update(id, "the library's", { ifChecksum: checksum }),
  ]);
  await response.body?.cancel();
  const job = await queue.get(id);
  assertEquals([response.status, job?.message], isUpdated ? [412, "the library's"] : [200, "HTTP's"]);

  assertEquals(await queue.update(id, "late", { ifChecksum: checksum }), false);
  assertEquals((await (await update({ id, json: 1, if_checksum: checksum })).json()).code, "conditionFailed");
  assertEquals((await (await update({ id, json: 1, if_checksum: null })).json()).code, "badRequest");
  const absent = undefined as unknown as string;
  await assertRejects(() => queue.update(id, "blind", { ifChecksum: absent }), RequestError, "ifChecksum");
  assertEquals(await queue.update(id, "newest", { ifChecksum: job!.checksum }), true);
});

testOnLoopback("a queue's backlog leaves out the jobs that are held back, and nothing else", async () => {
  await using cluster = await ApiCluster.start();
  await using client = await connect({ servers: cluster.servers, token: "admin-token" });
  const queue = client.queue("mail");
  const hasBacklog = async () => (await cluster.json("GET /v1/queues/mail/stats")).backlog_age_ms !== null;
  const answers = [];
  for (
    const step of [
      () => queue.enqueue(1, { tenant: "a" }),
      () => queue.tenant("empty").pause(),
      () => queue.tenant("a").pause(),
      () => queue.enqueue(2, { tenant: "b" }),
      () => queue.pause(),
    ]
  ) answers.push(await step().then(hasBacklog));
  assertEquals(answers, [true, true, false, true, false]);
});

testOnLoopback(
  "a worker records a result, and completes or fences a transaction with its receipt",
  async () => {
    await using cluster = await ApiCluster.start();
    for (const [query, as] of [["", "shop"], ["?db=d", "admin"]]) {
      const post = (path: string, json: unknown) => cluster.json(`POST /v1/${path}${query}`, { as, json });
      const read = (key: string) => cluster.json(`GET /v1/kv/${key}${query}`, { as });
      const outcome = { key: "shop/run", ttl_ms: 60_000 };
      const start = async () => {
        const { id, outcome_key } = await post("queues/shop%2Fmail/messages", { json: 1, outcome });
        assertEquals(outcome_key, query ? ["shop", "run"] : "shop/run");
        assertEquals(await read("shop/run"), { state: "pending", id, queue: "shop/mail" });
        const { receipt } = (await post("queues/shop%2Fmail/claim", {})).message;
        return { id, receipt, claim: { queue: "shop/mail", receipt } };
      };
      for (const result of [undefined, null, { result: "é" }, "x".repeat(300_000)]) {
        for (const path of ["queues/shop%2Fmail/acknowledge", "txn"]) {
          const { id, receipt, claim } = await start();
          await post(path, path === "txn" ? { complete: { ...claim, result } } : { receipt, result });
          const { resultError, ...recorded } = await read("shop/run");
          const isTooLarge = typeof result === "string";
          assertEquals(
            [recorded.state, recorded.id, recorded.result],
            ["completed", id, isTooLarge ? undefined : result],
          );
          assertEquals(/at most 262144 bytes/.test(resultError), isTooLarge);
        }
      }
      const large = (JSON as unknown as { rawJSON(text: string): unknown }).rawJSON("1234567890123456789");
      for (const path of ["queues/shop%2Fmail/acknowledge", "txn"]) {
        const { receipt, claim } = await start();
        const result = { id: large };
        const writes = [{ set: "shop/id", json: large }];
        assertEquals((await post("txn", { complete: { ...claim, result }, writes })).code, "badRequest");
        await post(path, path === "txn" ? { complete: { ...claim, result } } : { receipt, result });
        assertMatch((await read("shop/run")).resultError, /1234567890123456789 at .*result\.id would become/);
      }

      const { claim } = await start();
      const writes = [{ sum: "shop/sold", u64: 1 }];
      assertEquals((await post("txn", { writes, fence: claim })).sums, ["1"]);
      const checks = [{ key: "shop/sold", version: null }];
      assertEquals((await post("txn", { checks, writes, complete: claim })).code, "conditionFailed");
      for (
        const bad of [null, {}, { ...claim, receipt: "7" }, { ...claim, queue: "" }, { ...claim, results: 1 }]
      ) {
        for (const name of ["fence", "complete"]) {
          assertEquals(
            (await post("txn", { writes, [name]: bad })).code,
            "badRequest",
          );
        }
      }
      assertEquals((await post("txn", { writes, fence: { ...claim, result: 1 } })).code, "badRequest");
      assertEquals((await post("txn", { writes, complete: claim })).sums, ["2"]);
      for (const name of ["fence", "complete"]) {
        const { code, outcome } = await post("txn", { writes, [name]: claim });
        assertEquals([code, outcome], ["claimLost", "not_done"]);
      }
      const own = await post("queues/shop%2Fown/messages", {
        json: 1,
        outcome: { prefix: "shop/", ttl_ms: 1 },
      });
      assertEquals(own.outcome_key, query ? ["shop", own.id] : `shop/${own.id}`);
      assertEquals((await read(`shop/${own.id}`)).id, own.id);
      const both = { ...outcome, prefix: "shop/" };
      for (
        const bad of [null, "key", { key: "shop/run" }, { ttl_ms: 1 }, { key: "shop/run", ttlMs: 1 }, both]
      ) {
        const { code, error } = await post("queues/shop%2Fmail/messages", { json: 1, outcome: bad });
        assertEquals([code, error.startsWith("outcome")], ["badRequest", true], error);
      }
    }
    const post = (path: string, json: unknown) => cluster.json(`POST /v1/${path}`, { as: "shop", json });
    // The prefix starts this token's scope, but keys such as "shop0…" are under it too.
    const outside = { json: 1, outcome: { prefix: "shop", ttl_ms: 1 } };
    assertEquals((await post("queues/shop%2Fmail/messages", outside)).code, "forbidden");
    const outcome = { key: "other/run", ttl_ms: 1 };
    assertEquals((await post("queues/shop%2Fmail/messages", { json: 1, outcome })).code, "forbidden");
    assertEquals(
      (await post("txn", { complete: { queue: "other", receipt: `${"0".repeat(20)}-1` } })).code,
      "forbidden",
    );
  },
);

testOnLoopback(
  "a job waits for outcomes in its token's scope, and is cancelled only in a given state",
  async () => {
    await using cluster = await ApiCluster.start();
    const post = (path: string, json: unknown, as = "shop") =>
      cluster.json(`POST /v1/queues/shop%2F${path}`, { as, json });
    const child = await post("a/messages", { json: 1, outcome: { key: "shop/child", ttl_ms: 1 } });
    await post("b/messages", { json: 1, outcome: { key: "bank/child", ttl_ms: 1 } }, "admin");
    const after = { keys: ["shop/child"], timeout_ms: 60_000 };
    const refused = [
      [{ after: { ...after, keys: ["bank/child"] } }, "forbidden", "permission denied"],
      [{ after: { ...after, keys: ["shop/typo"] } }, "rejected", '"shop/typo" does not'],
      [{ after: { keys: after.keys } }, "badRequest", "after.timeout_ms"],
      [{ after: { timeout_ms: 1 } }, "badRequest", "after.keys"],
      [{ after, delay_ms: 1 }, "badRequest", "cannot have a delay"],
    ] as const;
    for (const [fields, expected, text] of refused) {
      const { code, error } = await post("b/messages", { json: 1, ...fields });
      assertEquals([code, error.includes(text)], [expected, true], error);
    }
    const { id } = await post("b/messages", { json: 1, after });
    const lookUp = () => cluster.json(`GET /v1/queues/shop%2Fb/messages/${id}`, { as: "shop" });
    assertObjectMatch(await lookUp(), {
      state: "delayed",
      waits_for: { reason: "outcomes", keys: after.keys },
    });
    assertEquals((await cluster.json("GET /v1/queues", { as: "admin" })).queues.length, 2);
    assertEquals((await post("a/cancel", { id: child.id, state: "failed" })).code, "notFound");
    await post("a/cancel", { id: child.id, state: "ready" });
    assertEquals((await lookUp()).state, "ready");
  },
);
