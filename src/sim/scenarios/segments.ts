/**
 * Scenarios of logs whose last segments were taken away, or the snapshot after which they were to go on.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import type { Stage } from "../dsl/context.ts";
import { hasEntries } from "./filters.ts";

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

  scenario("promotion-in-a-lost-segment", {
    nodes: 2,
    settings: { segmentBytes: SEGMENT_BYTES, spares: 1 },
    says:
      "a learner that lacks the end of its log may have been a voter there, so the other voter is not enough",
    source: SOURCE,
  }, (c) => {
    c.elect(1);
    const entries = c.drop((message, _from, to) => to === 3 && message.type === "AppendEntriesRequest");
    c.members.add(3);
    c.until("node 3 has begun, as a learner", () => c.role(3) === "follower");
    fillSegment(c);
    const others = c.drop((message, _from, to) => to === 2 && hasEntries(message));
    entries.end();
    c.members.untilVoters(3, [1, 2, 3]);
    c.put("x", "1", { at: 1 });
    const segments = [1, 3].map((node) => c.directories.takeLastSegment(node));
    others.end();
    c.restart(1, 2, 3);
    c.advance(5_000);
    c.expectSame("the leader of three nodes that all lack a write", c.leader, 0);
    for (const segment of segments) segment.putBack();
    c.restart(1, 2, 3);
    c.expectSame("x", c.get("x"), "1");
  }),

  scenario("removal-in-a-lost-segment", {
    nodes: 2,
    settings: { segmentBytes: SEGMENT_BYTES },
    says: "a node that lacks the end of its log does not count on a voter that it may have removed there",
    source: SOURCE,
  }, (c) => {
    c.elect(1);
    fillSegment(c);
    c.settle();
    c.crash(2);
    c.members.remove(2);
    c.put("x", "1", { at: 1 });
    const segment = c.directories.takeLastSegment(1);
    c.restart(1, 2);
    c.advance(5_000);
    c.expectSame("the leader of two nodes that both lack a write", c.leader, 0);
    segment.putBack();
    c.restart(1);
    c.expectSame("x", c.get("x"), "1");
  }),

  scenario("acknowledged-snapshot-gone", {
    nodes: 3,
    settings: { segmentBytes: SEGMENT_BYTES },
    says: "nobody relies on a snapshot that a node has acknowledged, until its log has begun anew after it",
    source: "a person who makes room on a full disk",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.crash(3);
    c.put("x", "1", { at: 1 });
    c.snapshot(1);
    c.directories.fillAfterSnapshot(3);
    c.restart(3);
    const matchIndex = () => c.view(1)?.progress?.get(3)?.matchIndex ?? 0;
    c.until("node 3 has acknowledged the snapshot", () => matchIndex() >= c.snapshotIndex(1));
    // If that counted as a second copy of x, node 2 could begin anew without one.
    c.wipe(2);
    c.restart(2);
    c.advance(3_000);
    c.expectSame("the role of node 2", c.role(2), "rejoining");
    c.crash(1);
    c.directories.removeSnapshot(3);
    c.free(3);
    c.restart(3);
    c.expectSame("node 3, which misses nothing", [c.role(3), c.snapshotIndex(3)], ["follower", 0]);
    c.advance(5_000);
    c.expectSame("the leader of two nodes that both lack a write", c.leader, 0);
    c.restart(1);
    c.expectSame("x", c.get("x"), "1");
  }),
];
