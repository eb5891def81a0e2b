/**
 * Graceful shutdown scenarios, as in a rolling upgrade.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";

export const SHUTDOWN_SCENARIOS = [
  scenario("leader-stops", {
    nodes: 3,
    description: "a leader transfers leadership before shutting down, avoiding an election timeout",
    source: "thesis §3.10",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.members.stop(1);
    c.until("node 1 has stopped and another node is the leader", () => !c.isUp(1) && c.leader !== 0, 100);
    c.put("x", "2");
  }),

  scenario("stop-with-a-write", {
    nodes: 3,
    description:
      "a node that shuts down reports an unknown outcome for an appended write, which may still commit",
    source: "drafty",
    // Long enough that node 1 is still the leader when it stops.
    settings: { electionTimeoutMs: { min: 1_500, max: 3_000 } },
    highlights: ({ text }) => text.includes('"2"'),
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    const acknowledgements = c.drop((_message, _from, to) => to === 1);
    const write = c.startPut("x", "2", { at: 1 });
    c.advance(10);
    c.members.stop(1);
    c.until("node 1 has stopped", () => !c.isUp(1));
    acknowledgements.stop();
    c.expectEqual("x", c.get("x"), "2");
    const { response } = write;
    const error = response !== "refused" && response?.type === "ErrorResponse" &&
      [response.code, response.outcome];
    c.expectEqual("the client's error", error, ["shuttingDown", "unknown"]);
  }),
];
