/**
 * The simulator's event queue and its monotonic clock.
 *
 * @module
 */
import { assertEquals } from "@std/assert";
import fc from "../../support/fast_check.ts";
import { EventQueue } from "../../../sim/platform/event_queue.ts";

function runAll(queue: EventQueue, upToMs = Infinity): void {
  while (queue.runNext(upToMs));
}

Deno.test("EventQueue runs events in time order, breaking ties by insertion order", async () => {
  await fc.assert(fc.property(fc.array(fc.nat(20), { maxLength: 200 }), (times) => {
    const queue = new EventQueue();
    const ran: [number, number][] = [];
    times.forEach((atMs, i) => queue.at(atMs, () => ran.push([queue.nowMs, i])));
    assertEquals(queue.size, times.length);
    runAll(queue, 20);
    const expected = times.map((atMs, i): [number, number] => [atMs, i])
      .sort((a, b) => a[0] - b[0] || a[1] - b[1]);
    assertEquals(ran, expected);
    assertEquals(queue.size, 0);
  }));
});

Deno.test("EventQueue.runNext() advances the clock to its limit without running later events", () => {
  const queue = new EventQueue();
  const ran: number[] = [];
  queue.at(10, () => ran.push(10));
  queue.at(11, () => ran.push(11));
  assertEquals(queue.runNext(10), true);
  assertEquals(queue.runNext(10), false);
  assertEquals([ran, queue.nowMs], [[10], 10]);
  assertEquals(queue.runNext(10.5), false);
  assertEquals(queue.nowMs, 10.5);
  assertEquals(queue.runNext(5), false);
  assertEquals(queue.nowMs, 10.5);
});

Deno.test("EventQueue.at() schedules an overdue event after those already due", () => {
  const queue = new EventQueue();
  const ran: string[] = [];
  queue.at(10, () => {
    queue.at(3, () => ran.push(`late at ${queue.nowMs}`));
    queue.after(0, () => ran.push("immediate"));
  });
  queue.at(10, () => ran.push("second"));
  runAll(queue, 20);
  assertEquals(ran, ["second", "late at 10", "immediate"]);
});

Deno.test("EventQueue.after() is relative to the running event", () => {
  const queue = new EventQueue();
  const ran: number[] = [];
  queue.at(10, () => queue.after(5, () => ran.push(queue.nowMs)));
  runAll(queue, 100);
  assertEquals(ran, [15]);
  assertEquals(queue.nowMs, 100);
});
