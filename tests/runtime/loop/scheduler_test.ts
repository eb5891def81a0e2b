import { assertEquals, assertLessOrEqual, assertThrows } from "@std/assert";
import { type Priority, Scheduler } from "../../../src/runtime/mod.ts";
import { Slicer } from "../../../src/state_machine/slicer.ts";
import fc from "../../support/fast_check.ts";
import { ManualClock } from "../../support/manual_clock.ts";

const PRIORITIES: Priority[] = ["raft", "request", "bulk", "background", "apply"];

function setUp() {
  const clock = new ManualClock();
  const scheduler = new Scheduler(clock);
  const served: string[] = [];
  const job = (name: string, durationMs: number) => () => {
    served.push(name);
    clock.stall(durationMs);
  };
  return { clock, scheduler, served, job, nextTurn: () => clock.advance(0) };
}

Deno.test("a turn takes at most 18 ms and serves every priority, whichever floods it first", async () => {
  await fc.assert(fc.property(fc.shuffledSubarray(PRIORITIES, { minLength: 1 }), (priorities) => {
    const { scheduler, served, job, nextTurn } = setUp();
    for (const priority of priorities) {
      for (let i = 0; i < 100; i++) scheduler.run(priority, job(priority, 1));
    }
    for (let turn = 0; turn < 5; turn++, nextTurn()) {
      assertLessOrEqual(served.length, 18);
      assertEquals(new Set(served.splice(0)), new Set(priorities));
    }
  }));
});

Deno.test("queued work runs by priority and then in order, even after a step that overran the turn", () => {
  const { scheduler, served, job, nextTurn } = setUp();
  for (const priority of PRIORITIES.toReversed()) {
    for (const number of [1, 2]) scheduler.runLater(priority, job(priority + number, 60));
  }
  for (const number of [1, 2]) {
    nextTurn();
    assertEquals(served.splice(0), PRIORITIES.map((priority) => priority + number));
  }
});

Deno.test("idle time is not charged, and light load sets no timer", () => {
  const { clock, scheduler, served, job } = setUp();
  for (let i = 0; i < 5; i++, clock.stall(1_000)) scheduler.run("request", job("get", 0.1));
  assertEquals([served.length, clock.timerCount], [5, 0]);
});

Deno.test("a step is charged the greater of its declared and its measured cost", () => {
  for (const [stepMs, expectedCount] of [[0, 24], [1, 3]] as const) {
    const { clock, scheduler } = setUp();
    let count = 0;
    scheduler.run("bulk", () => {
      for (; scheduler.hasTime("bulk"); count++) {
        clock.stall(stepMs);
        scheduler.spend(64 * 1024);
      }
    });
    assertEquals(count, expectedCount);
  }
});

Deno.test("a reader waits for a partly applied command, and runs before the next one", () => {
  const { scheduler, served, job, nextTurn } = setUp();
  const slicer = Object.assign(new Slicer(), { shouldPause: () => true });
  slicer.run(function* () {
    yield;
    return new Uint8Array();
  }());
  scheduler.runReader(slicer, "bulk", job("read", 0));
  slicer.resume();
  scheduler.run("apply", job("next command", 0));
  assertEquals(served, []);
  nextTurn();
  assertEquals(served, ["read", "next command"]);
});

Deno.test("work that throws does not strand the queue", () => {
  const { scheduler, served, job, nextTurn } = setUp();
  scheduler.runLater("bulk", () => JSON.parse(""));
  scheduler.runLater("bulk", job("next", 0));
  assertThrows(nextTurn);
  nextTurn();
  assertEquals(served, ["next"]);
});
