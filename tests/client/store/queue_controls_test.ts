/**
 * Groups, priorities, deduplication, pauses and limits, with the real client and state machine on virtual
 * time.
 */
import { assert, assertEquals, assertLessOrEqual, assertRejects } from "@std/assert";
import { type ClaimUpdate, QUEUE_DATABASE } from "../../../packraft/mod.ts";
import { createQueueCalls, parseJobId } from "../../../src/calls/mod.ts";
import {
  type Client,
  type EnqueueOptions,
  type Queue,
  RequestError,
  RetryLaterError,
  RpcCalls,
} from "../../../src/client/mod.ts";
import {
  slowVirtualTest,
  VirtualHost,
  type VirtualStore,
  virtualTest,
} from "../../support/client/virtual_store.ts";

const DAY_MS = 86_400_000;
const QUIET = { onError() {} };

async function enqueueAll(
  queue: Queue,
  jobs: Record<string, EnqueueOptions>,
): Promise<Record<string, string>> {
  const ids: Record<string, string> = {};
  for (const [name, options] of Object.entries(jobs)) ids[name] = (await queue.enqueue(name, options)).id;
  return ids;
}

/** Runs the jobs that can start, one at a time, and resolves to their messages. */
async function drain(queue: Queue, store: VirtualStore): Promise<string> {
  const seen: unknown[] = [];
  const stop = new AbortController();
  const listening = queue.listen((message) => void seen.push(message), {
    concurrency: 1,
    signal: stop.signal,
  });
  await store.pass(200);
  stop.abort();
  await listening;
  return seen.join(" ");
}

/** A worker that claims and settles the default queue's jobs step by step. */
function createWorker(host: VirtualHost) {
  const calls = createQueueCalls(new RpcCalls(host.rpc, host), "", "default");
  return async (ttlMs = 60_000) => {
    const { records: [record] = [], version: claim } = await calls.consume({ limit: 1, ttlMs });
    return record &&
      ((action: ClaimUpdate["action"]) => calls.update({ action, id: record.id, claim, error: "" }, ttlMs));
  };
}

function countCommands(store: VirtualStore): () => number {
  let count = 0;
  store.onRequest = ({ type }) => count += Number(type === "SubmitRequest");
  return () => count;
}

const listKeyKinds = (client: Client) =>
  Array.fromAsync(client.database(QUEUE_DATABASE).list(), ({ keyTuple }) => keyTuple[2]);

virtualTest("groups take turns, and the jobs without a group are one more", async (client, _, store) => {
  const [a, b] = [{ group: "a" }, { group: "b" }];
  await enqueueAll(client.queue(), { a1: a, a2: a, a3: a, a4: a, n1: {}, n2: {}, n3: {}, b1: b, b2: b });
  await client.queue().configure({ groupConcurrency: 5 });
  assertEquals(await drain(client.queue(), store), "a1 n1 b1 a2 n2 b2 a3 n3 a4");
});

virtualTest("a higher priority goes first, but never reorders a group", async (client, _, store) => {
  await enqueueAll(client.queue(), {
    low: { priority: -1 },
    plain: {},
    a1: { group: "a" },
    a2: { group: "a", priority: 9 },
    high1: { priority: 5 },
    high2: { priority: 5 },
    b1: { group: "b", priority: 7 },
  });
  assertEquals(await drain(client.queue(), store), "b1 high1 high2 plain a1 a2 low");
});

virtualTest("a delayed job joins its group when it is due", async (client, _, store) => {
  await enqueueAll(client.queue(), { late: { group: "a", delayMs: 100 }, first: { group: "a" } });
  await store.pass(200);
  await client.queue().enqueue("last", { group: "a" });
  assertEquals(await drain(client.queue(), store), "first late last");
});

virtualTest("a job holds its group through retries, and a 429 costs one call", async (client, _, store) => {
  const queue = client.queue<string>();
  const options = { group: "a", backoffScheduleMs: [100] };
  await enqueueAll(queue, { first: options, second: options, other: { group: "b" } });
  const seen: string[] = [];
  void queue.listen((message, { group }) => {
    const count = seen.push(`${group}/${message}`);
    if (count === 1) throw new RetryLaterError({ delayMs: 2_000 });
    if (count === 3) throw new Error("expected");
  }, QUIET);
  await store.pass(1_900);
  assertEquals(seen, ["a/first", "b/other"]);
  await store.pass(500);
  assertEquals(seen.slice(2), ["a/first", "a/first", "a/second"]);
  await client.close();
});

for (const remedy of ["retry", "cancel", "groupConcurrency"] as const) {
  virtualTest(
    `a failed job blocks only its group, until ${remedy} ends that`,
    async (client, host, store) => {
      const queue = client.queue();
      const { a1 = "", a2 = "" } = await enqueueAll(queue, {
        a1: { group: "a" },
        a2: { group: "a", priority: 3 },
        b1: { group: "b" },
      });
      await (await createWorker(host)())!("failPermanently");
      const { ready, waiting, blockedGroups } = await queue.stats();
      assertEquals({ ready, waiting, blockedGroups }, { ready: 2, waiting: 1, blockedGroups: 1 });
      const { state, group, priority } = (await queue.get(a2))!;
      assertEquals([state, group, priority], ["ready", "a", 3]);
      assertEquals((await queue.groups()).map(({ name }) => name), ["a", "b"]);
      assertEquals(await queue.groups({ blocked: true }), [{
        name: "a",
        tenant: undefined,
        ready: 1,
        delayed: 0,
        claimed: 0,
        failed: 1,
        isBlocked: true,
      }]);
      const seen: unknown[] = [];
      void queue.listen((message) => void seen.push(message));
      await store.pass(1_000);
      assertEquals(seen.splice(0), ["b1"]);
      await (remedy === "groupConcurrency" ? queue.configure({ groupConcurrency: 2 }) : queue[remedy](a1));
      await store.pass(50);
      assertEquals(
        [seen, (await queue.stats()).blockedGroups],
        [remedy === "retry" ? ["a1", "a2"] : ["a2"], 0],
      );
      await client.close();
    },
  );
}

virtualTest("a group can be listed in pages and purged, and then leaves nothing", async (client) => {
  const queue = client.queue<number>();
  const numbers = Array.from({ length: 300 }, (_, number) => number);
  const batch = client.atomic();
  for (const number of numbers) {
    batch.enqueue(queue, number, { group: "a" }).enqueue(queue, -1, {
      group: number % 2 ? "a\0" : undefined,
    });
  }
  await batch.commit();
  assertEquals(await Array.fromAsync(queue.list("ready", { group: "a" }), ({ message }) => message), numbers);
  assertEquals(
    await Array.fromAsync(queue.list("ready"), ({ message }) => message),
    numbers.flatMap((number) => [number, -1]),
  );
  assertEquals(
    [await queue.purge({ group: "a", state: "failed" }), await queue.purge({ group: "a" })],
    [0, 300],
  );
  await assertRejects(() => queue.purge({ group: undefined as never }), RequestError, "group");
  assertEquals([await queue.purge({ group: "a\0" }), await queue.purge()], [150, 150]);
  assertEquals(await listKeyKinds(client), []);
});

virtualTest("purging a queue starts no job of a blocked group", async (client, _, store) => {
  const queue = client.queue<number>();
  const batch = client.atomic();
  for (let number = 0; number < 600; number++) {
    batch.enqueue(queue, number, { group: "a", backoffScheduleMs: [] });
  }
  await batch.commit();
  const seen: number[] = [];
  void queue.listen((number) => (seen.push(number), Promise.reject(new Error("no"))), QUIET);
  await store.pass(200);
  assertEquals([await queue.purge(), seen], [600, [0]]);
  await client.close();
});

virtualTest(
  "the jobs of one claim start by priority, and a group's in its order",
  async (client, _, store) => {
    const queue = client.queue();
    await queue.configure({ groupConcurrency: 5 });
    await enqueueAll(queue, {
      low: { priority: -1 },
      plain: {},
      second: { group: "a", priority: 5, delayMs: 100 },
      first: { group: "a", priority: 1 },
      urgent: { priority: 10 },
    });
    await store.pass(200);
    const seen: unknown[] = [];
    void queue.listen((message) => void seen.push(message));
    await store.pass(200);
    assertEquals(seen.join(" "), "urgent first second plain low");
    await client.close();
  },
);

for (const until of ["started", "finished"] as const) {
  virtualTest(`a job holds its deduplication id until it has ${until}`, async (client, host) => {
    const enqueue = (queue = "default") =>
      client.queue(queue).enqueue("job", { deduplication: { id: "x", until } });
    const first = await enqueue();
    const second = await enqueue();
    assertEquals([first.isDuplicate, second.isDuplicate, second.id], [false, true, first.id]);
    assertEquals((await enqueue("other")).isDuplicate, false);
    const settle = await createWorker(host)();
    assertEquals((await enqueue()).isDuplicate, until === "finished");
    await settle!("acknowledge");
    // The first job must not free the id that its successor holds.
    assertEquals((await enqueue()).isDuplicate, until === "started");
    for (const name of ["default", "other"]) assertEquals(await client.queue(name).purge(), 1);
    assertEquals(await listKeyKinds(client), []);
  });
}

virtualTest(
  "a final failure frees a deduplication id, and a retry does not take it back",
  async (client, host) => {
    const queue = client.queue();
    const enqueue = () => queue.enqueue("job", { deduplication: { id: "x", until: "finished" } });
    const { id } = await enqueue();
    await (await createWorker(host)())!("failPermanently");
    await queue.retry(id);
    const next = await enqueue();
    await queue.cancel(id);
    assertEquals([next.isDuplicate, (await enqueue()).id], [false, next.id]);
  },
);

virtualTest("a transaction applies despite duplicates, and reports each of them", async (client) => {
  const options = (id: string) => ({ deduplication: { id, until: "finished" } } as const);
  const { id } = await client.queue("q").enqueue(0, options("old"));
  const result = await client.atomic().set("key", "value")
    .enqueue("q", 1, options("old")).enqueue("r", 2).enqueue("q", 3, options("new")).enqueue(
      "q",
      4,
      options("new"),
    ).commit();
  assert(result.ok);
  const ids = result.messageIds!;
  assertEquals(result.enqueued!.map(({ isDuplicate }) => isDuplicate), [true, false, false, true]);
  assertEquals([ids[0], ids[3], (await client.queue("q").get(ids[2]!))?.message], [id, ids[2], 3]);
  assertEquals([(await client.get("key"))?.text, (await client.queue("q").stats()).ready], ["value", 2]);
  const batch = client.atomic();
  for (let count = 0; count < 64; count++) batch.enqueue("q", 5, options("old"));
  const full = await batch.commit();
  assertEquals(full.ok && full.messageIds, Array(64).fill(id));
  await assertRejects(() => batch.enqueue("q", 5, options("old")).commit(), RequestError, "at most 64");
});

virtualTest(
  "a pause lets running jobs finish, and workers wait without polling",
  async (client, _, store) => {
    const queue = client.queue();
    const seen: unknown[] = [];
    await queue.enqueue("running");
    void queue.listen((message) => (seen.push(message), store.pass(500)));
    await store.pass(100);
    await queue.pause();
    await enqueueAll(queue, { plain: {}, grouped: { group: "a" } });
    await store.pass(1_000);
    const getCommandCount = countCommands(store);
    await store.pass(5_000);
    const { isPaused, completed, ready } = await queue.stats();
    assertEquals([seen.length, isPaused, completed, ready, getCommandCount()], [1, true, 1, 2, 0]);
    await queue.resume();
    await store.pass(10);
    assertEquals(seen, ["running", "plain", "grouped"]);
    await client.close();
  },
);

for (const hold of ["pause", "concurrency", "rateLimit"] as const) {
  virtualTest(
    `a late extension obeys the ${hold}, and a timely one need not`,
    async (client, host, store) => {
      const queue = client.queue();
      await queue.configure({ rateLimit: { max: 9, windowMs: 60_000 } });
      await enqueueAll(queue, { timely: {}, late: {} });
      const claim = createWorker(host);
      const [timely, late] = [await claim(), await claim(100)];
      await store.pass(200);
      if (hold === "pause") await queue.pause();
      else {
        await queue.configure(
          hold === "concurrency" ? { concurrency: 1 } : { rateLimit: { max: 2, windowMs: 60_000 } },
        );
      }
      assertEquals(
        [await timely!("extend"), await late!("extend"), await late!("acknowledge")],
        [true, false, true],
      );
    },
  );
}

slowVirtualTest(
  "limits hold across workers, which are woken when a limit lifts",
  async (client, _, store) => {
    const queue = client.queue();
    await queue.configure({ concurrency: 2, rateLimit: { max: 3, windowMs: 5_000 } });
    for (let count = 0; count < 9; count++) await queue.enqueue(count);
    const startsMs: number[] = [];
    let [running, peak] = [0, 0];
    const workers = [0.2, 0.4, 0.6].map((random) =>
      Object.assign(new VirtualHost(store), { random: () => random })
    );
    for (const worker of workers) {
      void worker.client.queue().listen(async () => {
        startsMs.push(worker.now());
        peak = Math.max(peak, ++running);
        await store.pass(200);
        running--;
      });
    }
    await store.pass(1_000);
    const getCommandCount = countCommands(store);
    await store.pass(3_500);
    assertEquals([startsMs.length, getCommandCount(), (await queue.stats()).isAtLimit], [3, 0, true]);
    await store.pass(6_500);
    assertEquals([startsMs.length, peak], [9, 2]);
    for (const [at, startMs] of startsMs.slice(3).entries()) {
      assertLessOrEqual(
        5_000,
        startMs - startsMs[at]!,
      );
    }
    for (const worker of workers) await worker.client.close();
  },
);

virtualTest("settings change one by one, and outlast a purge and a snapshot", async (client, _, store) => {
  const queue = client.queue();
  const defaults = {
    concurrency: null,
    groupConcurrency: 1,
    rateLimit: null,
    failedRetentionMs: null,
    tenantConcurrency: null,
    tenantRateLimit: null,
    tenantMaxJobs: null,
  };
  assertEquals(await queue.settings(), { ...defaults, isPaused: false });
  assertEquals((await client.database().queue().settings()).failedRetentionMs, 14 * DAY_MS);
  const settings = {
    concurrency: 5,
    groupConcurrency: 2,
    rateLimit: { max: 3, windowMs: 4 },
    failedRetentionMs: 6,
    tenantConcurrency: 7,
    tenantRateLimit: { max: 8, windowMs: 9 },
    tenantMaxJobs: 10,
  };
  for (const [name, value] of Object.entries(settings)) await queue.configure({ [name]: value });
  await queue.pause();
  await queue.purge();
  store.machine.restore(Array.from(store.machine.snapshot(), (page) => page.slice()));
  assertEquals(await queue.settings(), { ...settings, isPaused: true });
  await queue.configure({ ...defaults, groupConcurrency: null });
  await queue.resume();
  assertEquals(await listKeyKinds(client), []);
});

virtualTest("a new retention applies to the jobs that have already failed", async (client, host, store) => {
  const queue = client.queue();
  const ids = await enqueueAll(queue, { old: { group: "a" }, recent: {}, behind: { group: "a" } });
  for (const ms of [2_000, 0]) {
    await (await createWorker(host)())!("failPermanently");
    await store.pass(ms);
  }
  await queue.configure({ failedRetentionMs: 1_000 });
  await store.pass(100);
  assertEquals(await Array.fromAsync(queue.list("failed"), ({ id }) => parseJobId(id)), [
    parseJobId(ids.recent),
  ]);
  assertEquals(await drain(queue, store), "behind");
  await store.pass(1_000);
  assertEquals((await queue.stats()).dropped, 2);
});

virtualTest("a full store's queue can be paused, configured and drained", async (client, _, store) => {
  const queue = client.queue();
  await enqueueAll(queue, { a1: { group: "a" }, a2: { group: "a" } });
  store.machine.quota = { effectiveBytes: 1 };
  await assertRejects(() => client.queue("unused").pause());
  assertEquals((await client.queue("unused").settings()).isPaused, false);
  await queue.pause();
  await queue.configure({ concurrency: 1 });
  await queue.resume();
  assertEquals(await drain(queue, store), "a1 a2");
});

virtualTest("a bad control is rejected with its name", async (client) => {
  const queue = client.queue();
  const enqueue = (options: object) => () => queue.enqueue(1, options);
  const configure = (settings: unknown) => () => queue.configure(settings as never);
  for (
    const [call, text] of [
      [enqueue({ group: "" }), "group must be a non-empty string"],
      [enqueue({ group: 7 }), "group must be a non-empty string"],
      [enqueue({ group: "é".repeat(129) }), "at most 256 bytes, got 258"],
      [enqueue({ group: "\ud800" }), "group must be valid Unicode"],
      [enqueue({ priority: 1_001 }), "priority must be an integer from -1000 to 1000"],
      [enqueue({ deduplication: "x" }), "deduplication"],
      [enqueue({ deduplication: null }), "deduplication"],
      [enqueue({ deduplication: { id: "x" } }), "deduplication.until"],
      [enqueue({ deduplication: { until: "started" } }), "deduplication.id"],
      [configure(undefined), "object"],
      [configure({ concurrency: 0 }), "concurrency must be an integer from 1"],
      [configure({ rateLimit: { max: 1 } }), "rateLimit.windowMs"],
      [configure({ isPaused: true }), "isPaused"],
      [() => queue.groups({ limit: 1_001 }), "limit"],
    ] as const
  ) await assertRejects(call, RequestError, text);
});
