import { assert, assertEquals } from "@std/assert";
import { TurnBudget } from "../../../src/node/loop/loop_budget.ts";

/** A budget of 6,400 bytes, whose clock and turns go when they are told to. */
class Fixture {
  nowMs = 0;
  readonly timers: (() => void)[] = [];
  readonly budget = new TurnBudget(6_400, {
    now: () => this.nowMs,
    after: (_delayMs, run) => (this.timers.push(run), () => {}),
  });
  readonly served: string[] = [];

  nextTurn(): void {
    for (const run of this.timers.splice(0)) run();
  }

  /** Waits with work that uses up a turn, and again after it, as often as it has `turns`. */
  wait(name: string, turns: number, isShort = false): void {
    this.budget.whenRoom(() => {
      this.served.push(name);
      this.budget.spend(6_400);
      if (turns > 1) this.wait(name, turns - 1, isShort);
    }, isShort);
  }
}

Deno.test("TurnBudget ends slow work after 2 ms, however few bytes it has", () => {
  const fixture = new Fixture();
  const { budget } = fixture;
  let count = 0;
  budget.during(() => {
    for (; budget.hasRoom; count++) {
      fixture.nowMs += 0.5;
      budget.spend(100);
    }
  });
  assertEquals(count, 4);
  fixture.nextTurn();
  assert(budget.hasRoom);
});

Deno.test("TurnBudget counts only the time of its own work, and sets no timer for little", () => {
  const fixture = new Fixture();
  for (let i = 0; i < 5; i++) {
    fixture.budget.during(() => fixture.nowMs += 0.1);
    fixture.nowMs += 1_000;
    fixture.budget.spend(200);
  }
  assertEquals([fixture.budget.hasRoom, fixture.timers.length], [true, 0]);
});

Deno.test("TurnBudget serves those who wait in order: who has more to do goes to the end", () => {
  const fixture = new Fixture();
  fixture.budget.spend(6_400);
  for (const name of "abc") fixture.wait(name, 2);
  for (let turn = 0; turn < 7; turn++) fixture.nextTurn();
  assertEquals(fixture.served.join(""), "abcabc");
  assertEquals(fixture.timers, []);
});

Deno.test("TurnBudget lets little work pass a long line, and neither line starves the other", () => {
  const fixture = new Fixture();
  fixture.budget.spend(6_400);
  for (const name of "abc") fixture.wait(name, 1);
  fixture.wait("-", 100, true);
  for (let turn = 0; turn < 6; turn++) fixture.nextTurn();
  assertEquals(fixture.served.join(""), "-a-b-c");
});
