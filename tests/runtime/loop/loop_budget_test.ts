import { assert, assertEquals } from "@std/assert";
import { LoopBudget } from "../../../src/runtime/loop/loop_budget.ts";

/** A budget of 6,400 bytes with a manual clock and iterations. */
class Fixture {
  nowMs = 0;
  readonly timers: (() => void)[] = [];
  readonly budget = new LoopBudget(6_400, {
    now: () => this.nowMs,
    after: (_delayMs, run) => (this.timers.push(run), () => {}),
  });
  readonly served: string[] = [];

  nextIteration(): void {
    for (const run of this.timers.splice(0)) run();
  }

  /** Queues work that consumes the whole budget, and requeues it until it has run `iterations` times. */
  wait(name: string, iterations: number, isShort = false): void {
    this.budget.whenAvailable(() => {
      this.served.push(name);
      this.budget.spend(6_400);
      if (iterations > 1) this.wait(name, iterations - 1, isShort);
    }, isShort);
  }
}

Deno.test("LoopBudget is exhausted after 2 ms of work, regardless of bytes", () => {
  const fixture = new Fixture();
  const { budget } = fixture;
  let count = 0;
  budget.measure(() => {
    for (; budget.hasCapacity; count++) {
      fixture.nowMs += 0.5;
      budget.spend(100);
    }
  });
  assertEquals(count, 4);
  fixture.nextIteration();
  assert(budget.hasCapacity);
});

Deno.test("LoopBudget counts only measured time, and sets no timer under light load", () => {
  const fixture = new Fixture();
  for (let i = 0; i < 5; i++) {
    fixture.budget.measure(() => fixture.nowMs += 0.1);
    fixture.nowMs += 1_000;
    fixture.budget.spend(200);
  }
  assertEquals([fixture.budget.hasCapacity, fixture.timers.length], [true, 0]);
});

Deno.test("LoopBudget serves waiters round-robin", () => {
  const fixture = new Fixture();
  fixture.budget.spend(6_400);
  for (const name of "abc") fixture.wait(name, 2);
  for (let iteration = 0; iteration < 7; iteration++) fixture.nextIteration();
  assertEquals(fixture.served.join(""), "abcabc");
  assertEquals(fixture.timers, []);
});

Deno.test("LoopBudget alternates between its queues for short and long work", () => {
  const fixture = new Fixture();
  fixture.budget.spend(6_400);
  for (const name of "abc") fixture.wait(name, 1);
  fixture.wait("-", 100, true);
  for (let iteration = 0; iteration < 6; iteration++) fixture.nextIteration();
  assertEquals(fixture.served.join(""), "-a-b-c");
});
