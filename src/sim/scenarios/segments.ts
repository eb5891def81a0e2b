/**
 * Scenarios of logs whose last segments were taken away.
 *
 * @module
 */
import { scenario } from "../scenario.ts";
import type { Stage } from "../stage.ts";

const SEGMENT_BYTES = 20_000;
const SOURCE = "a script that tidies up log files";

/** What is written after this goes into a new segment. */
function fillSegment(c: Stage): void {
  c.put("filling", "x".repeat(SEGMENT_BYTES), { at: 1 });
}

export const SEGMENT_SCENARIOS = [
  scenario("last-segments-gone", {
    nodes: 3,
    settings: { segmentBytes: SEGMENT_BYTES },
    says:
      "two of three nodes that lack the ends of their logs do not go on without the writes that were there",
    source: SOURCE,
  }, (c) => {
    c.elect(1);
    fillSegment(c);
    c.settle();
    c.crash(3);
    c.put("x", "1", { at: 1 });
    const segments = [1, 2].map((node) => c.directories.takeLastSegment(node));
    c.restart(...c.nodes);
    c.advance(5_000);
    c.expectSame("the leader of three nodes that all lack a write", c.leader, 0);
    c.expect("a node refuses to go on", !c.isUp(1) || !c.isUp(2));
    for (const segment of segments) segment.putBack();
    c.restart(...c.nodes);
    c.expectSame("x", c.get("x"), "1");
  }),
];
