/**
 * Nodes that are told to end, as in each step of a rolling upgrade.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";

export const STOP_SCENARIOS = [
  scenario("leader-stops", {
    nodes: 3,
    says: "a leader that is told to stop lets another lead first, so nobody waits for an election timeout",
    source: "thesis §3.10",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.members.stop(1);
    c.until("node 1 has ended, and another leads", () => !c.isUp(1) && c.leader !== 0, 100);
    c.put("x", "2");
  }),

  scenario("stop-with-a-write", {
    nodes: 3,
    says: "a node that stops does not say of a write in its log that it was not done: others may have it",
    source: "drafty",
    // So that it still leads when it ends.
    settings: { electionTimeoutMs: { min: 1_500, max: 3_000 } },
    stresses: ({ text }) => text.includes('"2"'),
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    const acknowledgements = c.drop((_message, _from, to) => to === 1);
    const write = c.beginPut("x", "2", { at: 1 });
    c.advance(10);
    c.members.stop(1);
    c.until("node 1 has ended", () => !c.isUp(1));
    acknowledgements.end();
    c.expectSame("x", c.get("x"), "2");
    const { answer } = write;
    const told = answer !== "refused" && answer?.type === "ErrorResponse" && [answer.code, answer.outcome];
    c.expectSame("what the client was told", told, ["shuttingDown", "unknown"]);
  }),
];
