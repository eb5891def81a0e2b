/** How leases, locks and elections begin and end, on virtual time. */
import {
  assert,
  assertAlmostEquals,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStrictEquals,
} from "@std/assert";
import GUIDE from "../../../docs/guides/locks.md" with { type: "text" };
import { type ClientRequest, STORE_COMMANDS } from "../../../packraft/mod.ts";
import {
  type Client,
  ClientClosedError,
  type ConnectionStatus,
  ForbiddenError,
  LeaseLostError,
  type Lock,
  LockBusyError,
  NoLeaderError,
  pause,
  QuotaExceededError,
  TimeoutError,
} from "../../../src/client/mod.ts";
import { errorResponse } from "../../support/client/fake_server.ts";
import {
  slowVirtualTest,
  VirtualHost,
  type VirtualStore,
  virtualTest,
} from "../../support/client/virtual_store.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/leadership.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

/** The name of a store command, or else the type of the request. */
function describe(request: ClientRequest): string {
  if (request.type !== "SubmitRequest") return request.type;
  return Object.entries(STORE_COMMANDS).find(([, { number }]) => number === request.command[1])![0];
}

function recordRequests(store: VirtualStore): string[] {
  const requests: string[] = [];
  store.onRequest = (request) => requests.push(describe(request));
  return requests;
}

function untilAborted({ signal }: Pick<Lock, "signal">): Promise<void> {
  return new Promise((resolve) => signal.addEventListener("abort", () => resolve()));
}

async function takeDown(store: VirtualStore, durationMs: number): Promise<void> {
  store.isDown = true;
  await store.pass(durationMs);
  store.isDown = false;
}

/** Takes several seconds, during which other writes wait in the client's queue. */
async function startBulkLoad(client: Client, host: VirtualHost): Promise<{ done: Promise<unknown> }> {
  await client.put("n", 0);
  host.responseDelayMs = 900;
  return { done: Promise.all(Array.from({ length: 5_000 }, () => client.increment("n"))) };
}

// ------------------------------------------------------------------------------------------ endings

virtualTest("every ending aborts the signal before the revocation is sent", async (_, __, store) => {
  type Ending = (client: Client, keep: (claim: Pick<Lock, "signal">) => void) => Promise<unknown>;
  const endings: Record<string, Ending> = {
    async revoke(client, keep) {
      await using lease = await client.lease();
      keep(lease);
    },
    async release(client, keep) {
      await using lock = await client.lock("a");
      keep(lock);
    },
    returns: (client, keep) => client.elect("a", keep),
    throws: (client, keep) =>
      assertRejects(() =>
        client.elect("a", (lock) => {
          keep(lock);
          throw new TypeError("a bug");
        }), TypeError),
    async close(client, keep) {
      keep(await client.lock("a"));
      await client.close();
    },
  };
  for (const [name, end] of Object.entries(endings)) {
    const host = new VirtualHost(store);
    const events: string[] = [];
    store.onRequest = (request) => describe(request) === "revokeLease" && events.push("revoked");
    await end(
      host.client,
      ({ signal }) => signal.addEventListener("abort", () => events.push(signal.reason.name)),
    );
    assertEquals(events, [name === "close" ? "LeaseLostError" : "AbortError", "revoked"], name);
    assertEquals(host.warnings, [], name);
  }
});

virtualTest(
  "a loss is printed, and the lease is neither renewed nor revoked",
  async (client, host, store) => {
    const claims = [await client.lease(), await client.lock("report")];
    await takeDown(store, 12_000);
    const requests = recordRequests(store);
    await store.pass(5_000);
    assert(claims.every(({ signal }) => signal.reason instanceof LeaseLostError));
    assertEquals(requests, []);
    golden("losses", host.warnings.join("\n"));
  },
);

virtualTest("a holder that resumes after its deadline sends no renewal", async (client, host, store) => {
  const lease = await client.lease();
  const requests = recordRequests(store);
  host.pause(9_000);
  await store.pass(9_500);
  assertEquals([lease.signal.aborted, requests], [true, []]);
});

slowVirtualTest(
  "a thousand losses share a line, which close() does not swallow",
  async (client, host, store) => {
    await Promise.all(Array.from({ length: 1_000 }, (_, n) => client.lock(`${n}`)));
    await takeDown(store, 15_000);
    golden("many-losses", host.warnings.splice(0).join("\n"));
    await Promise.all([client.lease(), client.lease()]);
    await takeDown(store, 9_000);
    await client.close();
    assertEquals([host.warnings.length, host.timers.size], [2, 0]);
  },
);

virtualTest("the end of a waiter's lease is not reported as a loss", async (client, host, store) => {
  const other = new VirtualHost(store).client;
  const lock = await other.lock("a");
  // Without a watch, the waiter finds out through its next renewal.
  store.intercept = ({ type }) =>
    type === "SubscribeRequest" ? errorResponse("failedPrecondition") : undefined;
  const waiting = client.lock("a", { ttlMs: 300 });
  await store.pass(50);
  await other.admin.revokeLease((await other.admin.leases()).at(-1)!.id);
  await store.pass(200);
  await lock.release();
  await waiting;
  assertEquals(host.warnings, []);
});

virtualTest(
  "a forced release is noticed at the next renewal, or at 85% of the TTL",
  async (client, _, store) => {
    for (const [isCutOff, expectedMs] of [[false, 3_000], [true, 7_650]] as const) {
      const holder = new VirtualHost(store);
      const startMs = holder.now();
      const lock = await holder.client.lock("a", { ttlMs: 9_000 });
      holder.partitioned = isCutOff;
      await client.admin.revokeLease((await client.admin.leases())[0]!.id);
      assertEquals([await client.lockHolder("a"), lock.isHeld], [undefined, true]);
      await untilAborted(lock);
      assertAlmostEquals(holder.now() - startMs, expectedMs, 10);
      assert(lock.signal.reason instanceof LeaseLostError);
      assertEquals(holder.warnings, [`drafty: lock("a"): ${lock.signal.reason.message}`]);
    }
  },
);

virtualTest(
  "the keys of a lease that is lost, or whose client is closed, last one TTL",
  async (client, _, store) => {
    const [outlasted, closed] = [new VirtualHost(store).client, new VirtualHost(store).client];
    await outlasted.put("lost", "", { lease: await outlasted.lease() });
    await closed.put("closed", "", { lease: await closed.lease() });
    await closed.close();
    await takeDown(store, 30_000);
    await store.pass(9_900);
    assertEquals(await client.count(), 2);
    await store.pass(200);
    assertEquals(await client.count(), 0);
  },
);

virtualTest(
  "a lease of 3 s survives an unresponsive node, which can cost a shorter one",
  async (client, host, store) => {
    const dropNextResponse = () => {
      store.onRequest = () => {
        store.onRequest = undefined;
        host.partitioned = true;
        void store.pass(10).then(() => host.partitioned = false);
      };
    };
    dropNextResponse();
    assertEquals((await client.lease({ ttlMs: 1_000 })).isAlive, false);
    const lease = await client.lease({ ttlMs: 3_000 });
    dropNextResponse();
    await store.pass(5_000);
    assertEquals(lease.isAlive, true);
  },
);

// ----------------------------------------------------------------------------------------- releases

virtualTest(
  "revoke() is retried through an outage, and keeps the process alive until then",
  async (client, host, store) => {
    const lease = await client.lease({ ttlMs: 60_000 });
    await client.put("k", "", { lease });
    const outage = takeDown(store, 30_000);
    await lease.revoke();
    await outage;
    assert(host.timers.size > 0);
    await store.pass(1_500);
    assertEquals(await client.get("k"), undefined);
  },
);

virtualTest("a release that is rejected for good resolves, and is printed", async (client, host, store) => {
  const lock = await client.lock("report");
  store.intercept = () => errorResponse("unauthenticated");
  await lock.release();
  golden("rejected-release", host.warnings.join("\n"));
});

virtualTest(
  "close() prints the releases that it cannot deliver, whose locks then expire",
  async (client, host, store) => {
    const lock = await client.lock("released");
    await Promise.all([client.lock("held"), client.lock("also held")]);
    const lease = await client.lease();
    store.isDown = true;
    await Promise.all([lock.release(), lease.revoke()]);
    await client.close();
    golden(
      "undelivered-releases",
      host.warnings.map((line) => line.replace(/ \(virtual.*/, " (...)")).join("\n"),
    );
    assertEquals(host.timers.size, 0);
    store.isDown = false;
    const other = new VirtualHost(store).client;
    assertEquals((await other.admin.locks()).length, 3);
    await store.pass(10_000);
    assertEquals(await other.admin.locks(), []);
  },
);

virtualTest(
  "a release resolves after 3 s of an outage, and is delivered after it",
  async (client, host, store) => {
    const lock = await client.lock("report", { ttlMs: 60_000 });
    const outage = takeDown(store, 30_000);
    const startMs = host.now();
    await lock.release();
    assertEquals(host.now() - startMs, 3_000);
    await outage;
    await store.pass(6_000);
    assertEquals(await client.lockHolder("report"), undefined);
    golden("late-release", host.warnings.join("\n"));
  },
);

virtualTest("close() makes one last attempt at undelivered revocations", async (client, host, store) => {
  const lock = await client.lock("a", { ttlMs: 60_000 });
  const lease = await client.lease({ ttlMs: 60_000 });
  await client.put("k", "", { lease });
  store.isDown = true;
  await Promise.all([lock.release(), lease.revoke()]);
  store.isDown = false;
  await client.close();
  assertEquals(host.timers.size, 0);
  assertEquals(await new VirtualHost(store).client.admin.leases(), []);
});

virtualTest("close() gives up after 3 s, and leaves no timer", async (client, host, store) => {
  const lock = await client.lock("a");
  store.isDown = true;
  await lock.release();
  await store.pass(10_000);
  const startMs = host.now();
  await client.close();
  assert(host.now() - startMs < 3_050, `it took ${host.now() - startMs} ms`);
  assertEquals(host.timers.size, 0);
});

slowVirtualTest(
  "a release waits behind the writes that its lock protects, however many",
  async (client, host, store) => {
    const lock = await client.lock("a", { ttlMs: 60_000 });
    const other = new VirtualHost(store).client;
    const seenByNext = other.lock("a").then(() => other.get("n"));
    await startBulkLoad(client, host);
    const startMs = host.now();
    await lock.release();
    assertEquals((await seenByNext)?.text, "5000");
    assert(host.now() - startMs < 10_000, "the lock has expired instead");
  },
);

// ---------------------------------------------------------------------------------------- elections

virtualTest(
  "leaders that write, or whose library throws, lead again after an outage",
  async (client, host, store) => {
    const write = async ({ signal }: Lock) => {
      for (;;) {
        await client.put("k", "", { signal });
        await pause(host, 200);
      }
    };
    const leaders: Record<string, (lock: Lock) => Promise<unknown>> = {
      writes: write,
      wraps: (lock) =>
        write(lock).catch((cause) => {
          throw new Error("outer", { cause: new Error("inner", { cause }) });
        }),
      cancels: (lock) => untilAborted(lock).then(() => Promise.reject(new Error("canceled"))),
    };
    const runs: string[] = [];
    const elections = Object.entries(leaders).map(([name, lead]) =>
      client.elect(name, (lock) => {
        runs.push(name);
        return lead(lock);
      })
    );
    await store.pass(1_000);
    await takeDown(store, 30_000);
    await store.pass(6_000); // less than the TTL, which the old leases still have left
    assertEquals(runs.toSorted(), ["cancels", "cancels", "wraps", "wraps", "writes", "writes"]);
    assertMatch(
      host.warnings.find((line) => line.includes("threw"))!,
      /Error: canceled\n +at .*leadership_test/,
    );
    const reports = host.warnings.filter((line) =>
      !line.includes("has been retrying") && !line.includes("works again")
    );
    golden("outage", reports.map((line) => line.split("\n")[0]).join("\n"));
    await client.close();
    assertEquals(await Promise.all(elections), [undefined, undefined, undefined]);
  },
);

virtualTest(
  "the guide's leader outlasts an outage and a failing service, and stops cleanly",
  async (client, host, store) => {
    const [, example] = /```js ignore\nimport .*\n([^`]*client\.elect\("scheduler"[^`]*)```/.exec(GUIDE)!;
    const fencingTokens = new Set<string>();
    const listeners = new Map<string, () => void>();
    const globals = {
      client,
      process: { on: (name: string, listener: () => void) => listeners.set(name, listener) },
      console: { error() {} },
      fetch(_: string, { body }: { body: string }) {
        fencingTokens.add(body);
        return Promise.reject(new TypeError("fetch failed"));
      },
      async sleep(ms: number, _: undefined, { signal }: Lock) {
        await pause(host, ms, signal);
        signal.throwIfAborted();
      },
    };
    const running = new Function(...Object.keys(globals), `return (async () => { ${example} })()`)(
      ...Object.values(globals),
    );
    await store.pass(3_000);
    await takeDown(store, 30_000);
    await store.pass(6_000);
    assertEquals([...listeners.keys()], ["SIGTERM", "SIGINT"]);
    listeners.get("SIGINT")!();
    await running;
    assertEquals([fencingTokens.size, host.timers.size], [2, 0]);
    assertEquals(await new VirtualHost(store).client.lockHolder("scheduler"), undefined);
  },
);

virtualTest("a leader that keeps failing in a full store runs once a second", async (client, host, store) => {
  store.intercept = (request) => request.type === "PutRequest" ? errorResponse("quotaExceeded") : undefined;
  const statuses: ConnectionStatus[] = [];
  let runCount = 0;
  const election = client.elect("a", () => {
    runCount++;
    return client.put("k", "");
  }, { onStatus: (status) => void statuses.push(status) });
  await store.pass(2_500);
  assertEquals(runCount, 3);
  assertEquals(statuses.map(({ connected }) => connected), [true, false, true, false, true, false]);
  assert(statuses[1]?.error instanceof QuotaExceededError);
  store.intercept = undefined;
  assertEquals((await election)?.version, (await client.get("k"))!.version);
  assertEquals(host.warnings, []);
});

virtualTest("a candidate that cannot join in a full store tries once a second", async (client, _, store) => {
  store.intercept = (request) =>
    describe(request) === "acquireLock" ? errorResponse("quotaExceeded") : undefined;
  const requests = recordRequests(store);
  const electing = client.elect("a", () => "led");
  await store.pass(9_500);
  assertEquals(requests.filter((name) => name === "grantLease").length, 10);
  store.intercept = undefined;
  assertEquals(await electing, "led");
});

virtualTest(
  "a leader that ignores its signal is not run a second time meanwhile",
  async (client, _, store) => {
    let runCount = 0;
    const election = client.elect("a", () => ++runCount === 1 ? store.pass(40_000) : undefined);
    await store.pass(100);
    await takeDown(store, 15_000);
    await store.pass(24_000);
    assertEquals([runCount, await client.lockHolder("a")], [1, undefined]);
    await election;
    assertEquals(runCount, 2);
  },
);

virtualTest(
  "onStatus follows a leader only while it waits, and silences neither losses nor late errors",
  async (client, host, store) => {
    const statuses: boolean[] = [];
    const onStatus = ({ connected }: ConnectionStatus) => void statuses.push(connected);
    const lead = (lock: Lock) => untilAborted(lock).then(() => Promise.reject(new Error("a bug")));
    const election = client.elect("a", lead, { onStatus });
    await store.pass(100);
    store.isDown = true;
    await store.pass(8_000);
    assertEquals(statuses, [true]);
    await store.pass(15_000);
    assertEquals(statuses, [true, false]);
    assertEquals(host.warnings.map((line) => /lease lost|told to stop|release.* retrying/.exec(line)?.[0]), [
      "lease lost",
      "told to stop",
      'release("a") has been retrying',
    ]);
    await client.close();
    await election;
  },
);

virtualTest(
  "observe() reports the leader that was elected while it was cut off",
  async (client, host, store) => {
    await using leaders = client.observe("a");
    assertEquals((await leaders.next()).value, undefined);
    const next = leaders.next();
    await store.pass(100);
    host.partitioned = true;
    await new VirtualHost(store).client.lock("a", { value: "elsewhere" });
    await store.pass(60_000); // long enough for its watch to give up, and for a read to fail
    host.partitioned = false;
    assertEquals((await next).value?.text, "elsewhere");
  },
);

virtualTest("an abort or close() ends the pause between two campaigns", async (_, __, store) => {
  for (const ending of ["abort", "close"]) {
    const { client } = new VirtualHost(store);
    const stop = new AbortController();
    const election = client.elect("a", () => Promise.reject(new NoLeaderError("elsewhere")), {
      signal: stop.signal,
    });
    await store.pass(100);
    const startMs = store.events.nowMs;
    if (ending === "abort") stop.abort();
    else await client.close();
    assertEquals([await election, store.events.nowMs - startMs], [undefined, 0]);
  }
});

virtualTest("elect() rejects with an error that is no outage, even one of drafty's", async (client) => {
  const circular = new Error("circular");
  circular.cause = circular;
  const errors = [
    new LockBusyError("another lock"),
    new LeaseLostError("another lease"),
    new TimeoutError("update() kept conflicting", "conflict"),
    new ForbiddenError("no access"),
    circular,
  ];
  for (const error of errors) {
    assertStrictEquals(await assertRejects(() => client.elect("a", () => Promise.reject(error))), error);
  }
  assertEquals(await client.lockHolder("a"), undefined);
});

virtualTest(
  "elect() still rejects at its own timeout, and on a permanent error",
  async (client, _, store) => {
    const timingOut = assertRejects(
      () => client.elect("a", untilAborted, { timeoutMs: 5_000 }),
      LockBusyError,
    );
    const forbidden = assertRejects(() => client.elect("b", untilAborted), ForbiddenError);
    await store.pass(100);
    await takeDown(store, 20_000);
    store.intercept = () => errorResponse("forbidden");
    await Promise.all([timingOut, forbidden]);
  },
);

virtualTest(
  "a leader that blocks for longer than its TTL is reported, and runs again",
  async (client, host) => {
    const { now } = host;
    const runs = [
      () => {
        host.now = () => now() + 20_000;
        throw new TypeError("too late to count");
      },
      async (lock: Lock) => {
        host.now = () => now() + 40_000;
        await lock.release();
        return "too late";
      },
      () => "in time",
    ];
    assertEquals(await client.elect("a", (lock) => runs.shift()!(lock)), "in time");
    golden("blocked", host.warnings.map((line) => line.split("\n")[0]).join("\n"));
  },
);

virtualTest("a stopped leader's error is printed, unless it is the abort itself", async (client, host) => {
  const printErrorOf = async (createError: (signal: AbortSignal) => Error) => {
    const stop = new AbortController();
    const result = await client.elect("a", ({ signal }) => {
      stop.abort();
      throw createError(signal);
    }, { signal: stop.signal });
    assertEquals(result, undefined);
    return host.warnings.splice(0).join();
  };
  assertEquals(await printErrorOf(({ reason }) => new Error("wrapped", { cause: reason })), "");
  assertMatch(await printErrorOf(() => new TypeError("a bug")), /TypeError: a bug\n +at /);
  const canceled = Object.assign(new Error("canceled"), { name: "CanceledError" });
  assertMatch(await printErrorOf(() => canceled), /CanceledError: canceled$/);
});

// ---------------------------------------------------------------------------------------- acquiring

virtualTest(
  "a free lock takes two requests, and tryLock() three, or one if it is held",
  async (client, _, store) => {
    const requests = recordRequests(store);
    await client.lock("a");
    assertEquals(requests.splice(0), ["grantLease", "acquireLock"]);
    assertEquals(await client.elect("b", () => requests.splice(0)), ["grantLease", "acquireLock"]);
    requests.length = 0;
    await client.tryLock("c");
    assertEquals(requests.splice(0), ["QueryRequest", "grantLease", "acquireLock"]);
    store.intercept = ({ type }) => type === "SubmitRequest" ? errorResponse("quotaExceeded") : undefined;
    assertEquals([await client.tryLock("c"), requests], [undefined, ["QueryRequest"]]);
  },
);

virtualTest("of several tryLock() calls at once, one wins and the others leave nothing", async (client) => {
  const locks = await Promise.all([1, 2, 3].map(() => client.tryLock("a")));
  assertEquals(locks.map((lock) => lock?.isHeld), [true, undefined, undefined]);
  assertEquals((await client.admin.leases()).length, 1);
});

virtualTest(
  "a response that was lost for longer than the TTL does not grant the lock",
  async (_, __, store) => {
    for (const method of ["lock", "tryLock"] as const) {
      const host = new VirtualHost(store);
      let attemptCount = 0;
      store.onRequest = (request) => {
        if (describe(request) === "acquireLock" && ++attemptCount === 1) host.partitioned = true;
      };
      let outcome: unknown = "pending";
      host.client[method](method, { ttlMs: 1_000 }).then(
        (lock) => outcome = lock,
        (error) => outcome = error.code,
      );
      await store.pass(1_500);
      store.onRequest = undefined;
      const next = await new VirtualHost(store).client.lock(method, { timeoutMs: 0 });
      host.partitioned = false;
      await store.pass(4_000);
      assertEquals(outcome, method === "lock" ? "pending" : "leaseLost");
      await next.release();
      await store.pass(100);
      if (method === "lock") {
        assert((outcome as Lock).fencingToken > next.fencingToken);
      }
    }
  },
);

virtualTest(
  "a lease that is half over is renewed before its lock is returned",
  async (client, host, store) => {
    for (const method of ["lock", "tryLock"] as const) {
      const requests: string[] = [];
      store.onRequest = (request) => {
        requests.push(describe(request));
        if (describe(request) === "acquireLock") host.pause(4_000);
      };
      const lock = await client[method](method);
      // The overdue regular renewal has only just been sent, so the store has seen one only if the call has waited.
      assert(requests.includes("renewLease"), method);
      await lock!.release();
    }
  },
);

virtualTest("a call that is cancelled at any point leaves the lock free", async (_, __, store) => {
  for (const method of ["lock", "tryLock", "close"] as const) {
    for (let afterMs = 0; afterMs < 8; afterMs++) {
      const { client } = new VirtualHost(store);
      const stop = new AbortController();
      const call = client[method === "close" ? "lock" : method]("a", { signal: stop.signal });
      const settled = call.then((lock) => lock?.release(), () => {});
      await store.pass(afterMs);
      if (method === "close") await client.close();
      else stop.abort();
      await settled;
      await store.pass(10);
      assertEquals(
        await new VirtualHost(store).client.lockHolder("a"),
        undefined,
        `${method} at ${afterMs} ms`,
      );
    }
  }
});

slowVirtualTest(
  "a waiter that gives up leaves the queue ahead of its client's bulk load",
  async (client, host, store) => {
    const other = new VirtualHost(store).client;
    const lock = await other.lock("a");
    const stop = new AbortController();
    const waiting = assertRejects(() => client.lock("a", { signal: stop.signal }));
    await store.pass(100);
    const load = await startBulkLoad(client, host);
    stop.abort();
    await waiting;
    await lock.release();
    assertEquals(await other.lockHolder("a"), undefined);
    await load.done;
  },
);

virtualTest(
  "in an outage, a waiter that times out or is aborted takes a second more to leave",
  async (client, _, store) => {
    await client.lock("a", { ttlMs: 60_000 });
    const other = new VirtualHost(store).client;
    const stop = new AbortController();
    const startMs = store.events.nowMs;
    const measure = (call: Promise<unknown>) =>
      call.catch((error) => [error.name, store.events.nowMs - startMs]);
    const endings = Promise.all([
      measure(other.lock("a", { timeoutMs: 2_000 })),
      measure(other.lock("a", { signal: stop.signal })),
    ]);
    await store.pass(500);
    store.isDown = true;
    stop.abort();
    assertEquals(await endings, [["LockBusyError", 3_000], ["AbortError", 1_500]]);
  },
);

virtualTest(
  "an aborted tryLock() first leaves the lock's queue, for a second at most",
  async (_, __, store) => {
    for (const [isOutage, waitMs] of [[false, 2], [true, 1_000]] as const) {
      const stop = new AbortController();
      let abortedMs = NaN;
      store.onRequest = (request) => {
        if (describe(request) !== "acquireLock") return;
        store.isDown = isOutage;
        abortedMs = store.events.nowMs;
        stop.abort();
      };
      const { client } = new VirtualHost(store);
      const error = await assertRejects(() => client.tryLock("a", { signal: stop.signal }));
      assertStrictEquals(error, stop.signal.reason);
      assertEquals(store.events.nowMs - abortedMs, waitMs);
      if (!isOutage) assertEquals(await client.lockHolder("a"), undefined);
    }
  },
);

virtualTest("the timeoutMs of admin.locks() bounds its requests together", async (client, host) => {
  await client.lock("a");
  host.responseDelayMs = 600;
  await assertRejects(() => client.admin.locks({ timeoutMs: 1_000 }), TimeoutError);
});

virtualTest(
  "close() during an outage does not tell a waiter that it has recovered",
  async (client, host, store) => {
    await new VirtualHost(store).client.lock("a");
    const waiting = assertRejects(() => client.lock("a"), ClientClosedError);
    await store.pass(100);
    store.isDown = true;
    await store.pass(20_000);
    await client.close();
    await waiting;
    assertEquals(host.warnings.slice(1).map((line) => line.split(",")[0]), [
      'drafty: lock("a") has stopped retrying',
      'drafty: release("a"): gave up',
    ]);
  },
);
