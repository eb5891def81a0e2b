import { assertEquals, assertGreaterOrEqual, assertLessOrEqual } from "@std/assert";
import { SteadyClock } from "../../../src/platform/deno/deno_platform.ts";

const NOON_MS = 1_800_000_000_000;

/** Two clocks of which the test decides what they show, and the one that is made of them. */
class Fixture {
  #runningMs = 5_000;
  #timeOfDayMs = NOON_MS;
  readonly clock = new SteadyClock(() => this.#runningMs, () => Math.floor(this.#timeOfDayMs));
  readonly #startMs = this.clock.nowMs;

  /** The machine runs; a reading every `stepMs`. */
  run(forMs: number, stepMs: number): void {
    for (let ranMs = 0; ranMs < forMs; ranMs += stepMs) {
      this.#runningMs += stepMs;
      this.#timeOfDayMs += stepMs;
      void this.clock.nowMs;
    }
  }

  /** The machine sleeps. */
  sleep(forMs: number): void {
    this.#timeOfDayMs += forMs;
  }

  setTimeOfDay(byMs: number): void {
    this.#timeOfDayMs += byMs;
  }

  /** How much time has passed, as the clock has it. */
  get passedMs(): number {
    return this.clock.nowMs - this.#startMs;
  }
}

function assertAbout(actualMs: number, truthMs: number): void {
  assertGreaterOrEqual(actualMs, truthMs - 1e-3);
  assertLessOrEqual(actualMs, truthMs + 2);
}

Deno.test("SteadyClock counts what passes, however often it is looked at", () => {
  const fixture = new Fixture();
  fixture.run(1_000, 0.13);
  fixture.run(60_000, 31.7);
  assertGreaterOrEqual(fixture.passedMs, 61_000);
  assertLessOrEqual(fixture.passedMs, 61_040);
});

Deno.test("SteadyClock goes on while the machine sleeps, each time", () => {
  const fixture = new Fixture();
  fixture.run(100, 1);
  fixture.sleep(3_600_000);
  assertAbout(fixture.passedMs, 3_600_100);
  fixture.run(100, 1);
  fixture.sleep(50);
  assertAbout(fixture.passedMs, 3_600_250);
});

Deno.test("SteadyClock takes no notice of a time of day that is put back, and still notices sleep after it", () => {
  const fixture = new Fixture();
  fixture.run(100, 1);
  fixture.setTimeOfDay(-7_200_000);
  fixture.run(100, 1);
  assertAbout(fixture.passedMs, 200);
  fixture.sleep(1_000);
  assertAbout(fixture.passedMs, 1_200);
});

Deno.test("SteadyClock takes a time of day that is put forward for sleep: ages are too large then, never too small", () => {
  const fixture = new Fixture();
  fixture.setTimeOfDay(5_000);
  assertEquals(Math.round(fixture.passedMs), 5_000);
});
