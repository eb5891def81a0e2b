/** Tenants, with the real client and state machine on virtual time. */
import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { QUEUE_DATABASE } from "../../../packraft/mod.ts";
import {
  type Client,
  type EnqueueOptions,
  NonRetryableError,
  QuotaExceededError,
  RequestError,
} from "../../../src/client/mod.ts";
import { virtualTest } from "../../support/client/virtual_store.ts";

/** Enqueues a job for each word, such as "a1" for tenant "a". */
async function enqueueAll(
  client: Client,
  words: string,
  options: (word: string) => EnqueueOptions = () => ({}),
) {
  const batch = client.atomic();
  for (const word of words.split(" ")) {
    batch.enqueue("default", word, { tenant: word[0] === "_" ? undefined : word[0], ...options(word) });
  }
  await batch.commit();
}

/** Starts a worker, and returns the messages that it has started so far. */
function work(client: Client, handler: (word: string) => unknown = () => {}, concurrency = 1): string[] {
  const seen: string[] = [];
  void client.queue<string>().listen((word) => (seen.push(word), handler(word)), {
    concurrency,
    onError() {},
  });
  return seen;
}

const listKeyKinds = (client: Client) =>
  Array.fromAsync(client.database(QUEUE_DATABASE).list(), ({ keyTuple }) => keyTuple[2]);

virtualTest(
  "tenants take turns, however many groups each has, and priority comes first",
  async (client, _, store) => {
    await enqueueAll(
      client,
      "ax ay az ax bx bx _1 _2 c!",
      (word) => word === "c!" ? { priority: 1 } : { group: word },
    );
    const seen = work(client);
    await store.pass(500);
    assertEquals(seen.join(" "), "c! _1 ax bx _2 ay bx az ax");
    await client.close();
  },
);

virtualTest("groups and deduplication ids belong to their tenant", async (client, _, store) => {
  const queue = client.queue<string>();
  await enqueueAll(
    client,
    "a1 b1 _1 a2",
    () => ({ group: "g", deduplication: { id: "x", until: "finished" } }),
  );
  const tenants: unknown[] = [];
  void queue.listen((_, { tenant }) => (tenants.push(tenant), store.pass(1_000)));
  await store.pass(100);
  assertEquals(tenants, ["a", "b", undefined]);
  assertEquals((await queue.groups()).map(({ tenant }) => tenant), [undefined, "a", "b"]);
  assertEquals((await queue.tenant("b").groups()).map(({ tenant }) => tenant), ["b"]);
  assertEquals(
    [await queue.purge({ group: "g" }), await queue.tenant("a").purge({ group: "g" }), await queue.purge()],
    [1, 1, 1],
  );
  await client.close();
});

virtualTest(
  "a throttled tenant holds up no other, and workers wake when its limit lifts",
  async (client, _, store) => {
    const queue = client.queue();
    await queue.configure({ concurrency: 2, tenantRateLimit: { max: 1, windowMs: 1_000 } });
    await queue.tenant("b").configure({ rateLimit: { max: 9, windowMs: 1_000 } });
    await enqueueAll(client, "a1 a2 a3 b1 b2 b3 _1 _2");
    const seen = work(client, undefined, 5);
    await store.pass(200);
    let commandCount = 0;
    store.onRequest = ({ type }) => commandCount += Number(type === "SubmitRequest");
    await store.pass(700);
    assertEquals([seen.splice(0).sort().join(" "), commandCount], ["_1 _2 a1 b1 b2 b3", 0]);
    assertEquals((await queue.tenants({ held: true })).map(({ name, isAtLimit }) => [name, isAtLimit]), [[
      "a",
      true,
    ]]);
    assertEquals((await queue.stats()).throttledTenants, 1);
    await store.pass(200);
    assertEquals(seen.splice(0), ["a2"]);
    await queue.configure({ tenantRateLimit: null });
    await store.pass(50);
    assertEquals(seen, ["a3"]);
    await client.close();
  },
);

virtualTest("a tenant's concurrency covers all its groups", async (client, _, store) => {
  await client.queue().configure({ tenantConcurrency: 2 });
  await enqueueAll(client, "a1 a2 a3 b1 _1 _2 _3", (word) => ({ group: word }));
  const seen = work(client, () => store.pass(500), 10);
  await store.pass(400);
  assertEquals(seen.splice(0).sort().join(" "), "_1 _2 _3 a1 a2 b1");
  await store.pass(200);
  assertEquals(seen, ["a3"]);
  await client.close();
});

for (const level of ["queue", "tenant"] as const) {
  virtualTest(
    `a ${level}'s timed pause ends by itself, and never shortens another`,
    async (client, _, store) => {
      const jobs = level === "queue" ? client.queue() : client.queue().tenant("a");
      const seen = work(client);
      for (const forMs of [1_000, 100, -5]) await jobs.pause({ forMs });
      await enqueueAll(client, "a1");
      await store.pass(900);
      const { isPaused, pausedUntil } = await jobs.stats();
      assertEquals([seen.length, isPaused, pausedUntil instanceof Date], [0, true, true]);
      await store.pass(200);
      assertEquals(seen, ["a1"]);
      await jobs.pause();
      await jobs.pause({ forMs: 100 });
      await enqueueAll(client, "a2");
      await store.pass(500);
      assertEquals([seen.length, (await jobs.stats()).pausedUntil], [1, undefined]);
      await jobs.resume();
      await jobs.pause({ forMs: 60_000 });
      await enqueueAll(client, "a3");
      await jobs.resume();
      await store.pass(50);
      assertEquals(seen, ["a1", "a2", "a3"]);
      await client.close();
    },
  );
}

virtualTest("a full tenant rejects a transaction, but not a duplicate or another tenant", async (client) => {
  const queue = client.queue();
  const once = { tenant: "a", deduplication: { id: "x", until: "started" } } as const;
  await queue.configure({ tenantMaxJobs: 2 });
  await queue.enqueue(1, { ...once, delayMs: 9_000 });
  const batch = client.atomic().set("k", "v").enqueue(queue, 2, { tenant: "a" }).enqueue(queue, 3, {
    tenant: "a",
  });
  const error = await assertRejects(
    () => batch.commit(),
    QuotaExceededError,
    'tenant "a" of queue "default" is full',
  );
  assertEquals([error.reason, await client.get("k")], ["tenantFull", undefined]);
  await enqueueAll(client, "a2 b1 _1 _2 _3");
  assertEquals(
    [(await queue.enqueue(1, once)).isDuplicate, (await queue.tenant("a").stats()).isFull],
    [true, true],
  );
  await queue.tenant("a").configure({ maxJobs: 3 });
  await enqueueAll(client, "a3");
});

virtualTest("a tenant's jobs can be listed in pages, retried and purged", async (client, _, store) => {
  const [queue, tenant] = [client.queue<string>(), client.queue<string>().tenant("a")];
  const words = Array.from({ length: 600 }, (_, number) => `${"ab"[number % 2]}${number}`);
  await enqueueAll(client, words.join(" "), (word) => ({ group: word.slice(-2) }));
  assertEquals(
    await Array.fromAsync(tenant.list("ready"), ({ message }) => message),
    words.filter((word) => word[0] === "a"),
  );
  const stop = new AbortController();
  const options = { concurrency: 100, signal: stop.signal, onError() {} };
  const listening = queue.listen(() => Promise.reject(new NonRetryableError("no")), options);
  await store.pass(500);
  stop.abort();
  await listening;
  const { failed, blockedGroups } = await tenant.stats();
  assertEquals(
    [failed, blockedGroups, await tenant.retryAll(), (await queue.stats()).failed],
    [55, 55, 55, 55],
  );
  assertEquals([await tenant.purge(), (await queue.tenants()).map(({ name }) => name)], [300, ["b"]]);
});

virtualTest("a tenant's own settings outlast its jobs, and nothing else does", async (client, _, store) => {
  const queue = client.queue();
  await queue.configure({ tenantConcurrency: 5, tenantRateLimit: { max: 5, windowMs: 1_000 } });
  await queue.tenant("a").configure({ concurrency: 50 });
  await queue.tenant("c").pause({ forMs: 500 });
  await enqueueAll(client, "a1 b1");
  work(client);
  await store.pass(1_200);
  store.machine.restore(Array.from(store.machine.snapshot(), (page) => page.slice()));
  assertEquals((await queue.tenants()).map(({ name }) => name), ["a"]);
  const rateLimit = { max: 5, windowMs: 1_000 };
  assertEquals(await queue.tenant("a").settings(), {
    concurrency: 50,
    rateLimit,
    maxJobs: null,
    isPaused: false,
  });
  await queue.tenant("a").configure({ concurrency: null });
  assertEquals((await queue.tenant("a").settings()).concurrency, 5);
  assertEquals(await listKeyKinds(client), ["activity", "idle", "settings"]);
  await client.close();
});

virtualTest("in a full store, only a tenant that exists can be configured", async (client, _, store) => {
  await enqueueAll(client, "a1");
  store.machine.quota = { effectiveBytes: 1 };
  await client.queue().tenant("a").pause();
  await assertRejects(() => client.queue().tenant("b").pause(), QuotaExceededError);
});

virtualTest("a bad option of a tenant or of a change is rejected with its name", async (client) => {
  const queue = client.queue();
  const enqueue = (options: object) => () => queue.enqueue(1, options);
  assertThrows(() => queue.tenant(undefined as never), RequestError, "tenant must be a non-empty string");
  for (
    const [call, text] of [
      [enqueue({ tenant: "" }), "tenant must be a non-empty string"],
      [
        enqueue({ deduplication: { id: "x", until: "finished", replace: true } }),
        'replace needs until: "started"',
      ],
      [enqueue({ attempts: 3 }), '"backoffScheduleMs"'],
      [enqueue({ jobId: "x" }), '"deduplication"'],
      [() => queue.configure({ tenantRateLimit: { max: 1 } as never }), "tenantRateLimit.windowMs"],
      [() => queue.tenant("a").configure({ maxJobs: 0 }), "maxJobs must be an integer from 1"],
      [() => queue.tenant("a").configure({ groupConcurrency: 2 } as never), "groupConcurrency"],
      [() => queue.pause({ forMs: NaN }), "forMs"],
      [() => queue.update("7", 1), "20 hex digits"],
    ] as const
  ) await assertRejects(call, RequestError, text);
});
