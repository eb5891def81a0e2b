import { assertEquals, assertRejects } from "@std/assert";
import { Semaphore } from "../../../src/runtime/memory/semaphore.ts";

Deno.test("run() limits concurrency and starts tasks in FIFO order, even after a failure", async () => {
  const semaphore = new Semaphore(2);
  const started: number[] = [];
  const completions = Array.from({ length: 5 }, () => Promise.withResolvers<number>());
  const results = completions.map(({ promise }, i) =>
    semaphore.run(1, () => {
      started.push(i);
      return promise;
    })
  );
  assertEquals(started, [0, 1]);
  completions[1]?.reject(new Error("gone"));
  await assertRejects(() => results[1] ?? Promise.resolve(), Error, "gone");
  await Promise.resolve();
  assertEquals(started, [0, 1, 2]);
  for (const i of [0, 2, 3, 4]) completions[i]?.resolve(i);
  assertEquals(await Promise.all([0, 2, 3, 4].map((i) => results[i])), [0, 2, 3, 4]);
  assertEquals(started, [0, 1, 2, 3, 4]);
});

Deno.test("light tasks do not overtake a queued heavy one, and zero-weight tasks never wait", async () => {
  const semaphore = new Semaphore(10);
  const started: string[] = [];
  const first = Promise.withResolvers<void>();
  const run = (name: string, weight: number, ended = Promise.resolve()) =>
    semaphore.run(weight, () => {
      started.push(name);
      return ended;
    });
  const all = [run("first", 6, first.promise), run("heavy", 10), run("light", 1), run("weightless", 0)];
  await all[3];
  assertEquals(started, ["first", "weightless"]);
  first.resolve();
  await Promise.all(all);
  assertEquals(started, ["first", "weightless", "heavy", "light"]);
});

Deno.test("urgent tasks run first, in FIFO order", async () => {
  const semaphore = new Semaphore(1);
  const started: string[] = [];
  await Promise.all(
    ["first", "plain", "urgent 1", "urgent 2"].map((name) =>
      semaphore.run(1, () => Promise.resolve(started.push(name)), name.startsWith("urgent"))
    ),
  );
  assertEquals(started, ["first", "urgent 1", "urgent 2", "plain"]);
});

Deno.test("whenAvailable() wakes every waiter once an overdraft is released", () => {
  const semaphore = new Semaphore(10);
  let woken = 0;
  semaphore.adjust(15);
  for (let i = 0; i < 2; i++) semaphore.whenAvailable(() => woken++);
  semaphore.adjust(-5);
  assertEquals([woken, semaphore.hasWaiters], [0, true]);
  semaphore.adjust(-1);
  assertEquals([woken, semaphore.hasWaiters], [2, false]);
});

Deno.test("run() releases the weight of a task that throws synchronously", async () => {
  const semaphore = new Semaphore(1);
  await assertRejects(() =>
    semaphore.run(1, () => {
      throw new RangeError();
    }), RangeError);
  assertEquals(semaphore.used, 0);
});
