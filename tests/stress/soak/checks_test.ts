import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { findExcess, findGrowth, type Usage } from "./usage.ts";
import { Counter, Workload } from "./workload.ts";

Deno.test("the soak reports growth after the warm-up only", () => {
  const cold = { privateMb: 90, liveHeapMb: 20, descriptors: 20 };
  const warm = { privateMb: 200, liveHeapMb: 50, descriptors: 50 };
  const endingWith = (last: Partial<Usage>) =>
    findGrowth([cold, cold, warm, warm, warm, { ...warm, ...last }]);
  assertEquals(endingWith({ privateMb: 216, liveHeapMb: 53, descriptors: 58 }), []);
  assertEquals(endingWith({ privateMb: 217, liveHeapMb: 53.1, descriptors: 59 }), Object.keys(warm));
  assertEquals(endingWith({ liveHeapMb: NaN }), ["liveHeapMb"]);
});

Deno.test("the soak reports CPU time and log output after the warm-up only", () => {
  const busy = { cpuPercent: 90, logLinesPerMinute: 900 };
  const settlingAt = (cpuPercent: number, logLinesPerMinute: number) =>
    findExcess([busy, busy, ...Array(4).fill({ cpuPercent, logLinesPerMinute })]);
  assertEquals(settlingAt(10, 60), []);
  assertEquals(settlingAt(10.1, 61), Object.keys(busy));
  assertEquals(settlingAt(NaN, 0), ["cpuPercent"]);
});

Deno.test("the soak reports lost and repeated increments", async () => {
  let stored = 0;
  const counter = new Counter("test", () => Promise.resolve(stored));
  await counter.record(Promise.resolve());
  await assertRejects(() => counter.record(Promise.reject(new Error("outcome unknown"))));
  for (stored of [1, 2]) await counter.check();
  for (stored of [0, 3]) await assertRejects(() => counter.check());
});

Deno.test("the soak reports a workload that hangs or mostly fails", () => {
  const stop = new AbortController();
  const workload = new Workload("test", 1, () => new Promise(() => {}));
  void workload.run(1, stop.signal);
  stop.abort();
  workload.check();
  assertThrows(() => workload.check(performance.now() + 61_000));
  Object.assign(workload, { operations: 100, errors: 100 });
  assertThrows(() => workload.check());
});
