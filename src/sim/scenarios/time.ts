/**
 * The time that state machines are told, whatever the clocks show.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import { isClientRequest } from "../report/trace.ts";

export const TIME_SCENARIOS = [
  scenario("clock-years-ahead", {
    nodes: 3,
    says: "one clock that is years ahead does not move the time of day in the log",
    source: "drafty",
  }, (c) => {
    c.wallClocks.set("ahead");
    c.elect(1);
    c.settle();
    c.put("x", "1", { at: 1 });
  }),

  scenario("clocks-set-back", {
    nodes: 3,
    says: "when the clocks are set back, wall-clock time follows them and elapsed time does not",
    source: "drafty",
    stresses: isClientRequest,
  }, (c) => {
    c.wallClocks.set("ahead");
    c.elect(1);
    c.put("x", "1", { at: 1 });
    c.wallClocks.set("behind");
    c.advance(1_000);
    c.put("x", "2", { at: 1 });
  }),

  scenario("time-told-once", {
    nodes: 3,
    says: "each entry tells only of the time that has passed since the one before",
    source: "drafty",
    stresses: isClientRequest,
  }, (c) => {
    c.elect(1);
    c.advance(2_000);
    for (const value of ["1", "2"]) {
      c.put("x", value, { at: 1 });
      c.tell(`node 1 has been told by its log that ${c.store.elapsedMs(1)} ms have passed`);
      c.advance(100);
    }
  }),
];
