/** What a handler that ignores its abort holds back, with the real client and state machine on virtual time. */
import { assert, assertEquals } from "@std/assert";
import { SUSPECT_LAPSES } from "../../../packraft/mod.ts";
import { createQueueCalls } from "../../../src/calls/mod.ts";
import { ClaimLostError, type ListenOptions, pause, RpcCalls } from "../../../src/client/mod.ts";
import { slowVirtualTest, VirtualHost, virtualTest } from "../../support/client/virtual_store.ts";

const GROUPED = { group: "a", backoffScheduleMs: [0] };

/**
 * Starts a worker for jobs whose message is a name and the duration of the first attempt. Returns its events,
 * with their times in tenths of a second.
 */
function startWorker(host: VirtualHost, options: ListenOptions<[string, number]> = {}) {
  const events: string[] = [];
  const record = (event: string) => void events.push(`${Math.floor(host.now() / 100)} ${event}`);
  const stopped = host.client.queue<[string, number]>().listen(async ([name, durationMs], job) => {
    record(`${name}#${job.attempt}`);
    job.signal.onabort = () => record("abort");
    if (job.attempt === 1) await pause(host, durationMs);
  }, { onError() {}, ...options }).then(() => record("stopped"));
  return { events, stopped };
}

for (const [durationMs, freedAt, warningCount] of [[25_000, 250, 0], [100_000, 310, 1]] as const) {
  virtualTest(
    `a handler of ${durationMs} ms keeps its group after a timeout, for at most 30 s, but not its worker`,
    async (client, host, store) => {
      await client.queue().enqueue(["first", durationMs], GROUPED);
      await client.queue().enqueue(["second", 0], GROUPED);
      await client.queue().enqueue(["other", 0], { group: "b" });
      const { events } = startWorker(host, { concurrency: 1, timeoutMs: 1_000 });
      await store.pass(35_000);
      assertEquals(events, [
        "0 first#1",
        "10 abort",
        "10 other#1",
        `${freedAt} first#2`,
        `${freedAt} second#1`,
      ]);
      const { completed, failedAttempts } = await client.queue().stats();
      assertEquals([completed, failedAttempts, host.warnings.length], [3, 1, warningCount]);
      await client.close();
    },
  );
}

virtualTest("a job without a group is retried as soon as it has timed out", async (client, host, store) => {
  await client.queue().enqueue(["job", 5_000], { backoffScheduleMs: [0], priority: 1 });
  const { events } = startWorker(host, { timeoutMs: 1_000 });
  await store.pass(2_000);
  assertEquals(events, ["0 job#1", "10 abort", "10 job#2"]);
  await client.close();
});

for (
  const [name, durationMs, timeoutMs, abortAt, stopAt, attempts] of [
    ["ends in the wind-down", 7_500, undefined, 71, 75, 0],
    ["hangs", 100_000, undefined, 71, 81, 0],
    ["has timed out before and ends", 3_000, 50, 0, 30, 1],
    ["has timed out before and hangs", 100_000, 50, 0, 81, 1],
  ] as const
) {
  virtualTest(`a shutdown releases the group of a handler that ${name}`, async (client, host, store) => {
    const { id } = await client.queue().enqueue(["job", durationMs], GROUPED);
    const stop = new AbortController();
    const { events, stopped } = startWorker(host, { timeoutMs, signal: stop.signal });
    await store.pass(100);
    stop.abort();
    await store.pass(stopAt * 100 - 200);
    assertEquals((await client.queue().get(id))?.state, "claimed");
    await stopped;
    assertEquals(events, ["0 job#1", `${abortAt} abort`, `${stopAt} stopped`]);
    const job = await client.queue().get(id);
    assertEquals([job?.state, job?.attempts, host.warnings], ["ready", attempts, []]);
  });
}

virtualTest("closing the client leaves no timer for an aborted handler", async (client, host, store) => {
  await client.queue().enqueue("job", GROUPED);
  const listening = client.queue().listen(() => new Promise(() => {}), { timeoutMs: 100, onError() {} });
  await store.pass(1_000);
  await client.close();
  await listening;
  assertEquals(host.timers.size, 0);
});

virtualTest("a worker stops renewing an aborted job that is cancelled", async (client, host, store) => {
  const { id } = await client.queue().enqueue(["job", 100_000], GROUPED);
  const errors: unknown[] = [];
  startWorker(host, { timeoutMs: 100, onError: (error) => errors.push(error) });
  await store.pass(1_000);
  await client.queue().cancel(id);
  await store.pass(4_000);
  let commandCount = 0;
  store.onRequest = ({ type }) => commandCount += Number(type === "SubmitRequest");
  await store.pass(30_000);
  assertEquals([commandCount, host.warnings], [0, []]);
  assertEquals(errors.map((error) => error instanceof ClaimLostError), [false, true]);
  await client.close();
});

virtualTest("an aborted suspect delays the next suspect, but no other job", async (client, host, store) => {
  const calls = createQueueCalls(new RpcCalls(host.rpc, host), "", "default");
  for (const group of ["a", "b"]) await client.queue().enqueue(group, { group, backoffScheduleMs: [] });
  for (let lapse = 0; lapse < SUSPECT_LAPSES; lapse++) {
    await calls.consume({ limit: 2, ttlMs: 100 });
    await store.pass(200);
  }
  await client.queue().enqueue("ordinary");
  const started: unknown[] = [];
  void client.queue().listen((name) => (started.push(name), name === "a" && pause(host, 5_000)), {
    timeoutMs: 100,
    onError() {},
  });
  await store.pass(4_000);
  assertEquals(started.toSorted(), ["a", "ordinary"]);
  await store.pass(2_000);
  assertEquals(started.at(-1), "b");
  await client.close();
});

for (const [linkDelayMs, isLimited] of [[1, false], [100, true]] as const) {
  slowVirtualTest(
    `a worker retains ${
      isLimited ? "only as many claims as it can renew" : "more claims than fit a command"
    }`,
    async (client, _, store) => {
      const jobCount = isLimited ? 2_000 : 500;
      const enqueue = (group: number) => client.queue().enqueue("job", { ...GROUPED, group: `${group}` });
      await Promise.all(Array.from({ length: jobCount }, (_, group) => enqueue(group)));
      const worker = new VirtualHost(store);
      worker.requestDelayMs = worker.responseDelayMs = linkDelayMs;
      const attempts: number[] = [];
      const listening = worker.client.queue().listen(
        (_, { attempt }) => (attempts.push(attempt), new Promise(() => {})),
        { concurrency: 100, timeoutMs: 10, claimTtlMs: 1_500, onError() {} },
      );
      await store.pass(15_000);
      assert(attempts.length > 300, `only ${attempts.length} jobs started`);
      assertEquals(attempts.length < jobCount, isLimited);
      assertEquals(
        [(await client.queue().stats()).claimed, new Set(attempts)],
        [attempts.length, new Set([1])],
      );
      await worker.client.close();
      await listening;
    },
  );
}
