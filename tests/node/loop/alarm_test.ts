import { assertEquals } from "@std/assert";
import { Alarm } from "../../../src/node/loop/event_loop.ts";
import { pause, PLATFORM, until } from "../loopback.ts";

function now(): number {
  return performance.now();
}

Deno.test("Alarm.setBy() rings once, and never before the deadline", async () => {
  const rings: number[] = [];
  const alarm = new Alarm(() => rings.push(now()), PLATFORM);
  const deadlineMs = now() + 20.5;
  alarm.setBy(deadlineMs);
  await until(() => rings.length > 0, "it rings");
  await pause(30);
  assertEquals(rings.length, 1);
  assertEquals((rings[0] ?? 0) >= deadlineMs - 1, true);
});

Deno.test("Alarm.setBy() moves the ring forward for an earlier deadline", async () => {
  const rings: number[] = [];
  const alarm = new Alarm(() => rings.push(now()), PLATFORM);
  const startMs = now();
  alarm.setBy(startMs + 60_000);
  alarm.setBy(startMs + 15);
  await until(() => rings.length > 0, "it rings for the earlier deadline");
  assertEquals(rings.length, 1);
});

Deno.test("Alarm.setBy() does not ring for a deadline that has moved away meanwhile", async () => {
  const rings: number[] = [];
  const alarm = new Alarm(() => rings.push(now()), PLATFORM);
  const startMs = now();
  alarm.setBy(startMs + 5);
  alarm.setBy(startMs + 40);
  await until(() => rings.length > 0, "it rings");
  assertEquals((rings[0] ?? 0) - startMs >= 39, true);
  assertEquals(rings.length, 1);
});

Deno.test("Alarm.setBy() rings at once for a deadline that has passed", async () => {
  let rings = 0;
  const alarm = new Alarm(() => rings++, { now: () => 1_000, after: PLATFORM.after });
  alarm.setBy(-5);
  await until(() => rings === 1, "it rings");
});

Deno.test("Alarm can be set again from within its ring", async () => {
  let rings = 0;
  const alarm: Alarm = new Alarm(() => {
    if (++rings < 3) alarm.setBy(now());
  }, PLATFORM);
  alarm.setBy(now());
  await until(() => rings === 3, "it rings three times");
});

Deno.test("Alarm.cancel() keeps it from ringing, and it can be set anew", async () => {
  let rings = 0;
  const alarm = new Alarm(() => rings++, PLATFORM);
  alarm.setBy(now() + 5);
  alarm.cancel();
  await pause(20);
  assertEquals(rings, 0);
  alarm.setBy(now() + 5);
  await until(() => rings === 1, "it rings after it was set anew");
});
