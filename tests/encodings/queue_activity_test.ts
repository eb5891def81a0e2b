import { assertEquals } from "@std/assert";
import { addOutcomes, listMinutes, NO_ACTIVITY } from "../../src/encodings/mod.ts";

const MINUTE_MS = 60_000;
const ONE = { completed: 1, failedAttempts: 0 };
const record = (minutes: number[]) =>
  minutes.reduce((activity, minute) => addOutcomes(activity, ONE, minute * MINUTE_MS), NO_ACTIVITY);

Deno.test("outcomes are counted in their minute, also if the clock steps back", () => {
  const minutes = listMinutes(record([9_999, 100, 100, 100, 102, 101]), 103 * MINUTE_MS);
  assertEquals(minutes.slice(-5).map(({ completed }) => completed), [0, 3, 0, 2, 0]);
  assertEquals(minutes.at(-1)?.startMs, 103 * MINUTE_MS);
});

Deno.test("only the total outlives an hour", () => {
  const { total, minutes } = record([...Array(500).keys()]);
  assertEquals([total.completed, minutes.length], [500, 60]);
});
