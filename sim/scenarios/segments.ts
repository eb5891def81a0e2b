/**
 * Scenarios in which the last log segment or a newly installed snapshot is deleted.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import type { ScenarioContext } from "../dsl/context.ts";
import { hasEntries } from "./filters.ts";

const SEGMENT_BYTES = 20_000;
const SOURCE = "a log cleanup script";

/** Forces the next write into a new segment. */
function fillSegment(c: ScenarioContext): void {
  c.put("filling", "x".repeat(SEGMENT_BYTES), { at: 1 });
}

export const SEGMENT_SCENARIOS = [
  scenario("last-segments-gone", {
    nodes: 3,
    settings: { segmentBytes: SEGMENT_BYTES },
    description: "two of three nodes that lost their last segment do not continue without its writes",
    source: SOURCE,
  }, (c) => {
    c.elect(1);
    fillSegment(c);
    c.settle();
    c.crash(3);
    c.put("x", "1", { at: 1 });
    const segments = [1, 2].map((node) => c.directories.removeLastSegment(node));
    c.restart(...c.nodes);
    c.advance(5_000);
    c.expectEqual("the leader while all three nodes lack a write", c.leader, 0);
    c.expect("one of the two nodes stops", !c.isUp(1) || !c.isUp(2));
    for (const segment of segments) segment.restore();
    c.restart(...c.nodes);
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("promotion-in-a-lost-segment", {
    nodes: 2,
    settings: { segmentBytes: SEGMENT_BYTES, spares: 1 },
    description:
      "a lost segment may contain a learner's promotion, so the other voter is not enough to recover",
    source: SOURCE,
  }, (c) => {
    c.elect(1);
    const entries = c.drop((message, _from, to) => to === 3 && message.type === "AppendEntriesRequest");
    c.members.add(3);
    c.until("node 3 has joined as a learner", () => c.role(3) === "follower");
    fillSegment(c);
    const others = c.drop((message, _from, to) => to === 2 && hasEntries(message));
    entries.stop();
    c.members.untilVoters(3, [1, 2, 3]);
    c.put("x", "1", { at: 1 });
    const segments = [1, 3].map((node) => c.directories.removeLastSegment(node));
    others.stop();
    c.restart(1, 2, 3);
    c.advance(5_000);
    c.expectEqual("the leader while all three nodes lack a write", c.leader, 0);
    for (const segment of segments) segment.restore();
    c.restart(1, 2, 3);
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("removal-in-a-lost-segment", {
    nodes: 2,
    settings: { segmentBytes: SEGMENT_BYTES },
    description: "a node does not rely on a voter whose removal may be in its lost segment",
    source: SOURCE,
  }, (c) => {
    c.elect(1);
    fillSegment(c);
    c.settle();
    c.crash(2);
    c.members.remove(2);
    c.put("x", "1", { at: 1 });
    const segment = c.directories.removeLastSegment(1);
    c.restart(1, 2);
    c.advance(5_000);
    c.expectEqual("the leader while both running nodes lack a write", c.leader, 0);
    segment.restore();
    c.restart(1);
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("acknowledged-snapshot-gone", {
    nodes: 3,
    settings: { segmentBytes: SEGMENT_BYTES },
    description:
      "an acknowledged snapshot is not relied on until the follower has reset its log to follow it",
    source: "an operator freeing space on a full disk",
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
    // If that counted as a second replica of x, node 2 could rejoin without x.
    c.wipe(2);
    c.restart(2);
    c.advance(3_000);
    c.expectEqual("the role of node 2", c.role(2), "rejoining");
    c.crash(1);
    c.directories.removeSnapshot(3);
    c.free(3);
    c.restart(3);
    c.expectEqual(
      "the role and snapshot index of node 3, which detects no loss",
      [c.role(3), c.snapshotIndex(3)],
      ["follower", 0],
    );
    c.advance(5_000);
    c.expectEqual("the leader while both running nodes lack a write", c.leader, 0);
    c.restart(1);
    c.expectEqual("x", c.get("x"), "1");
  }),
];
