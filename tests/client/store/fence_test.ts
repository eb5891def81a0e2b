/** Fenced writes, and the expiry that `update()` keeps. */
import { assert, assertEquals, assertRejects, assertStrictEquals, assertThrows } from "@std/assert";
import {
  type Client,
  KeyExpiredError,
  LeaseLostError,
  type Lock,
  RejectedError,
  RequestError,
  type WriteOptions,
} from "../../../src/client/mod.ts";
import { VirtualHost, type VirtualStore, virtualTest } from "../../support/client/virtual_store.ts";

/** Every method that takes a fence. Each changes the key "n", which must exist, or adds a job. */
const WRITES: Record<string, (client: Client, options: WriteOptions) => Promise<unknown>> = {
  put: (client, options) => client.put("n", "2", options),
  delete: (client, options) => client.delete("n", options),
  deleteRange: (client, options) => client.deleteRange({ prefix: "n" }, options),
  update: (client, options) => client.update("n", (n) => n + 1, options),
  increment: (client, options) => client.increment("n", 1, options),
  touch: (client, options) => client.touch("n", { ttlMs: 600_000, ...options }),
  "queue.enqueue": (client, options) => client.queue("jobs").enqueue("job", options),
  commit: (client, options) => client.atomic().set("n", "2").commit(options),
};

/** Changes whenever one of `WRITES` takes effect. */
async function readState(client: Client): Promise<string> {
  return `${(await client.get("n"))?.version} ${(await client.queue("jobs").stats()).ready}`;
}

/** Takes a lock from its holder, who is not told. */
async function forceRelease(client: Client, name: string): Promise<void> {
  const lock = (await client.admin.locks()).find((lock) => lock.name === name);
  await client.admin.revokeLease(lock!.holder.leaseId);
}

async function assertNotHeld(write: () => Promise<unknown>): Promise<RejectedError> {
  const error = await assertRejects(write, RejectedError);
  assertEquals([error.reason, error.mayHaveTakenEffect], ["lockNotHeld", false]);
  return error;
}

async function countRequests(store: VirtualStore, run: () => Promise<unknown>): Promise<number> {
  let count = 0;
  store.onRequest = () => count++;
  await run();
  await store.pass(10);
  return count;
}

virtualTest(
  "each write takes effect under its lock, and not once the lock is gone",
  async (client, _, store) => {
    for (const [name, write] of Object.entries(WRITES)) {
      const lock = await client.database("other").lock("leader");
      await client.put("n", "1");
      let state = await readState(client);
      assertEquals(
        await countRequests(store, () => write(client, { fence: lock })),
        name === "update" ? 2 : 1,
      );
      assert(await readState(client) !== state, name);

      await client.put("n", "1");
      state = await readState(client);
      await forceRelease(client, "leader");
      assert(lock.isHeld);
      assertEquals((await assertNotHeld(() => write(client, { fence: lock }))).operation, name);
      assert(lock.signal.reason instanceof LeaseLostError, name);
      assertEquals(await readState(client), state, name);

      // Now the client knows, and sends nothing.
      assertEquals(
        await countRequests(store, () => assertNotHeld(() => write(client, { fence: lock }))),
        0,
        name,
      );
    }
  },
);

virtualTest("a fence must be a lock of the same client", async (client, _, store) => {
  const foreign = await new VirtualHost(store).client.lock("leader", { ttlMs: 600_000 });
  const fences = [await client.tryLock("leader"), null, foreign, foreign.fencingToken, { ...foreign }];
  const requestCount = await countRequests(store, async () => {
    for (const write of Object.values(WRITES)) {
      for (const fence of fences) await assertRejects(() => write(client, { fence } as never), RequestError);
    }
  });
  assertEquals([requestCount, foreign.signal.aborted], [0, false]);
});

virtualTest("a method that cannot be fenced rejects the option", async (client) => {
  const options = { fence: await client.lock("leader") } as never;
  const calls = [
    () => client.get("n", options),
    () => client.dropDatabase("shop", options),
    () => client.lease(options),
    () => client.lock("other", options),
    () => client.queue("jobs").purge(options),
    () => client.history.enable(options),
    () => client.stateMachine.submit("command", options),
    () => client.atomic(options),
    () => client.atomic().check("n", null, options),
    () => client.atomic().set("n", "1", options),
    () => client.atomic().enqueue("jobs", "job", options),
  ];
  for (const call of calls) {
    assertEquals((await assertRejects(async () => await call(), RequestError)).reason, "unknownOption");
  }
});

virtualTest("a failed condition under a held lock is not a rejection", async (client) => {
  const lock = await client.lock("leader");
  await client.put("n", "1");
  assertEquals(
    [(await client.put("n", "2", { fence: lock, ifAbsent: true })).ok, lock.isHeld],
    [false, true],
  );
});

virtualTest(
  "a write that was applied succeeds, although its lock ends before the retry",
  async (client, host, store) => {
    const lock = await client.lock("leader", { ttlMs: 1_000 });
    store.onRequest = () => host.partitioned = true; // the response is lost
    const write = client.increment("n", 1, { fence: lock, timeoutMs: 20_000 });
    await store.pass(3_000);
    assert(lock.signal.aborted);
    store.onRequest = undefined;
    host.partitioned = false;
    assertEquals([await write, (await client.get("n"))?.text], [1, "1"]);
  },
);

virtualTest("a write that is delayed beyond the hand-over is rejected", async (client, host, store) => {
  const lock = await client.lock("leader", { ttlMs: 1_000 });
  host.partitioned = true;
  const rejected = assertNotHeld(() => client.put("n", "old", { fence: lock, timeoutMs: 20_000 }));
  const successor = new VirtualHost(store).client;
  await successor.put("n", "new", { fence: await successor.lock("leader") });
  host.partitioned = false;
  await rejected;
  assertEquals((await client.get("n"))?.text, "new");
});

virtualTest(
  "a write right after a pause aborts the signal, before any timer has run",
  async (client, host, store) => {
    const lock = await client.lock("leader");
    host.pause(60_000);
    await store.pass(20_000);
    await assertNotHeld(() => client.put("n", "1", { fence: lock }));
    assert(lock.signal.reason instanceof LeaseLostError);
  },
);

virtualTest("elect() campaigns again after a rejection for its own lock", async (client, host) => {
  let runCount = 0;
  const result = await client.elect("leader", async (lock) => {
    if (++runCount === 1) await forceRelease(client, "leader");
    await client.put("n", runCount, { fence: lock }).catch((cause) => {
      throw new Error("could not save", { cause });
    });
    return runCount;
  });
  assertEquals(result, 2);
  assertEquals(host.warnings.map((line) => /^[^\n]*lease lost[^\n]*$/.test(line)), [true]);
});

virtualTest("elect() passes on a rejection for another lock, or after its own release()", async (client) => {
  const other = await client.lock("other");
  await forceRelease(client, "other");
  await assertNotHeld(() => client.elect("leader", () => client.put("n", "1", { fence: other })));
  const releaseAndWrite = async (lock: Lock) => {
    await lock.release();
    await client.put("n", "1", { fence: lock });
  };
  await assertNotHeld(() => client.elect("leader", releaseAndWrite));
});

virtualTest(
  "a leader that was asked to stop can write a last checkpoint, unless it is deposed",
  async (client, host) => {
    for (const checkpoint of ["held", "deposed"]) {
      const stop = new AbortController();
      await client.elect("leader", async (lock) => {
        stop.abort();
        if (checkpoint === "deposed") await forceRelease(client, "leader");
        await client.put("checkpoint", checkpoint, { fence: lock });
      }, { signal: stop.signal });
    }
    assertEquals((await client.get("checkpoint"))?.text, "held");
    assertEquals(host.warnings.length, 1, "only the loss is printed");
  },
);

virtualTest("update() keeps a key's expiry, unless it is given a new one", async (client, _, store) => {
  const lease = await client.lease();
  const expiresAt = new Date("2100-01-01");
  await client.put("ttl", 1, { ttlMs: 10_000 });
  await client.put("deadline", 1, { expiresAt });
  await client.put("leased", 1, { lease });
  const addSlowly = async (n = 0) => {
    await store.pass(2_000);
    return n + 1;
  };
  for (const key of ["ttl", "deadline", "leased"]) await client.update(key, addSlowly);
  await lease.revoke();
  await store.pass(4_500);
  const [ttl, deadline, leased] = await client.getMany(["ttl", "deadline", "leased"]);
  assertEquals([ttl, deadline?.text, deadline?.expiresAt, leased], [undefined, "2", expiresAt, undefined]);

  // The key expires while the function runs, so only a call with an expiry may create it again.
  const expiries = [{ ttlMs: 1_000 }, { expiresAt }, { lease: await client.lease() }];
  for (const expiry of expiries) {
    await client.put("session", 1, expiry);
    const logOut = async (n = 0) => (await client.delete("session"), n + 1);
    await assertRejects(
      () => client.update("session", "ttlMs" in expiry ? addSlowly : logOut),
      KeyExpiredError,
    );
    assertStrictEquals(await client.get("session"), undefined);
  }
  await client.put("counter", 1, { ttlMs: 1_000 });
  assertEquals((await client.update("counter", addSlowly, { ttlMs: 1_000 })).text, "1");
});

virtualTest("json() refuses to round a 64-bit id", async (client) => {
  await client.put("user", '{"id":1234567890123456789}');
  const entry = (await client.get("user"))!;
  assertThrows(() => entry.json(), RequestError, "would round");
  await client.put("user", { id: 2 ** 60 });
  assertEquals((await client.get("user"))?.json(), { id: 2 ** 60 });
});
