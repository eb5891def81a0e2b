import { assertEquals } from "@std/assert";
import { Pace } from "../../../../../src/cli/commands/bench/load/load.ts";

Deno.test("Pace spreads turns evenly, whoever takes them", () => {
  const pace = new Pace(100, 5_000);
  assertEquals([5_000, 5_000, 5_000, 5_025].map((nowMs) => pace.waitMs(nowMs)), [0, 10, 20, 5]);
});

Deno.test("Pace makes up for a late timer, and not for a long silence", () => {
  const pace = new Pace(100, 0);
  const turnsAt = (nowMs: number) => {
    let count = 0;
    while (pace.waitMs(nowMs) === 0) count++;
    return count;
  };
  assertEquals(turnsAt(30), 4);
  assertEquals(turnsAt(60_000), 11);
});
