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
