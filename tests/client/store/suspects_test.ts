/** How workers run suspects, with the real client and state machine on virtual time. */
import { assert, assertEquals, assertGreaterOrEqual } from "@std/assert";
import { MAX_LAPSES, RECLAIM_MS, SUSPECT_LAPSES } from "../../../packraft/mod.ts";
import { createQueueCalls } from "../../../src/calls/mod.ts";
import { Client, type ListenOptions, pause, RpcCalls, withConnect } from "../../../src/client/mod.ts";
import { VirtualHost, virtualTest } from "../../support/client/virtual_store.ts";

/** A job's name, and how long its handler runs. */
type Task = [name: string, durationMs: number];

/** Adds a job to a queue that has no other that can start, and lets its claims lapse, all but the last. */
async function addLapsing(
  host: VirtualHost,
  task: Task,
  lapseCount: number,
  lastTtlMs = 100,
  options: { tenant?: string } = {},
): Promise<void> {
  const calls = createQueueCalls(new RpcCalls(host.rpc, host), "", "default");
  await host.client.queue().enqueue(task, options);
  for (let lapse = 1; lapse <= lapseCount; lapse++) {
    await calls.consume({ limit: 1, acceptsSuspect: true, ttlMs: lapse < lapseCount ? 100 : lastTtlMs });
    if (lapse < lapseCount) await pause(host, 200);
  }
}

/** Adds suspects, and waits until all are ready. */
async function addSuspects(host: VirtualHost, count: number, durationMs: number): Promise<void> {
  const readyMs = host.now() + 10_000;
  for (let number = 0; number < count; number++) {
    await addLapsing(host, ["suspect", durationMs], SUSPECT_LAPSES, readyMs - host.now());
  }
  await pause(host, readyMs + 500 - host.now());
}

/** Starts a worker, which records each start in `events`, with its second and the job's attempt. */
function startWorker(
  host: VirtualHost,
  concurrency: number,
  events: string[] = [],
  options: ListenOptions<Task> = {},
): string[] {
  const startMs = host.now();
  void host.client.queue<Task>().listen(([name, durationMs], { attempt }) => {
    events.push(`${Math.floor((host.now() - startMs) / 1_000)} ${name}#${attempt}`);
    return pause(host, durationMs);
  }, { concurrency, ...options });
  return events;
}

virtualTest("suspects run one at a time, beside other jobs", async (client, host, store) => {
  await addSuspects(host, 3, 5_000);
  const events = startWorker(host, 5);
  await store.pass(1_000);
  await client.queue().enqueue(["other", 20_000]);
  await store.pass(11_000);
  assertEquals(events, ["0 suspect#3", "1 other#1", "5 suspect#3", "10 suspect#3"]);
  await client.close();
});

for (const [limited, workerCount, concurrency] of [["worker", 1, 1], ["queue", 3, 5]] as const) {
  virtualTest(
    `suspects alternate with other jobs in a ${limited} with a concurrency of 1`,
    async (client, host, store) => {
      await addSuspects(host, 3, 1_000);
      if (limited === "queue") await client.queue().configure({ concurrency: 1 });
      for (let count = 0; count < 3; count++) await client.queue().enqueue(["other", 1_000], { tenant: "t" });
      const workers = Array.from({ length: workerCount }, () => new VirtualHost(store));
      const events: string[] = [];
      for (const worker of workers) startWorker(worker, concurrency, events);
      await store.pass(7_000);
      assertEquals(events, [0, 2, 4].flatMap((second) => [`${second} suspect#3`, `${second + 1} other#1`]));
      for (const worker of workers) await worker.client.close();
    },
  );
}

virtualTest(
  "a busy worker returns a job on its last lapse once, drains and runs it alone",
  async (client, host, store) => {
    await addLapsing(host, ["last", 700_000], MAX_LAPSES - 1, 2_000);
    await client.queue().enqueue(["before", 8_000]);
    const events = startWorker(host, 5);
    await store.pass(3_000);
    await client.queue().enqueue(["after", 0]);
    let requestCount = 0;
    store.onRequest = ({ type }) => requestCount += Number(type === "SubmitRequest");
    await store.pass(4_000);
    assertEquals(requestCount, 2, "only renewals");
    assert((await client.queue().stats()).isIsolatingSuspects);
    await store.pass(60_000);
    assertEquals(events, ["0 before#1", "8 last#5"]);
    await client.close();
  },
);

virtualTest(
  "a worker that returns a job takes none of the backlog meanwhile",
  async (client, host, store) => {
    await addLapsing(host, ["last", 1_000], MAX_LAPSES - 1, 2_000);
    await client.queue().enqueue(["before", 8_000]);
    const events = startWorker(host, 5);
    let isEnqueued = false;
    // The backlog arrives between the command that claims the job and the one that returns it.
    host.responseDelayMs = 200;
    const producer = new VirtualHost(store);
    while (!isEnqueued) {
      await store.pass(10);
      isEnqueued = (await producer.client.queue().stats()).claimed === 2 && host.now() > 2_900;
    }
    await producer.client.queue().enqueue(["after", 20_000]);
    await store.pass(15_000);
    assertEquals(events.map((event) => event.split(" ")[1]), ["before#1", "last#5", "after#1"]);
    await Promise.all([client.close(), producer.client.close()]);
  },
);

virtualTest("a job on its last lapse does not wait for a hung handler", async (client, host, store) => {
  await addLapsing(host, ["last", 0], MAX_LAPSES - 1, 2_000);
  await client.queue().enqueue(["hung", 900_000]);
  const events = startWorker(host, 5);
  await store.pass(40_000);
  assertEquals(events.map((event) => event.split(" ")[1]), ["hung#1", "last#5"]);
  await client.close();
});

virtualTest("a returned job that no worker takes stops counting as isolated", async (client, host, store) => {
  const calls = createQueueCalls(new RpcCalls(host.rpc, host), "", "default");
  await addLapsing(host, ["last", 0], MAX_LAPSES - 1, 2_000);
  await client.queue().enqueue(["other", 0]);
  await calls.consume({ limit: 1, ttlMs: 600_000 });
  await store.pass(3_000);
  const { suspects: [id], version } = await calls.consume({ limit: 1, acceptsSuspect: true, ttlMs: 1_000 });
  await calls.update({ action: "releaseToFront", id: id!, claim: version, error: "" });
  assert((await client.queue().stats()).isIsolatingSuspects);
  await store.pass(RECLAIM_MS + 1_000);
  await client.put("time", "passes");
  assertEquals((await client.queue().stats()).isIsolatingSuspects, false);
  await client.close();
});

for (const setting of ["rateLimit", "tenantRateLimit"]) {
  virtualTest(`a returned job gets its start back under a ${setting}`, async (client, host, store) => {
    const queue = client.queue();
    await addLapsing(host, ["last", 900_000], MAX_LAPSES - 1, 2_000, { tenant: "slow" });
    await queue.enqueue(["before", 8_000]);
    const stop = new AbortController();
    const events = startWorker(host, 5, [], { signal: stop.signal, shutdownTimeoutMs: 100 });
    await store.pass(1_000);
    await queue.configure({ [setting]: { max: 1, windowMs: 600_000 } });
    await store.pass(10_000);
    assertEquals(events, ["0 before#1", "8 last#5"]);

    // Once its handler has run, the start counts, even if a shutdown hands the job back.
    stop.abort();
    await store.pass(1_000);
    startWorker(host, 5, events);
    await store.pass(10_000);
    assertEquals(events.length, 2);
    await client.close();
  });
}

virtualTest("two clients of one process run one suspect between them", async (client, host, store) => {
  await addSuspects(host, 2, 5_000);
  const startsMs: number[] = [];
  // A token or TLS gives each client a platform of its own.
  const clients = [1, 2].map(() => new Client(new RpcCalls(host.rpc, withConnect(host, host.connect))));
  for (const each of clients) {
    void each.queue().listen(() => (startsMs.push(host.now()), pause(host, 5_000)));
  }
  await store.pass(12_000);
  assertGreaterOrEqual(startsMs[1]! - startsMs[0]!, 5_000);
  await Promise.all([...clients, client].map((each) => each.close()));
});

virtualTest(
  "a returned job does not hide one that runs alone from the status",
  async (client, host, store) => {
    const calls = createQueueCalls(new RpcCalls(host.rpc, host), "", "default");
    for (const name of ["runs", "returned"]) await addLapsing(host, [name, 0], MAX_LAPSES - 1, 3_000);
    await store.pass(5_000);
    const claim = () => calls.consume({ limit: 1, acceptsSuspect: true, ttlMs: 600_000 });
    await claim();
    const { suspects: [id], version } = await claim();
    await calls.update({ action: "releaseToFront", id: id!, claim: version, error: "" });
    await store.pass(RECLAIM_MS + 1_000);
    await client.put("time", "passes");
    assertEquals(store.machine.assessQueues().isolatingQueues, 1);
    await client.close();
  },
);
