/** Looking a job up by its deduplication id, with the real client and state machine on virtual time. */
import { assertEquals, assertRejects } from "@std/assert";
import { type Job, RequestError } from "../../../src/client/mod.ts";
import { virtualTest } from "../../support/client/virtual_store.ts";
import { DirectQueue } from "../../support/kv/direct_queue.ts";

const deduplication = { id: "album-7/user-3", until: "finished" } as const;

virtualTest("find() returns what get() does, within one tenant", async (client) => {
  const queue = client.queue();
  const own = await queue.enqueue("own", { deduplication, delayMs: 1_000 });
  const acme = await queue.enqueue("acme", { deduplication, tenant: "acme" });
  assertEquals(await queue.find(deduplication.id), (await queue.get(own.id))!);
  assertEquals(await queue.tenant("acme").find(deduplication.id), (await queue.get(acme.id))!);
  await queue.cancel(own.id);
  assertEquals(
    [await queue.find(deduplication.id), await queue.get(deduplication.id)],
    [undefined, undefined],
  );
  await assertRejects(() => queue.find(""), RequestError, "deduplication id");
  await client.close();
});

virtualTest("a running job is found, and its handler has its time of enqueue", async (client, _, store) => {
  const queue = client.queue();
  await queue.enqueue("job", { deduplication, delayMs: 5_000 });
  const job = await new Promise<Job>((resolve) =>
    void queue.listen((_, job) => (resolve(job), store.pass(9_000)))
  );
  const { state, time, enqueuedAt } = (await queue.find(deduplication.id))!;
  assertEquals([state, job.enqueuedAt], ["claimed", enqueuedAt]);
  assertEquals([Math.round((+time! - +enqueuedAt!) / 1_000), (await queue.stats()).claimedSince], [5, time]);
  await client.close();
});

/** Runs `change` between the read of the id's key and the lookup of its holder. */
function changeBetweenReads(store: DirectQueue, change: () => Promise<unknown>): void {
  const { query } = store;
  store.query = async (name, fields) => {
    if (name === "queueMessage") await (store.query = query, change());
    return await query.call(store, name, fields);
  };
}

for (const action of ["acknowledge", "failPermanently"] as const) {
  for (const hasSuccessor of [true, false]) {
    Deno.test(`a holder that gets "${action}" during the lookup gives way to ${hasSuccessor ? "its successor" : "nothing"}`, async () => {
      const store = new DirectQueue();
      await store.add("first", { deduplication });
      const [first] = await store.claim();
      changeBetweenReads(store, async () => {
        await first!.settle(action);
        if (hasSuccessor) await store.add("second", { deduplication });
      });
      assertEquals(
        (await store.queue.findHolder(deduplication.id))?.state,
        hasSuccessor ? "ready" : undefined,
      );
    });
  }
}

Deno.test("a purged job holds no id, even before its space is free", async () => {
  const store = new DirectQueue();
  await store.addEach(300, () => ["other", {}]);
  await store.add("job", { deduplication });
  await store.purge("any");
  assertEquals([store.hasSweep, await store.queue.findHolder(deduplication.id)], [true, undefined]);
});
