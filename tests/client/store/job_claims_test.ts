/** Transactions that complete a job, and writes that a job fences, with the real store on virtual time. */
import {
  assert,
  assertEquals,
  assertInstanceOf,
  assertMatch,
  assertObjectMatch,
  assertRejects,
} from "@std/assert";
import {
  ClaimLostError,
  type Client,
  type Job,
  type ListenOptions,
  NonRetryableError,
  OutcomeUnknownError,
  pause,
  RejectedError,
  RequestError,
  RetryLaterError,
  RpcCalls,
} from "../../../src/client/mod.ts";
import { createEnqueue, createQueueCalls, encodePayload, parseJobId } from "../../../src/calls/mod.ts";
import { VirtualHost, type VirtualStore, virtualTest } from "../../support/client/virtual_store.ts";

const OUTCOME = { key: "outcome", ttlMs: 600_000 };

/** Starts a worker, and returns what it reports and the jobs that it gets. */
function startWorker(client: Client, handler: (job: Job) => unknown, options: ListenOptions = {}) {
  const [errors, failed, jobs] = [[], [], []] as [unknown[], unknown[], Job[]];
  const stopped = client.queue().listen((_, job) => {
    jobs.push(job);
    return handler(job);
  }, { onError: (error) => errors.push(error), onFailed: (error) => failed.push(error), ...options });
  return { errors, failed, jobs, stopped };
}

/** Enqueues a job, and returns it while its handler waits for `finish`. */
async function holdJob(client: Client, store: VirtualStore, options: ListenOptions = {}) {
  await client.queue().enqueue("job", { outcome: OUTCOME, backoffScheduleMs: [600_000] });
  const { promise, resolve: finish, reject: fail } = Promise.withResolvers<unknown>();
  const worker = startWorker(client, () => promise, options);
  await store.pass(50);
  return { ...worker, job: worker.jobs[0]!, finish: (result?: unknown) => finish(result), fail };
}

/** Delays the writes that contain this text, as a client's backlog does, while the worker's commands pass. */
function delayWrites(host: VirtualHost, text: string, delayMs: number, when: "request" | "response"): void {
  const submit = host.rpc.submit.bind(host.rpc);
  host.rpc.submit = async (command, options) => {
    if (!new TextDecoder().decode(command as Uint8Array).includes(text)) {
      return await submit(command, options);
    }
    if (when === "request") await pause(host, delayMs);
    const response = await submit(command, options);
    if (when === "response") await pause(host, delayMs);
    return response;
  };
}

const readOutcome = async (client: Client) => (await client.get<Record<string, unknown>>("outcome"))?.json();
const names = (errors: unknown[]) => errors.map((error) => (error as Error).name);

async function assertRefused(write: Promise<unknown>): Promise<void> {
  assertEquals((await assertRejects(() => write, ClaimLostError)).mayHaveTakenEffect, false);
}

virtualTest(
  "a transaction completes its job, in as few requests as an acknowledgement",
  async (client, _, store) => {
    const { job, finish, errors, jobs } = await holdJob(client, store);
    let requestCount = 0;
    store.onRequest = () => requestCount++;
    await client.atomic().sum("revenue", 5n).enqueue("receipts", 1).complete(job, "paid").commit();
    finish("ignored");
    await store.pass(2_000);
    assertEquals(requestCount, 1);
    assertObjectMatch((await readOutcome(client))!, { state: "completed", id: job.id, result: "paid" });
    assertEquals(
      [(await client.queue().stats()).completed, (await client.queue("receipts").stats()).ready],
      [1, 1],
    );
    assertEquals([(await client.get("revenue"))?.text, errors, jobs.length], ["5", [], 1]);
    await client.close();
  },
);

const WRITES: Record<string, (client: Client, job: Job) => Promise<unknown>> = {
  complete: (client, job) => client.atomic().set("key", "1").complete(job).commit(),
  put: (client, fence) => client.put("key", "1", { fence }),
  delete: (client, fence) => client.delete("key", { fence }),
  deleteRange: (client, fence) => client.deleteRange({ prefix: "key" }, { fence }),
  update: (client, fence) => client.update("key", () => 1, { fence }),
  increment: (client, fence) => client.increment("key", 1, { fence }),
  touch: (client, fence) => client.touch("key", { ttlMs: 600_000, fence }),
  enqueue: (client, fence) => client.queue("key").enqueue(1, { fence }),
  commit: (client, fence) => client.atomic().set("key", "1").commit({ fence }),
};

for (const [name, write] of Object.entries(WRITES)) {
  const readState = async (client: Client) => [
    (await client.get("key"))?.version,
    (await client.queue("key").stats()).ready,
  ];

  virtualTest(`${name} writes nothing for a cancelled job, and aborts it`, async (client, _, store) => {
    await client.put("key", "0");
    const before = await readState(client);
    const { job, finish, errors } = await holdJob(client, store);
    await client.queue().cancel(job.id);
    await assertRefused(write(client, job));
    assertInstanceOf(job.signal.reason, ClaimLostError);
    finish();
    await store.pass(20_000);
    assertEquals([await readState(client), errors], [before, [job.signal.reason]]);
    await client.close();
  });

  virtualTest(
    `a worker waits for a ${name} that its handler has not awaited`,
    async (client, host, store) => {
      await client.put("key", "0");
      const before = await readState(client);
      const { job, finish, errors } = await holdJob(client, store);
      delayWrites(host, "key", 15_000, "request");
      const writing = write(client, job);
      finish();
      await writing;
      await store.pass(100);
      assert(`${await readState(client)}` !== `${before}`);
      assertEquals([(await readOutcome(client))?.state, errors], ["completed", []]);
      await client.close();
    },
  );
}

for (const ending of ["throws", "times out", "is shut down"]) {
  virtualTest(
    `a fenced write precedes the settlement of a job that ${ending}`,
    async (client, host, store) => {
      const stop = new AbortController();
      const timeoutMs = ending === "times out" ? 200 : undefined;
      const { job, fail } = await holdJob(client, store, {
        timeoutMs,
        signal: stop.signal,
        shutdownTimeoutMs: 100,
      });
      delayWrites(host, "key", 500, "request");
      const writing = client.put("key", "1", { fence: job });
      if (ending === "throws") fail(new Error("failed"));
      if (ending === "is shut down") stop.abort();
      await store.pass(300);
      assertEquals(job.signal.aborted, ending !== "throws");
      await writing;
      await store.pass(50);
      assertEquals(
        (await client.queue().get(job.id))?.state,
        ending === "is shut down" ? "ready" : "delayed",
      );
      await client.close();
    },
  );
}

for (const limit of ["timeout", "shutdown"]) {
  for (const state of ["completed", "failed"]) {
    virtualTest(
      `a ${limit} leaves a job ${state} that only waits for a write`,
      async (client, host, store) => {
        const stop = new AbortController();
        const { job, finish, fail, errors } = await holdJob(client, store, {
          timeoutMs: limit === "timeout" ? 200 : undefined,
          signal: stop.signal,
          shutdownTimeoutMs: 100,
        });
        delayWrites(host, "key", 500, "request");
        const writing = client.put("key", "1", { fence: job });
        if (state === "completed") finish();
        else fail(new NonRetryableError("on purpose"));
        if (limit === "shutdown") stop.abort();
        await writing;
        await store.pass(50);
        assertEquals([(await readOutcome(client))?.state, job.signal.aborted], [state, false]);
        assertEquals(names(errors), state === "failed" ? ["NonRetryableError"] : []);
        await client.close();
      },
    );
  }
}

virtualTest("a loss is reported after the job's writes, even in a shutdown", async (client, host, store) => {
  const stop = new AbortController();
  const { job, errors, stopped } = await holdJob(client, store, { claimTtlMs: 300, signal: stop.signal });
  delayWrites(host, "key", 2_000, "response");
  const writing = client.put("key", "1", { fence: job });
  await store.pass(10);
  await client.queue().cancel(job.id);
  stop.abort();
  await store.pass(1_000);
  assertEquals([job.signal.aborted, errors], [true, []]);
  await stopped;
  assertEquals(names(errors), ["ClaimLostError"]);
  await writing;
});

virtualTest("a failed check or a rejection leaves the job with its handler", async (client, _, store) => {
  await client.put("text", "a");
  const { job, finish, errors } = await holdJob(client, store);
  assertEquals((await client.atomic().check("text", null).complete(job, 1).commit()).ok, false);
  await assertRejects(() => client.atomic().sum("text", 1n).complete(job, 2).commit(), RejectedError);
  await store.pass(30_000);
  await client.atomic().complete(job, 3).commit();
  finish(4);
  await store.pass(50);
  assertEquals([(await readOutcome(client))?.result, job.signal.aborted, errors], [3, false, []]);
  await client.close();
});

const FAILED_COMMITS: Record<string, (client: Client, job: Job) => Promise<unknown>> = {
  "a check failed": (client, job) => client.atomic().check("text", null).complete(job).commit(),
  "not an integer": (client, job) => client.atomic().sum("text", 1n).complete(job).commit(),
  "unknown option": (client, job) => client.atomic().complete(job).commit({ typo: 1 } as never),
  "got undefined": (client, job) => client.atomic().complete(undefined as never).complete(job).commit(),
};

for (const [reason, commit] of Object.entries(FAILED_COMMITS)) {
  virtualTest(`a handler that returns after "${reason}" has failed its attempt`, async (client, _, store) => {
    await client.put("text", "a");
    const { job, finish, errors } = await holdJob(client, store);
    commit(client, job).catch(() => {});
    finish();
    await store.pass(50);
    const { state, attempts, error } = (await client.queue().get(job.id))!;
    assertEquals([state, attempts, errors.length], ["delayed", 1, 1]);
    assertMatch(error!, new RegExp(`did not succeed .*${reason}.* commit atomic..\\.complete.job. alone`));
    await client.close();
  });
}

virtualTest(
  "a handler that returns after a failed commit uses no attempt in a shutdown",
  async (client, _, store) => {
    const stop = new AbortController();
    const { job, finish, stopped } = await holdJob(client, store, { signal: stop.signal });
    await client.atomic().check("outcome", null).complete(job).commit();
    stop.abort();
    finish();
    await stopped;
    assertObjectMatch((await client.queue().get(job.id))!, { state: "ready", attempts: 0 });
  },
);

for (const isApplied of [false, true]) {
  virtualTest(
    `a job follows a commit that times out, and is ${isApplied ? "" : "not "}applied`,
    async (client, host, store) => {
      const { job, finish } = await holdJob(client, store);
      host.responseDelayMs = 200;
      const submit = host.rpc.submit.bind(host.rpc);
      host.rpc.submit = (command, options) =>
        isApplied || options?.urgent
          ? submit(command, options)
          : Promise.reject(new OutcomeUnknownError("lost"));
      client.atomic().set("key", "1").complete(job).commit({ timeoutMs: 100 }).catch(() => {});
      finish();
      await store.pass(5_000);
      const expected = isApplied ? ["completed", "1"] : ["pending", undefined];
      assertEquals([(await readOutcome(client))?.state, (await client.get("key"))?.text], expected);
      await client.close();
    },
  );
}

/**
 * Stalls a worker until its job's claim has lapsed, and lets another delivery come in between if `between` is
 * given. Resolves when the worker has claimed the job again for the handler that is still running.
 */
async function stallAndResume(
  client: Client,
  host: VirtualHost,
  store: VirtualStore,
  between?: "release" | "postpone" | "fail",
) {
  await client.queue().enqueue("job", { outcome: OUTCOME, backoffScheduleMs: [0, 0] });
  const { promise, resolve: finish } = Promise.withResolvers<void>();
  const worker = startWorker(client, () => promise, { claimTtlMs: 3_000 });
  await store.pass(50);
  const other = new VirtualHost(store);
  const queue = createQueueCalls(new RpcCalls(other.rpc, other), "", "default");
  if (between === undefined) {
    // A command that was sent before the stall takes effect after the lapse.
    host.requestDelayMs = 3_500;
    await queue.enqueue(createEnqueue("", "default", encodePayload("wakes it")));
    await store.pass(10);
    host.requestDelayMs = 1;
  }
  host.pause(4_000);
  await store.pass(3_300);
  if (between !== undefined) {
    const { version: claim } = await queue.consume({ limit: 1, ttlMs: 3_000 });
    assert(await queue.update({ action: between, id: parseJobId(worker.jobs[0]!.id), claim, error: "" }));
  }
  await store.pass(900);
  const [job] = worker.jobs as [Job];
  assertEquals(
    [(await queue.find(job.id))?.state, worker.jobs.filter(({ id }) => id === job.id).length],
    ["claimed", 1],
  );
  return { ...worker, job, finish: () => finish() };
}

virtualTest(
  "a stalled handler's fence holds if nobody else has claimed the job",
  async (client, host, store) => {
    const { job } = await stallAndResume(client, host, store);
    await client.put("key", "1", { fence: job });
    await client.close();
  },
);

for (const between of ["release", "postpone", "fail"] as const) {
  virtualTest(
    `a stalled handler's fence ends with another delivery's ${between}`,
    async (client, host, store) => {
      const { job, jobs } = await stallAndResume(client, host, store, between);
      await assertRefused(client.put("key", "1", { fence: job }));
      await store.pass(200);
      assertEquals([job.signal.aborted, await client.get("key"), jobs.length], [true, undefined, 2]);
      await client.close();
    },
  );
}

for (const ending of ["complete", "return"]) {
  virtualTest(`a stalled handler can ${ending} after another delivery`, async (client, host, store) => {
    const { job, finish, errors } = await stallAndResume(client, host, store, "fail");
    if (ending === "complete") await client.atomic().complete(job).commit();
    finish();
    await store.pass(50);
    assertEquals([(await readOutcome(client))?.state, errors], ["completed", []]);
    await client.close();
  });
}

virtualTest("a job that was aborted or has ended is refused without a request", async (client, _, store) => {
  await client.queue().enqueue("ends");
  await client.queue().enqueue("hangs", { group: "a" });
  const { jobs } = startWorker(client, ({ group }) => group && new Promise(() => {}), { timeoutMs: 100 });
  await store.pass(200);
  store.onRequest = () => assert(false, "a request was sent");
  assertEquals(jobs.length, 2);
  for (const job of jobs) for (const write of Object.values(WRITES)) await assertRefused(write(client, job));
  await client.close();
});

for (const error of [new Error("late"), new RetryLaterError({ delayMs: 1 })]) {
  virtualTest(
    `a completed job ignores its timeout, and only reports a ${error.name}`,
    async (client, _, store) => {
      const { job, fail, errors, failed, jobs } = await holdJob(client, store, { timeoutMs: 1_000 });
      await client.atomic().complete(job).commit();
      for (const write of Object.values(WRITES)) await assertRefused(write(client, job));
      await store.pass(30_000);
      fail(error);
      await store.pass(1_000);
      const { completed, failedAttempts } = await client.queue().stats();
      await client.close();
      assertEquals([errors, failed, jobs.length, job.signal.aborted], [[error], [], 1, false]);
      assertEquals([completed, failedAttempts], [1, 0]);
    },
  );
}

for (const event of ["renewal", "timeout", "shutdown", "fenced write"]) {
  virtualTest(
    `a ${event} does not abort a job whose completion is in flight`,
    async (client, host, store) => {
      const stop = new AbortController();
      const { job, finish, errors } = await holdJob(client, store, {
        claimTtlMs: event === "renewal" ? 300 : 10_000,
        timeoutMs: event === "timeout" ? 200 : undefined,
        signal: stop.signal,
        shutdownTimeoutMs: 100,
      });
      delayWrites(host, "key", 1_000, "response");
      const committing = client.atomic().set("key", "1").complete(job).commit();
      if (event === "shutdown") stop.abort();
      if (event === "fenced write") await assertRefused(client.put("other", "1", { fence: job }));
      await committing;
      await store.pass(1_000);
      finish();
      await store.pass(1_000);
      assertEquals([job.signal.aborted, errors], [false, []]);
      await client.close();
    },
  );
}

virtualTest("a timeout that has waited for a failed completion still aborts", async (client, host, store) => {
  await client.put("key", "0");
  const { job, errors } = await holdJob(client, store, { timeoutMs: 200 });
  delayWrites(host, "key", 1_000, "response");
  await client.atomic().check("key", null).complete(job).commit();
  assertEquals([job.signal.aborted, names(errors)], [true, ["TimeoutError"]]);
  await client.close();
});

virtualTest("a completed job frees its group, but not its worker", async (client, host, store) => {
  for (const message of [1, 2, 3]) await client.queue().enqueue(message, { group: "a" });
  const stop = new AbortController();
  const { jobs, stopped } = startWorker(client, async (job) => {
    await client.atomic().complete(job).commit();
    await pause(host, 5_000);
  }, { concurrency: 1, signal: stop.signal });
  await store.pass(4_000);
  assertEquals([jobs.length, (await client.queue().stats()).ready], [1, 2]);
  await store.pass(2_000);
  assertEquals(jobs.length, 2);
  const other = startWorker(new VirtualHost(store).client, () => {}, { signal: stop.signal });
  await store.pass(100);
  assertEquals(other.jobs.map(({ message }) => message), [3]);
  stop.abort();
  await stopped;
  assert(host.now() > 10_000);
});

virtualTest("a lapsed claim fences while nobody has claimed the job again", async (client, host, store) => {
  const { job } = await holdJob(client, store, { claimTtlMs: 300, concurrency: 1 });
  host.requestDelayMs = 1_000;
  const writing = client.put("key", "1", { fence: job });
  await store.pass(900);
  assertEquals((await new VirtualHost(store).client.queue().get(job.id))?.state, "ready");
  await writing;
  await client.close();
});

virtualTest("of two deliveries, one completes the job", async (client, host, store) => {
  const { job: first } = await holdJob(client, store, { claimTtlMs: 300, concurrency: 1 });
  const other = new VirtualHost(store).client;
  const { jobs, errors } = startWorker(other, () => new Promise(() => {}));
  host.requestDelayMs = 1_000;
  const committing = client.atomic().sum("revenue", 1n).complete(first).commit();
  await store.pass(900);
  assertEquals(jobs.length, 1);
  await committing;
  await assertRefused(other.atomic().sum("revenue", 1n).complete(jobs[0]!).commit());
  assertEquals([(await other.get("revenue"))?.text, names(errors)], ["1", ["ClaimLostError"]]);
  await Promise.all([client.close(), other.close()]);
});

virtualTest("a handler that catches its lost fence acknowledges nothing", async (client, host, store) => {
  const { job, finish } = await holdJob(client, store, { claimTtlMs: 300, concurrency: 1 });
  const other = new VirtualHost(store).client;
  startWorker(other, () => new Promise(() => {}));
  host.requestDelayMs = 1_000;
  const refused = assertRefused(client.put("key", "1", { fence: job }));
  finish();
  await refused;
  await store.pass(5_000);
  assertEquals([(await readOutcome(other))?.state, await other.get("key")], ["pending", undefined]);
  await Promise.all([client.close(), other.close()]);
});

virtualTest("a completion with an unknown outcome is not repeated", async (client, host, store) => {
  await client.queue().enqueue("job");
  const { errors, jobs } = startWorker(client, async (job) => {
    host.responseDelayMs = 200;
    await client.atomic().sum("revenue", 1n).complete(job).commit({ timeoutMs: 100 });
  });
  await store.pass(20_000);
  assertInstanceOf(errors[0], OutcomeUnknownError);
  assertEquals([(await client.get("revenue"))?.text, jobs.length], ["1", 1]);
  await client.close();
});

virtualTest("one transaction can complete several jobs under a lock, or none", async (client, _, store) => {
  for (const message of [1, 2, 3]) await client.queue().enqueue(message);
  const { jobs } = startWorker(client, () => new Promise(() => {}));
  const fence = await client.lock("batch");
  await store.pass(100);
  const [a, b, c] = jobs as [Job, Job, Job];
  await client.queue().cancel(b.id);
  await assertRefused(client.atomic().complete(a).complete(b).commit({ fence }));
  assertEquals(jobs.map(({ signal }) => signal.aborted), [false, true, false]);
  await client.atomic().complete(a).complete(c).commit({ fence });
  assertEquals((await client.queue().stats()).completed, 2);
  await client.close();
});

virtualTest("a job must be this client's, in this database", async (client, _, store) => {
  const { job } = await holdJob(client, store);
  for (const write of Object.values(WRITES)) {
    await assertRejects(() => write(new VirtualHost(store).client, job), RequestError, "another client");
    await assertRejects(() => write(client.database("shop"), job), RequestError, "in database");
    for (const other of [{ ...job }, undefined, null, job.id]) {
      await assertRejects(() => write(client, other as Job), RequestError);
    }
  }
  await client.close();
});
