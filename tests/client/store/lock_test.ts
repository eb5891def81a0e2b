/** Tests leases, locks and elections against a cluster with a fake clock. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { getEventListeners } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { ByteWriter, WATCH_EVENTS } from "../../../packraft/mod.ts";
import {
  Client,
  ClientClosedError,
  connect,
  type ConnectionStatus,
  LeaseLostError,
  type Lock,
  LockBusyError,
  QuotaExceededError,
  RejectedError,
  RequestError,
  RpcCalls,
  RpcClient,
} from "../../../src/client/mod.ts";
import { parseAddresses } from "../../../src/client/store/connect.ts";
import { HttpCluster } from "../../support/api/http_node.ts";
import { errorResponse } from "../../support/client/fake_server.ts";
import { SocketTime, TickingTime } from "../../support/client/fake_time.ts";
import { StoreCluster } from "../../support/client/store_cluster.ts";
import { goldenFile } from "../../support/golden.ts";
import { testOnLoopback } from "../../support/loopback.ts";
import { eventually, WAIT_TIMEOUT_MS } from "../../support/waiting.ts";
import expected from "./testdata/lock.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const isAllowed = (await Deno.permissions.query({ name: "net" })).state === "granted";

/** A test with several clients of one store. */
function lockTest(
  name: string,
  run: (cluster: StoreCluster, newClient: () => Promise<Client>) => Promise<void>,
): void {
  Deno.test({
    name: isAllowed ? name : `${name} (ignored: needs --allow-net)`,
    ignore: !isAllowed,
    async fn() {
      await using cluster = new StoreCluster();
      const clients: Client[] = [];
      try {
        await run(cluster, async () => {
          const client = await connect(cluster.addresses);
          clients.push(client);
          return client;
        });
      } finally {
        for (const client of clients) await client.close();
      }
    },
  });
}

lockTest("revoking a lease deletes its keys", async (_cluster, newClient) => {
  const client = await newClient();
  const lease = await client.lease();
  await client.put("a", "x", { lease });
  await client.atomic().set("b", "x", { lease }).set("c", "x").commit();
  await lease.revoke();
  assertEquals((await client.list().toArray()).map(({ keyText }) => keyText), ["c"]);
  golden(
    "revoked-lease",
    (await assertRejects(() => client.put("a", "x", { lease }), RejectedError)).message,
  );
});

lockTest("lease grants and renewals overtake the client's queued writes", async (cluster) => {
  const time = new SocketTime();
  await using client = await connect(cluster.addresses, { platform: time, attemptTimeoutMs: 60_000 });
  const held = await client.lease({ ttlMs: 9_000 });
  const submitted: number[] = [];
  cluster.intercept = (request) =>
    void (request.type === "SubmitRequest" && submitted.push(request.sequence));
  const puts = Array.from({ length: 2_000 }, () => client.put("a", "", { timeoutMs: 60_000 }));
  const granted = client.lease();
  await Promise.all([time.pass(3_000), granted, ...puts]);
  assertEquals([submitted, held.isAlive], [[1_026, 1_027], true]);
});

lockTest(
  "a lease renews automatically, and is reported lost before it expires if renewals fail",
  async (cluster) => {
    const time = new SocketTime();
    const client = await connect(cluster.addresses, { platform: time });
    const lease = await client.lease({ ttlMs: 9_000 });
    await client.put("a", "x", { lease });
    for (let i = 0; i < 5; i++) {
      const writes = cluster.index;
      await time.pass(3_000);
      while (cluster.index === writes) await time.pass(0);
      cluster.pass(3_000);
      assertEquals((await client.get("a"))?.text, "x");
    }
    cluster.intercept = () => "silence";
    await time.pass(7_600);
    assertEquals([lease.signal.aborted, lease.isAlive], [false, true]);
    await time.pass(100);
    assertEquals([lease.signal.aborted, lease.isAlive], [true, false]);
    assert(lease.signal.reason instanceof LeaseLostError);
    client.close();
  },
);

lockTest("a holder whose clock has stopped finds out at its next renewal", async (cluster, newClient) => {
  const time = new SocketTime();
  await using client = await connect(cluster.addresses, { platform: time });
  const lock = await client.lock("deploy", { ttlMs: 9_000 });
  cluster.pass(9_000);
  await (await newClient()).lock("deploy");
  assertEquals(lock.isHeld, true);
  await time.pass(3_000);
  await eventually("the renewal to fail", WAIT_TIMEOUT_MS, () => lock.signal.aborted);
  assert(lock.signal.reason instanceof LeaseLostError);
});

lockTest(
  "contenders hold a lock one at a time, with increasing fencing tokens",
  async (_cluster, newClient) => {
    const clients = [await newClient(), await newClient(), await newClient()];
    const held: string[] = [];
    let holders = 0;
    await Promise.all(clients.flatMap((client, i) =>
      [0, 1, 2].map(async (round) => {
        await using lock = await client.lock("deploy", { value: `${i}.${round}` });
        assertEquals(++holders, 1);
        held.push(lock.fencingToken);
        assertEquals(await client.lockHolder("deploy"), {
          fencingToken: lock.fencingToken,
          text: `${i}.${round}`,
        });
        holders--;
      })
    ));
    assertEquals([held.length, held], [9, held.toSorted()]);
    assertEquals(await clients[0]?.lockHolder("deploy"), undefined);
    assertEquals(await clients[0]?.count(), 0);
  },
);

lockTest(
  "a timed-out or aborted waiter leaves the queue, and other locks are unaffected",
  async (cluster, newClient) => {
    const client = await newClient();
    await using other = await connect(cluster.addresses, { platform: new TickingTime() });
    const lock = await client.lock("deploy");
    await assertRejects(
      () => other.lock("deploy", { timeoutMs: 50 }),
      LockBusyError,
      "50 ms",
    );
    const reason = new Error("no more time");
    const controller = new AbortController();
    const waiting = other.lock("deploy", { signal: controller.signal });
    setTimeout(() => controller.abort(reason), 20);
    assertEquals(await waiting.catch((error) => error), reason);
    await (await other.lock("backup", { timeoutMs: 1_000 })).release();
    await lock.release();
    await (await other.lock("deploy", { timeoutMs: 1_000 })).release();
  },
);

lockTest(
  "when the holder crashes, the next waiter acquires the lock with a greater fencing token",
  async (cluster, newClient) => {
    const platform = new SocketTime();
    const rpc = new RpcClient({ servers: parseAddresses(cluster.addresses), platform });
    await using client = new Client(new RpcCalls(rpc, platform));
    const other = await newClient();
    const lock = await client.lock("deploy", { ttlMs: 10_000 });
    const waiting = other.lock("deploy", { ttlMs: 60_000 });
    rpc.close(); // drops the connections without releasing the lock
    while (await other.database("drafty.locks").count() < 2) {
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
    cluster.pass(9_999);
    assertEquals((await other.lockHolder("deploy"))?.fencingToken, lock.fencingToken);
    cluster.pass(1);
    const next = await waiting;
    assert(next.fencingToken > lock.fencingToken);
    await next.release();
  },
);

lockTest("a waiter keeps its queue position while there is no leader", async (cluster, newClient) => {
  const client = await newClient();
  const lock = await client.lock("deploy");
  const time = new SocketTime();
  const other = await connect(cluster.addresses, { platform: time });
  const waiting = other.lock("deploy", { ttlMs: 2_000 });
  const queueVersions = async () =>
    (await client.database("drafty.locks").list().toArray()).map(({ version }) => version);
  while ((await queueVersions()).length < 2) await time.pass(0);
  const [, waiterVersion] = await queueVersions();
  cluster.intercept = () => "silence";
  for (let seconds = 0; seconds < 10; seconds++) await time.pass(1_000);
  cluster.intercept = undefined;
  await lock.release();
  let next: Lock | undefined;
  void waiting.then((lock) => next = lock);
  while (next === undefined) await time.pass(100);
  assertEquals([next.fencingToken, next.isHeld], [waiterVersion, true]);
  await other.close();
});

lockTest("waiting for a lock survives watch buffer compaction", async (cluster, newClient) => {
  const client = await newClient();
  const other = await newClient();
  const lock = await client.lock("deploy");
  const writer = new ByteWriter();
  WATCH_EVENTS.write(writer, { version: 9, changes: [], more: false, compactedVersion: 9 });
  const compacted = {
    type: "SubscribeResponse",
    done: true,
    progressVersion: 0,
    events: [writer.take()],
  } as const;
  cluster.intercept = ({ type }) => {
    if (type !== "SubscribeRequest") return undefined;
    if (++cluster.subscriptionCount === 3) void lock.release();
    return compacted;
  };
  await (await other.lock("deploy")).release();
});

lockTest("a released lock is acquired even if nodes are at their watch limit", async (cluster, newClient) => {
  const lock = await (await newClient()).lock("deploy");
  const time = new SocketTime();
  await using other = await connect(cluster.addresses, { platform: time });
  let rejectedCount = 0;
  cluster.intercept = ({ type }) => {
    if (type !== "SubscribeRequest") return undefined;
    rejectedCount++;
    return errorResponse("failedPrecondition");
  };
  let next: Lock | undefined;
  other.lock("deploy").then((lock) => next = lock, () => {});
  while (rejectedCount === 0) await time.pass(0);
  await lock.release();
  while (next === undefined && rejectedCount < 30) await time.pass(100);
  assertEquals(next?.isHeld, true);
});

lockTest(
  "elect() campaigns again after losing leadership, until the callback finishes as leader",
  async (cluster) => {
    const time = new SocketTime();
    const client = await connect(cluster.addresses, { platform: time });
    const terms: string[] = [];
    const result = await client.elect("leader", async ({ fencingToken, signal }) => {
      terms.push(fencingToken);
      if (terms.length === 2) return "done";
      cluster.pass(10_000);
      await time.pass(10_000);
      throw signal.reason;
    });
    assertEquals([result, terms.length, terms], ["done", 2, terms.toSorted()]);
    await assertRejects(
      () => client.elect("leader", () => Promise.reject(new Error("callback failed"))),
      Error,
      "callback failed",
    );
    assertEquals(await client.lockHolder("leader"), undefined);
    client.close();
  },
);

lockTest(
  "a lock is not acquired with a lease whose expiry was already in flight",
  async (cluster, newClient) => {
    const client = await newClient();
    let hasRead = false;
    // The lease expires after the queue is read and before the next write.
    cluster.intercept = ({ type }) => {
      hasRead ||= type === "QueryRequest";
      if (!hasRead || type !== "SubmitRequest") return undefined;
      cluster.intercept = undefined;
      cluster.pass(600_000);
    };
    await using lock = await client.lock("deploy", { ttlMs: 600_000 });
    await client.atomic().set("a", "x").commit();
    assertEquals((await client.lockHolder("deploy"))?.fencingToken, lock.fencingToken);
  },
);

lockTest("lock() keeps waiting if it is called while there is no leader", async (cluster) => {
  const time = new SocketTime();
  await using client = await connect(cluster.addresses, { platform: time });
  cluster.intercept = () => "silence";
  let outcome: unknown;
  client.lock("deploy").then((lock) => outcome = lock.isHeld, (error) => outcome = error);
  const timedOut = client.lock("backup", { timeoutMs: 2_000 }).catch((error) => error.message);
  for (let seconds = 0; seconds < 20; seconds++) await time.pass(1_000);
  golden("acquire-timeout", `${await timedOut}`);
  cluster.intercept = undefined;
  while (outcome === undefined) await time.pass(100);
  assertEquals(outcome, true);
});

lockTest("release() retries if the first attempt times out", async (cluster, newClient) => {
  const time = new SocketTime();
  await using client = await connect(cluster.addresses, { platform: time });
  const lock = await client.lock("deploy");
  cluster.intercept = () => {
    cluster.intercept = undefined;
    return "silence";
  };
  let isReleased = false;
  void lock.release().then(() => isReleased = true);
  while (cluster.intercept !== undefined) await time.pass(0);
  await time.pass(1_000);
  for (let ms = 0; !isReleased; ms += 100) await time.pass(ms < 1_000 ? 100 : 0);
  assertEquals(await (await newClient()).lockHolder("deploy"), undefined);
});

lockTest("a lease whose grant was slow is renewed in time", async (cluster) => {
  const time = new SocketTime();
  await using client = await connect(cluster.addresses, { platform: time });
  cluster.intercept = () => {
    cluster.intercept = undefined;
    void time.pass(600);
  };
  const lease = await client.lease({ ttlMs: 1_000 });
  const writes = cluster.index;
  await time.pass(0);
  await client.put("a", "x"); // completes after the renewal
  assertEquals(cluster.index, writes + 2);
  await time.pass(300);
  assertEquals(lease.isAlive, true);
});

lockTest(
  "lock() rejects a TTL beyond the timer range and an empty or overlong name",
  async (_cluster, newClient) => {
    const client = await newClient();
    golden(
      "ttl-out-of-range",
      (await assertRejects(() => client.lock("deploy", { ttlMs: 2 ** 31 }), RequestError)).message,
    );
    golden("empty-name", (await assertRejects(() => client.lock(""), RequestError)).message);
    golden("long-name", (await assertRejects(() => client.lock("x".repeat(1_025)), RequestError)).message);
    await (await client.lock("x".repeat(1_024))).release();
  },
);

lockTest(
  "aborting elect() signals the callback and holds the lock until it returns",
  async (_cluster, newClient) => {
    const client = await newClient();
    const controller = new AbortController();
    const reason = new Error("shutting down");
    const elected = client.elect("leader", async ({ signal, fencingToken }) => {
      controller.abort(reason);
      assertEquals(
        [signal.reason, (await client.lockHolder("leader"))?.fencingToken],
        [reason, fencingToken],
      );
    }, { signal: controller.signal });
    assertEquals(await elected, undefined);
    assertEquals(await client.lockHolder("leader"), undefined);
  },
);

lockTest(
  "elect() campaigns again after losing leadership, whether the callback throws or returns",
  async (cluster) => {
    const time = new SocketTime();
    await using client = await connect(cluster.addresses, { platform: time });
    const terms = [
      async ({ signal }: Lock) => {
        cluster.pass(10_000);
        await Promise.all([sleep(60_000, undefined, { signal }), time.pass(10_000)]);
      },
      () => {
        cluster.pass(10_000);
        time.stall(10_000);
        return "too late";
      },
      async (lock: Lock) => {
        await lock.release();
        return "released explicitly";
      },
    ];
    assertEquals(
      await client.elect("leader", async (lock) => await terms.shift()?.(lock)),
      "released explicitly",
    );
  },
);

lockTest("elect() waits until a full store has space, but lock() reports it", async (cluster, newClient) => {
  const client = await newClient();
  let rejectionsLeft = 3;
  cluster.intercept = ({ type }) =>
    type === "SubmitRequest" && rejectionsLeft-- > 0 ? errorResponse("quotaExceeded") : undefined;
  await assertRejects(() => client.lock("leader"), QuotaExceededError);
  assertEquals(await client.elect("leader", () => "led"), "led");
});

testOnLoopback(
  "a full store lets a holder release, and elect() leads once there is space",
  async () => {
    await using cluster = new HttpCluster(1, "[storage]\nquota_bytes = 300000");
    await cluster.start(1);
    await using client = await connect({ servers: cluster.servers, timeoutMs: WAIT_TIMEOUT_MS });
    const lock = await client.lock("held", { ttlMs: 600_000 });
    let keyCount = 0;
    for (const length of [50_000, 2_000, 0]) {
      await assertRejects(async () => {
        for (;;) await client.put(`${keyCount++}`, "x".repeat(length));
      }, QuotaExceededError);
    }
    const statuses: ConnectionStatus[] = [];
    const candidate = client.elect("vacant", () => "led", {
      onStatus: (status) => void statuses.push(status),
    });
    await eventually(
      "a rejected campaign",
      WAIT_TIMEOUT_MS,
      () => statuses.at(-1)?.error instanceof QuotaExceededError,
    );

    await lock.release();
    await eventually(
      "the release",
      WAIT_TIMEOUT_MS,
      async () => await client.lockHolder("held") === undefined,
    );
    await client.delete("0");
    assertEquals(await candidate, "led");
  },
);

lockTest("a signal that outlives elect() does not retain its locks", async (_cluster, newClient) => {
  const client = await newClient();
  const stopping = new AbortController();
  await client.elect("leader", () => {}, { signal: stopping.signal });
  assertEquals(getEventListeners(stopping.signal, "abort"), [], "the signal still references the lock");
});

lockTest("the lock database cannot be dropped, since that would allow two holders", async (_, newClient) => {
  const client = await newClient();
  const other = await newClient();
  await using lock = await client.lock("deploy");
  golden(
    "drop-lock-database",
    (await assertRejects(() => other.dropDatabase("drafty.locks"), RequestError)).message,
  );
  assertEquals((await other.lockHolder("deploy"))?.fencingToken, lock.fencingToken);
});

lockTest(
  "disposing a database handle leaves its parent and the parent's locks intact",
  async (_, newClient) => {
    const parent = await newClient();
    const lock = await parent.lock("deploy");
    await parent.database("orders")[Symbol.asyncDispose]();
    await parent.database().close();
    assertEquals([lock.isHeld, (await parent.lockHolder("deploy"))?.fencingToken], [true, lock.fencingToken]);
  },
);

lockTest("close() fails calls immediately and resolves when all locks are released", async (_, newClient) => {
  const client = await newClient();
  const other = await newClient();
  const held = await client.lock("deploy");
  const releasing = await client.database().lock("backup");
  void releasing.release();
  void client.close();
  assert(held.signal.aborted);
  await assertRejects(() => client.put("a", "x"), ClientClosedError);
  await client.close();
  assertEquals(await other.database("drafty.locks").count(), 0);
});

lockTest(
  "expiry and deletion hand a lock over, but never to an expired waiter",
  async (cluster, newClient) => {
    const client = await newClient();
    const locks = client.database("drafty.locks");
    for (const [position, ttlMs] of [600_000, 600_001, 900_000, 900_000].entries()) {
      await locks.atomic().setVersionstamped(["a"], `${position}`, { lease: await client.lease({ ttlMs }) })
        .commit();
    }
    using watcher = locks.watch();
    await watcher.ready;
    const batches = watcher.batches();
    const nextGrants = async () => (await batches.next()).value!.events.filter(({ kind }) => kind === "set");
    cluster.pass(600_001);
    const grants = await nextGrants();
    assertEquals(grants.map(({ text }) => text), ["2"]);
    await locks.delete(grants[0]!.key);
    assertEquals((await nextGrants()).map(({ text }) => text), ["3"]);
  },
);

lockTest(
  "one signal ends watch, listen, observe and a waiting elect without an error",
  async (cluster, newClient) => {
    const client = await newClient();
    await client.lock("leader");
    const stop = new AbortController();
    const run = ({ signal } = stop) =>
      Promise.all([
        Array.fromAsync(client.watch({}, { signal })),
        Array.fromAsync(client.observe("leader", { signal })),
        client.queue().listen(() => {}, { signal }),
        client.elect("leader", () => "led", { signal }),
      ]);
    const running = run();
    await eventually("four watches", WAIT_TIMEOUT_MS, () => cluster.subscriptionCount >= 4);
    stop.abort();
    assertEquals((await running)[3], undefined);
    assertEquals(await run(), [[], [], undefined, undefined]);
  },
);

lockTest(
  "a lock's keys cannot be overwritten, which would look like a hand-over",
  async (_cluster, newClient) => {
    const client = await newClient();
    await client.lock("a");
    const locks = client.database("drafty.locks");
    const [entry] = await locks.list().toArray();
    await assertRejects(() => locks.touch(entry!.key, { ttlMs: 60_000 }), RejectedError, "internal");
    await assertRejects(() => locks.put(entry!.key, "x"), RejectedError, "internal");
  },
);

lockTest(
  "close() ends listen, watch, observe and elect without an error, but rejects new ones",
  async (cluster, newClient) => {
    await (await newClient()).lock("leader");
    const client = await newClient();
    const start = () => [
      client.queue().listen(() => {}),
      Array.fromAsync(client.watch()),
      Array.fromAsync(client.observe("leader")),
      client.elect("leader", () => {}),
    ];
    const running = start();
    await eventually("four watches", WAIT_TIMEOUT_MS, () => cluster.subscriptionCount >= 4);
    await Promise.all([client.close(), ...running]);
    await Promise.all(start().map((call) => assertRejects(() => call, ClientClosedError)));
  },
);
