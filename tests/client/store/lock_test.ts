/**
 * Leases, locks and elections, on a cluster whose time passes when the test says so.
 */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { setTimeout as sleep } from "node:timers/promises";
import { ByteWriter, NEWS } from "../../../packraft/mod.ts";
import {
  Client,
  ClientClosedError,
  connect,
  LeaseLostError,
  type Lock,
  LockBusyError,
  RejectedError,
  RequestError,
  RpcClient,
  StoreCalls,
} from "../../../src/client/mod.ts";
import { addressesIn } from "../../../src/client/store/connect.ts";
import { errorResponse } from "../fake_server.ts";
import { SocketTime } from "../fake_time.ts";
import { StoreCluster } from "../store_cluster.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/lock.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const isAllowed = (await Deno.permissions.query({ name: "net" })).state === "granted";

/** A test with several clients of one store. */
function lockTest(
  sentence: string,
  run: (cluster: StoreCluster, client: () => Promise<Client>) => Promise<void>,
): void {
  Deno.test({
    name: isAllowed ? sentence : `${sentence} (ignored: needs --allow-net)`,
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

lockTest("what was set with a lease goes with it", async (_cluster, client) => {
  const one = await client();
  const lease = await one.lease();
  await one.put("a", "x", { lease });
  await one.atomic().set("b", "x", { lease }).set("c", "x").commit();
  await lease.revoke();
  assertEquals((await one.list().toArray()).map(({ keyText }) => keyText), ["c"]);
  golden("revoked-lease", (await assertRejects(() => one.put("a", "x", { lease }), RejectedError)).message);
});

lockTest("a lease is granted and renewed before the writes of its client that wait", async (cluster) => {
  const time = new SocketTime();
  await using one = await connect(cluster.addresses, { platform: time, attemptTimeoutMs: 60_000 });
  const held = await one.lease({ ttlMs: 9_000 });
  const submitted: number[] = [];
  cluster.intercept = (request) =>
    void (request.type === "SubmitRequest" && submitted.push(request.sequence));
  const puts = Array.from({ length: 2_000 }, () => one.put("a", "", { timeoutMs: 60_000 }));
  const granted = one.lease();
  await Promise.all([time.pass(3_000), granted, ...puts]);
  assertEquals([submitted, held.isAlive], [[1_026, 1_027], true]);
});

lockTest("a lease renews itself; one that cannot is lost before it has ended", async (cluster) => {
  const time = new SocketTime();
  const one = await connect(cluster.addresses, { platform: time });
  const lease = await one.lease({ ttlMs: 9_000 });
  await one.put("a", "x", { lease });
  for (let i = 0; i < 5; i++) {
    const writes = cluster.index;
    await time.pass(3_000);
    while (cluster.index === writes) await time.pass(0);
    cluster.pass(3_000);
    assertEquals((await one.get("a"))?.text, "x");
  }
  cluster.intercept = () => "silence";
  await time.pass(7_600);
  assertEquals([lease.signal.aborted, lease.isAlive], [false, true]);
  await time.pass(100);
  assertEquals([lease.signal.aborted, lease.isAlive], [true, false]);
  assert(lease.signal.reason instanceof LeaseLostError);
  one.close();
});

lockTest(
  "those who want a lock have it one after the other, with growing tokens",
  async (_cluster, client) => {
    const clients = [await client(), await client(), await client()];
    const held: string[] = [];
    let holders = 0;
    await Promise.all(clients.flatMap((one, i) =>
      [0, 1, 2].map(async (turn) => {
        await using lock = await one.lock("door", { value: `${i}.${turn}` });
        assertEquals(++holders, 1);
        held.push(lock.fencingToken);
        assertEquals(await one.lockHolder("door"), {
          fencingToken: lock.fencingToken,
          value: `${i}.${turn}`,
        });
        holders--;
      })
    ));
    assertEquals([held.length, held], [9, held.toSorted()]);
    assertEquals(await clients[0]?.lockHolder("door"), undefined);
    assertEquals(await clients[0]?.count(), 0);
  },
);

lockTest(
  "who waits in vain leaves the queue, and a lock of another name is free",
  async (_cluster, client) => {
    const [one, other] = [await client(), await client()];
    const lock = await one.lock("door");
    await assertRejects(
      () => other.lock("door", { timeoutMs: 50 }),
      LockBusyError,
      "50 ms",
    );
    const reason = new Error("no more time");
    const giveUp = new AbortController();
    const waiting = other.lock("door", { signal: giveUp.signal });
    setTimeout(() => giveUp.abort(reason), 20);
    assertEquals(await waiting.catch((error) => error), reason);
    await (await other.lock("window", { timeoutMs: 1_000 })).release();
    await lock.release();
    await (await other.lock("door", { timeoutMs: 1_000 })).release();
  },
);

lockTest("when a holder dies the next one has the lock, and a greater token", async (cluster, client) => {
  const platform = new SocketTime();
  const rpc = new RpcClient({ servers: addressesIn(cluster.addresses), platform });
  await using one = new Client(new StoreCalls(rpc, platform));
  const other = await client();
  const lock = await one.lock("door", { ttlMs: 10_000 });
  const waiting = other.lock("door", { ttlMs: 60_000 });
  rpc.close(); // drops the connections without releasing the lock
  while (await other.database("drafty.locks").count() < 2) {
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
  cluster.pass(9_999);
  assertEquals((await other.lockHolder("door"))?.fencingToken, lock.fencingToken);
  cluster.pass(1);
  const next = await waiting;
  assert(next.fencingToken > lock.fencingToken);
  await next.release();
});

lockTest("who waits keeps his place while there is no leader", async (cluster, client) => {
  const one = await client();
  const lock = await one.lock("door");
  const time = new SocketTime();
  const other = await connect(cluster.addresses, { platform: time });
  const waiting = other.lock("door", { ttlMs: 2_000 });
  const places = async () =>
    (await one.database("drafty.locks").list().toArray()).map(({ version }) => version);
  while ((await places()).length < 2) await time.pass(0);
  const [, place] = await places();
  cluster.intercept = () => "silence";
  for (let seconds = 0; seconds < 10; seconds++) await time.pass(1_000);
  cluster.intercept = undefined;
  await lock.release();
  let next: Lock | undefined;
  void waiting.then((lock) => next = lock);
  while (next === undefined) await time.pass(100);
  assertEquals([next.fencingToken, next.isHeld], [place, true]);
  await other.close();
});

lockTest("a lock is waited for though no node remembers what happened", async (cluster, client) => {
  const [one, other] = [await client(), await client()];
  const lock = await one.lock("door");
  const writer = new ByteWriter();
  NEWS.write(writer, { version: 9, changes: [], more: false, goneUpTo: 9 });
  const gone = { type: "SubscribeResponse", isOver: true, toldUpTo: 0, news: [writer.take()] } as const;
  cluster.intercept = ({ type }) => {
    if (type !== "SubscribeRequest") return undefined;
    if (++cluster.subscriptionCount === 3) void lock.release();
    return gone;
  };
  await (await other.lock("door")).release();
});

lockTest("a lock that is free is taken though no node has room for a watch", async (cluster, client) => {
  const lock = await (await client()).lock("door");
  const time = new SocketTime();
  await using other = await connect(cluster.addresses, { platform: time });
  let refusedCount = 0;
  cluster.intercept = ({ type }) => {
    if (type !== "SubscribeRequest") return undefined;
    refusedCount++;
    return errorResponse("failedPrecondition");
  };
  let next: Lock | undefined;
  other.lock("door").then((lock) => next = lock, () => {});
  while (refusedCount === 0) await time.pass(0);
  await lock.release();
  while (next === undefined && refusedCount < 30) await time.pass(100);
  assertEquals(next?.isHeld, true);
});

lockTest("who leads does so again when it has lost that, until it returns by itself", async (cluster) => {
  const time = new SocketTime();
  const one = await connect(cluster.addresses, { platform: time });
  const terms: string[] = [];
  const result = await one.elect("leader", async ({ fencingToken: token, signal }) => {
    terms.push(token);
    if (terms.length === 2) return "done";
    cluster.pass(10_000);
    await time.pass(10_000);
    throw signal.reason;
  });
  assertEquals([result, terms.length, terms], ["done", 2, terms.toSorted()]);
  await assertRejects(
    () => one.elect("leader", () => Promise.reject(new Error("its own"))),
    Error,
    "its own",
  );
  assertEquals(await one.lockHolder("leader"), undefined);
  one.close();
});

lockTest("a lock is not held on a lease whose end was already on its way", async (cluster, client) => {
  const one = await client();
  let hasRead = false;
  // The end comes after the read of the queue, and before any later write.
  cluster.intercept = ({ type }) => {
    hasRead ||= type === "QueryRequest";
    if (!hasRead || type !== "SubmitRequest") return undefined;
    cluster.intercept = undefined;
    cluster.pass(600_000);
  };
  await using lock = await one.lock("door", { ttlMs: 600_000 });
  await one.atomic().set("a", "x").commit();
  assertEquals((await one.lockHolder("door"))?.fencingToken, lock.fencingToken);
});

lockTest("who comes while there is no leader waits for the lock all the same", async (cluster) => {
  const time = new SocketTime();
  await using one = await connect(cluster.addresses, { platform: time });
  cluster.intercept = () => "silence";
  let outcome: unknown;
  one.lock("door").then((lock) => outcome = lock.isHeld, (error) => outcome = error);
  const hurried = one.lock("window", { timeoutMs: 2_000 }).catch((error) => error.message);
  for (let seconds = 0; seconds < 20; seconds++) await time.pass(1_000);
  golden("acquire-timeout", `${await hurried}`);
  cluster.intercept = undefined;
  while (outcome === undefined) await time.pass(100);
  assertEquals(outcome, true);
});

lockTest("a lock is released though the first attempt gets no answer", async (cluster, client) => {
  const time = new SocketTime();
  await using one = await connect(cluster.addresses, { platform: time });
  const lock = await one.lock("door");
  cluster.intercept = () => {
    cluster.intercept = undefined;
    return "silence";
  };
  let isReleased = false;
  void lock.release().then(() => isReleased = true);
  while (cluster.intercept !== undefined) await time.pass(0);
  await time.pass(1_000);
  for (let ms = 0; !isReleased; ms += 100) await time.pass(ms < 1_000 ? 100 : 0);
  assertEquals(await (await client()).lockHolder("door"), undefined);
});

lockTest("a lease whose grant was slow is renewed in time", async (cluster) => {
  const time = new SocketTime();
  await using one = await connect(cluster.addresses, { platform: time });
  cluster.intercept = () => {
    cluster.intercept = undefined;
    void time.pass(600);
  };
  const lease = await one.lease({ ttlMs: 1_000 });
  const writes = cluster.index;
  await time.pass(0);
  await one.put("a", "x"); // its answer comes after that of the renewal
  assertEquals(cluster.index, writes + 2);
  await time.pass(300);
  assertEquals(lease.isAlive, true);
});

lockTest(
  "a time that no timer can count, and a name of the wrong length, are refused",
  async (_cluster, client) => {
    const one = await client();
    golden(
      "ttl-out-of-range",
      (await assertRejects(() => one.lock("door", { ttlMs: 2 ** 31 }), RequestError)).message,
    );
    golden("empty-name", (await assertRejects(() => one.lock(""), RequestError)).message);
    golden("long-name", (await assertRejects(() => one.lock("x".repeat(1_025)), RequestError)).message);
    await (await one.lock("x".repeat(1_024))).release();
  },
);

lockTest(
  "the signal of elect stops who leads, and the lock is kept until that is done",
  async (_cluster, client) => {
    const one = await client();
    const giveUp = new AbortController();
    const reason = new Error("shutting down");
    const elected = one.elect("leader", async ({ signal, fencingToken: token }) => {
      giveUp.abort(reason);
      assertEquals([signal.reason, (await one.lockHolder("leader"))?.fencingToken], [reason, token]);
    }, { signal: giveUp.signal });
    assertEquals(await elected.catch((error) => error), reason);
    assertEquals(await one.lockHolder("leader"), undefined);
  },
);

lockTest("who has lost the lead stands again, however its function ends", async (cluster) => {
  const time = new SocketTime();
  await using one = await connect(cluster.addresses, { platform: time });
  const terms = [
    async ({ signal }: Lock) => {
      cluster.pass(10_000);
      await Promise.all([sleep(60_000, undefined, { signal }), time.pass(10_000)]);
    },
    () => {
      cluster.pass(10_000);
      time.standStill(10_000);
      return "too late";
    },
    async (lock: Lock) => {
      await lock.release();
      return "released by itself";
    },
  ];
  assertEquals(await one.elect("leader", async (lock) => await terms.shift()?.(lock)), "released by itself");
});

lockTest("a signal that outlives elect keeps nothing of its locks", async (_cluster, client) => {
  const one = await client();
  const stopping = new AbortController();
  const lock = await one.elect("leader", (lock) => lock, { signal: stopping.signal });
  stopping.abort();
  assertEquals(
    lock.signal.aborted,
    false,
    "the signal still reaches the lock, and so all that listens to it",
  );
});

lockTest("the database of the locks is not dropped: a lock would have two holders", async (_, client) => {
  const [one, other] = [await client(), await client()];
  await using lock = await one.lock("door");
  golden(
    "drop-lock-database",
    (await assertRejects(() => other.dropDatabase("drafty.locks"), RequestError)).message,
  );
  assertEquals((await other.lockHolder("door"))?.fencingToken, lock.fencingToken);
});

lockTest("disposing a database handle leaves its parent and the parent's locks intact", async (_, client) => {
  const parent = await client();
  const lock = await parent.lock("door");
  await parent.database("orders")[Symbol.asyncDispose]();
  await parent.database().close();
  assertEquals([lock.isHeld, (await parent.lockHolder("door"))?.fencingToken], [true, lock.fencingToken]);
});

lockTest("close() fails calls immediately and resolves when all locks are released", async (_, client) => {
  const [one, other] = [await client(), await client()];
  const [held, releasing] = [await one.lock("door"), await one.database().lock("window")];
  void releasing.release();
  void one.close();
  assert(held.signal.aborted);
  await assertRejects(() => one.put("a", "x"), ClientClosedError);
  await one.close();
  assertEquals(await other.database("drafty.locks").count(), 0);
});
