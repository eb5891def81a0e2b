/**
 * Scenarios for the time that state machines observe when clocks are wrong.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import { isClientRequest } from "../report/trace.ts";

export const TIME_SCENARIOS = [
  scenario("clock-years-ahead", {
    nodes: 3,
    description: "one clock that is years ahead does not advance the log's wall-clock time",
    source: "drafty",
  }, (c) => {
    c.wallClocks.set("ahead");
    c.elect(1);
    c.settle();
    c.put("x", "1", { at: 1 });
  }),

  scenario("clocks-set-back", {
    nodes: 3,
    description: "when the clocks are set back, wall-clock time follows them and elapsed time does not",
    source: "drafty",
    highlights: isClientRequest,
  }, (c) => {
    c.wallClocks.set("ahead");
    c.elect(1);
    c.put("x", "1", { at: 1 });
    c.wallClocks.set("behind");
    c.advance(1_000);
    c.put("x", "2", { at: 1 });
  }),

  scenario("delay-with-one-wrong-clock", {
    nodes: 3,
    description: "a wrong clock in a bare majority ends no delay early, and none later than by its error",
    source: "drafty: a clock that was ten minutes behind ended a delay of five minutes after 6 s",
  }, (c) => {
    const delayMs = 4_000;
    c.elect(c.random.pick([2, 3]));
    for (const skewMs of [-600_000, -2_000, 2_000, 600_000]) {
      c.wallClocks.setOneWrong(3, skewMs);
      c.crash(1);
      c.advance(3_000); // until the readings of node 1 have expired
      const startMs = c.nowMs;
      const isDelayed = c.store.enqueue(delayMs);
      c.restart(1);
      c.until("the job is ready", () => !isDelayed(2));
      const lateMs = c.nowMs - startMs - delayMs;
      c.expect("the job is on time", lateMs > -50 && lateMs < 2_500, `${lateMs} ms late`);
    }
  }),

  scenario("elapsed-time-counted-once", {
    nodes: 3,
    description: "each entry records only the time elapsed since the previous one",
    source: "drafty",
    highlights: isClientRequest,
  }, (c) => {
    c.elect(1);
    c.advance(2_000);
    for (const value of ["1", "2"]) {
      c.put("x", value, { at: 1 });
      c.log(`node 1's log records ${c.store.elapsedMs(1)} ms of elapsed time`);
      c.advance(100);
    }
  }),
];
