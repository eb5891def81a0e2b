/** A debounced job never runs after the one that has replaced it. */
import { assertEquals } from "@std/assert";
import { LEVEL } from "../../packraft/mod.ts";
import { KeyValueMachine } from "../../src/kv/mod.ts";
import { bytes } from "../support/kv/commands.ts";
import { DirectQueue } from "../support/kv/direct_queue.ts";

const DEDUPLICATE = { deduplication: { id: "d", until: "started" }, backoffScheduleMs: [100] } as const;
const DEBOUNCE = { ...DEDUPLICATE, deduplication: { id: "d", until: "started", replace: true } } as const;
const ENDINGS = ["fail", "failPermanently", "postpone", "release", "releaseToFront", "lapse"] as const;

for (const scope of [{}, { tenant: "t", group: "g" }]) {
  const name = JSON.stringify(scope);

  Deno.test(`a job of ${name} that waits for its retry is replaced, and gets all its attempts back`, async () => {
    const store = new DirectQueue();
    const id = await store.add("old", { ...DEBOUNCE, ...scope });
    await (await store.claim())[0]!.settle("fail");
    assertEquals(await store.add("new", { ...DEBOUNCE, ...scope }), id);
    const [job] = await store.claim();
    assertEquals([job!.text, job!.record.deliveries.attempts], ["new", 0]);
    await job!.settle("fail");
    store.pass(100);
    assertEquals([await store.drain(), store.listParts()], ["new", ["activity"]]);
  });

  for (const ending of ENDINGS) {
    Deno.test(`a running job of ${name} that has a successor is deleted after a ${ending}`, async () => {
      const store = new DirectQueue();
      await store.add("old", { ...DEBOUNCE, ...scope, keysIfUndelivered: ["dead"] });
      const [old] = await store.claim(1, 1_000);
      await store.add("new", { ...DEBOUNCE, ...scope });
      // Without a group, the successor has finished, and nothing else in the queue uses a control.
      const before = await store.drain();
      const pages = Array.from(store.machine.snapshot(), (page) => page.slice());
      (store.follower = new KeyValueMachine()).restore(pages);
      assertEquals(await old!.settle("extend"), true);
      if (ending !== "lapse") assertEquals(await old!.settle(ending), true);
      store.pass(1_000);
      assertEquals(before + await store.drain(), "new");
      assertEquals([store.listParts(), store.machine.get(bytes("dead"))], [["activity"], undefined]);
      assertEquals(store.follower.digest, store.machine.digest);
    });
  }
}

Deno.test("a running job that has a successor may succeed", async () => {
  const store = new DirectQueue();
  await store.add("old", DEBOUNCE);
  const [old] = await store.claim();
  const id = await store.add("new", DEBOUNCE);
  await old!.settle("acknowledge");
  assertEquals([(await store.queue.stats()).completed, await store.add("newer", DEBOUNCE)], [1, id]);
});

Deno.test("a job that had failed before its successor is kept, and an operator can retry it", async () => {
  const store = new DirectQueue();
  const id = await store.add("old", DEBOUNCE);
  await (await store.claim())[0]!.settle("failPermanently");
  await store.add("new", DEBOUNCE);
  await store.queue.changeOne("retry", id);
  assertEquals((await store.drain()).split(" ").sort(), ["new", "old"]);
});

Deno.test("a job becomes debounced when it is replaced", async () => {
  const store = new DirectQueue();
  await store.add("first", DEDUPLICATE);
  await store.add("second", DEBOUNCE);
  const [second] = await store.claim();
  await store.add("third", DEBOUNCE);
  assertEquals(await store.drain(), "third");
  await second!.settle("release");
  assertEquals(await store.drain(), "");
});

Deno.test("without replace, or below the feature level, a job that has started is retried", async () => {
  const cases = [
    [DEDUPLICATE, DEDUPLICATE, LEVEL.debouncedRetries],
    [DEBOUNCE, DEDUPLICATE, LEVEL.debouncedRetries],
    [DEBOUNCE, DEBOUNCE, LEVEL.debouncedRetries - 1],
  ] as const;
  for (const [first, second, featureLevel] of cases) {
    for (const isRunning of [true, false]) {
      const store = new DirectQueue();
      store.machine.getFeatureLevel = () => featureLevel;
      await store.add("old", first);
      const [old] = await store.claim();
      if (!isRunning) await old!.settle("fail");
      await store.add("new", second);
      if (isRunning) await old!.settle("fail");
      store.pass(100);
      assertEquals(await store.drain(), "new old");
    }
  }
});

Deno.test("a job that a transaction has replaced is the duplicate of its next enqueue", async () => {
  const store = new DirectQueue();
  await store.add("old", DEBOUNCE);
  await (await store.claim())[0]!.settle("fail");
  await store.addEach(2, (number) => [`new${number}`, number === 0 ? DEBOUNCE : DEDUPLICATE]);
  assertEquals(await store.drain(), "new0");
});
