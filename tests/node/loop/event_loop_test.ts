/** The order of a turn, and the time that work without haste gets. */
import { assertEquals } from "@std/assert";
import { LuidSource } from "../../../src/node/luids.ts";
import { TroubleLog } from "../../../src/node/throttled_log.ts";
import { TurnLoop } from "../../../src/node/loop/event_loop.ts";
import { TurnWatch } from "../../../src/node/loop/stall_detector.ts";

/** A loop whose clock and timers go when they are told to, around a replica that writes down its calls. */
class Fixture {
  readonly calls: string[] = [];
  timers: { readonly delayMs: number; readonly run: () => void }[] = [];
  readonly loop: TurnLoop;
  /** Whether the replica has slow entries to apply. */
  isBehind = false;
  readonly #soon: (() => void)[] = [];
  #nowMs = 0;

  /** @param slicesMs how long each slice of the replica's work takes */
  constructor(slicesMs: number[] = []) {
    const now = () => this.#nowMs;
    this.loop = new TurnLoop({
      platform: {
        now,
        steadyNow: now,
        wallNow: now,
        after: (delayMs, run) => {
          const timer = { delayMs, run };
          this.timers.push(timer);
          return () => this.timers = this.timers.filter((other) => other !== timer);
        },
        soon: (run) => this.#soon.push(run),
      },
      clock: { exactNow: now },
      luids: new LuidSource(),
      watch: new TurnWatch(new TroubleLog(() => {}, now), now),
      fail: (error) => this.calls.push(`${error}`),
    });
    const replica = {
      advance: () => this.calls.push("advance"),
      flush: () => {
        this.calls.push(replica.isResting ? "rest" : "flush");
        replica.needsRest = this.isBehind && !replica.isResting;
      },
      needsRest: false,
      isResting: false,
      nextWakeMs: () => Infinity,
      get hasWork() {
        return slicesMs.length > 0;
      },
      work: () => this.#nowMs += slicesMs.shift() ?? 0,
    };
    this.loop.begin(replica);
    this.endTurn();
    this.calls.length = 0;
  }

  endTurn(): void {
    for (const run of this.#soon.splice(0)) run();
  }
}

Deno.test("TurnLoop tells the time once, takes in all that has come, and flushes once", () => {
  const fixture = new Fixture();
  for (const input of ["a", "b"]) fixture.loop.handle(input, () => fixture.calls.push(input));
  fixture.endTurn();
  assertEquals(fixture.calls, ["advance", "a", "b", "flush"]);
});

Deno.test("TurnLoop waits after each slice of a snapshot for as long as the slice took", () => {
  const fixture = new Fixture([7, 1.5, 3]);
  const delaysMs: number[] = [];
  for (let timer = fixture.timers.shift(); timer !== undefined; timer = fixture.timers.shift()) {
    delaysMs.push(timer.delayMs);
    timer.run();
    fixture.endTurn();
  }
  assertEquals(delaysMs, [0, 7, 2]);
});

Deno.test("TurnLoop applies one slow batch between two timers, however many turns come", () => {
  const fixture = new Fixture();
  fixture.isBehind = true;
  for (let round = 0; round < 2; round++) {
    for (const input of ["a", "b"]) {
      fixture.loop.handle(input, () => {});
      fixture.endTurn();
    }
    assertEquals(fixture.timers.map(({ delayMs }) => delayMs), [0]);
    fixture.calls.push("timer");
    fixture.timers.shift()?.run();
    fixture.endTurn();
  }
  assertEquals(
    fixture.calls.filter((call) => call !== "advance").join(" "),
    "flush rest timer flush rest rest timer flush",
  );
});
