/** The work that a queue does over many entries is fair, and ends: freeing purged jobs, and new settings. */
import { assert, assertEquals } from "@std/assert";
import { LEVEL } from "../../packraft/mod.ts";
import { encodeConfiguration } from "../../src/calls/mod.ts";
import { DirectQueue } from "../support/kv/direct_queue.ts";

/** Gives the tenant "acme", whose name sorts first, a purge that takes twenty steps. */
async function startLargePurge(store: DirectQueue): Promise<void> {
  for (let batch = 0; batch < 5; batch++) await store.addEach(1_000, () => ["flood", { tenant: "acme" }]);
  await store.purge("any", { tenant: "acme" });
}

async function blockGroups(store: DirectQueue, count: number): Promise<void> {
  await store.addEach(count, (number) => ["broken", { tenant: "zenith", group: `${number}` }]);
  await store.addEach(count, (number) => ["next", { tenant: "zenith", group: `${number}` }]);
  for (let jobs; (jobs = await store.claim(100)).length > 0;) {
    for (const job of jobs) await job.settle("failPermanently");
  }
}

Deno.test("a purge resolves when its own jobs are freed, and reports only their progress", async () => {
  for (const scope of [{ tenant: "zenith" }, { group: "g" }, {}] as { tenant?: string; group?: string }[]) {
    const store = new DirectQueue();
    await store.addEach(600, () => ["later", { ...scope, delayMs: 60_000 }]);
    await startLargePurge(store);
    const queue = scope.tenant === undefined ? store.queue : store.queue.forTenant(scope.tenant);
    const progress: number[] = [];
    assertEquals(await queue.purge("delayed", scope.group, {}, (done) => progress.push(done)), 600);
    assertEquals([progress, store.hasSweep], [[250, 500, 600], true]);
  }
});

Deno.test("a purge unblocks its group in its own entry, during another tenant's purge", async () => {
  const store = new DirectQueue();
  await blockGroups(store, 1);
  await startLargePurge(store);
  await store.purge("failed", { tenant: "zenith" });
  assertEquals(await store.drain(), "next");
});

Deno.test("purges whose clients have gone take turns", async () => {
  const store = new DirectQueue();
  await blockGroups(store, 300);
  await startLargePurge(store);
  await store.purge("failed", { tenant: "zenith" });
  for (let step = 0; step < 2; step++) store.pass(1);
  assertEquals([(await store.drain()).split(" ").length, store.hasSweep], [300, true]);
});

for (const setting of ["tenantConcurrency", "groupConcurrency"] as const) {
  Deno.test(`a higher ${setting} reaches the first and the last name, however often it changes`, async () => {
    for (const featureLevel of [LEVEL.fairSweeps - 1, LEVEL.fairSweeps]) {
      const store = new DirectQueue();
      store.machine.getFeatureLevel = () => featureLevel;
      const configure = (limit: number) => store.queue.configure(encodeConfiguration({ [setting]: limit }));
      const place = (name: string) => setting === "groupConcurrency" ? { group: name } : { tenant: name };
      await configure(1);
      await store.addEach(300, (number) => ["later", { ...place(`m${number}`), delayMs: 60_000 }]);
      await store.addEach(6, (number) => [number % 2 ? "z" : "a", place(number % 2 ? "z" : "a")]);
      assertEquals((await store.claim(10)).length, 2);
      const started: string[] = [];
      // The pass has gone beyond "a" when the limit rises again.
      for (let change = 0; change < 24; change++) {
        await configure(change < 2 ? 2 - change : 3 + change % 2);
        if (change > 1) started.push(...(await store.claim(10)).map(({ text }) => text));
      }
      assertEquals(started.sort().join(""), featureLevel < LEVEL.fairSweeps ? "aa" : "aazz");
      store.finishSweeps();
      assert(!store.listParts().includes("refresh"));
    }
  });
}

Deno.test("the last change of settings reaches the names that an earlier pass had passed", async () => {
  const store = new DirectQueue();
  const configure = (limit: number) =>
    store.queue.configure(encodeConfiguration({ tenantConcurrency: limit }));
  await configure(2);
  await store.addEach(300, (number) => ["later", { tenant: `m${number}`, delayMs: 60_000 }]);
  await store.addEach(3, () => ["job", { tenant: "a" }]);
  await store.claim(10);
  await configure(1);
  await configure(3);
  store.finishSweeps();
  assertEquals(await store.drain(), "job");
});

Deno.test("a tenant's purge does not wait for the due jobs of others", async () => {
  const store = new DirectQueue();
  await store.addEach(1_000, () => ["flood", { tenant: "acme", delayMs: 1 }]);
  await store.addEach(2, (number) => ["job", { tenant: "zenith", delayMs: 2 + 60_000 * number }]);
  store.timeMs += 2;
  await store.purge("ready", { tenant: "zenith" });
  const { ready, delayed } = (await store.queue.forTenant("zenith").readTenant()).stats;
  assertEquals([ready, delayed], [0, 1]);
});
