import { assertEquals } from "@std/assert";
import { TurnClock } from "../../../src/node/loop/loop_clock.ts";

Deno.test("TurnClock looks at the time once in a turn, and again in the next", () => {
  let nowMs = 0;
  const laterRuns: (() => void)[] = [];
  const clock = new TurnClock({
    now: () => ++nowMs,
    after: () => () => {},
    soon: (run) => void laterRuns.push(run),
  });
  assertEquals([clock.now(), clock.now(), clock.now()], [1, 1, 1]);
  for (const run of laterRuns.splice(0)) run();
  assertEquals([clock.now(), clock.now()], [2, 2]);
});

Deno.test("TurnClock reads the clock when it is asked for the exact time, and goes by that", () => {
  let nowMs = 0;
  const clock = new TurnClock({ now: () => ++nowMs, after: () => () => {}, soon: () => {} });
  assertEquals([clock.now(), clock.exactNow(), clock.now()], [1, 2, 2]);
});
