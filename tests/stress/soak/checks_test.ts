import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { findExcess, findGrowth, findLeaks, poolDescriptors, type Usage } from "./usage.ts";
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

Deno.test("the soak tells a leak of descriptors from a new leader's connections", () => {
  const SAMPLES = 12; // two per period
  const stepAt = (sample: number, before: number, after: number) =>
    Array.from({ length: SAMPLES }, (_, i) => i < sample ? before : after);
  const judge = (counts: Record<string, number[]>) => {
    const processes = Object.entries(counts).map(([name, all]) => {
      const descriptorSamples = Array.from({ length: SAMPLES / 2 }, (_, i) => all.slice(2 * i, 2 * i + 2));
      const periods = descriptorSamples.map((samples) => ({
        privateMb: 0,
        liveHeapMb: 0,
        descriptors: Math.min(...samples),
      }));
      return { name, descriptorSamples, periods };
    });
    const nodes = processes.filter(({ name }) => name !== "app");
    return findLeaks(new Map(processes.map(({ name, periods }) => [name, periods])), poolDescriptors(nodes));
  };
  for (let sample = 0; sample < SAMPLES; sample++) {
    const deposed = stepAt(sample, 57, 47);
    const elected = stepAt(sample, 47, 57);
    const withLeak = (count: number) =>
      judge({ "node 1": deposed, "node 2": elected, "node 3": stepAt(8, 47, 47 + count) });
    assertEquals(
      [withLeak(0), withLeak(8), withLeak(9)],
      [[], [], ["all nodes: descriptors"]],
      `sample ${sample}`,
    );
  }
  // A deposed leader that keeps its connections, and an application that leaks.
  assertEquals(judge({ "node 1": stepAt(8, 57, 57), "node 2": stepAt(8, 47, 57) }), [
    "all nodes: descriptors",
  ]);
  assertEquals(judge({ "node 1": stepAt(8, 57, 47), app: stepAt(8, 30, 39) }), ["app: descriptors"]);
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
