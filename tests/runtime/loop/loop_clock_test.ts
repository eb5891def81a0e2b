import { assertEquals } from "@std/assert";
import { LoopClock } from "../../../src/runtime/loop/loop_clock.ts";

Deno.test("LoopClock caches the time for one iteration", () => {
  let nowMs = 0;
  const laterRuns: (() => void)[] = [];
  const clock = new LoopClock({
    now: () => ++nowMs,
    after: () => () => {},
    soon: (run) => void laterRuns.push(run),
  });
  assertEquals([clock.now(), clock.now(), clock.now()], [1, 1, 1]);
  for (const run of laterRuns.splice(0)) run();
  assertEquals([clock.now(), clock.now()], [2, 2]);
});

Deno.test("LoopClock.exactNow() refreshes the cached time", () => {
  let nowMs = 0;
  const clock = new LoopClock({ now: () => ++nowMs, after: () => () => {}, soon: () => {} });
  assertEquals([clock.now(), clock.exactNow(), clock.now()], [1, 2, 2]);
});
