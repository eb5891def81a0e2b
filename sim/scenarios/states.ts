/**
 * State machine divergence scenarios: how it is detected and which node stops.
 *
 * @module
 */
import type { NodeId } from "../../src/raft/mod.ts";
import { scenario } from "../dsl/scenario.ts";
import type { ScenarioContext } from "../dsl/context.ts";
import { DivergedError } from "../../src/replica/mod.ts";
import type { TraceLine } from "../report/trace.ts";

function showsDivergence({ event, error }: TraceLine): boolean {
  return event?.kind === "diverged" || event?.kind === "disputed" || event?.kind === "pastMismatch" ||
    error instanceof DivergedError;
}

/** Elects node 1 and brings all nodes to the same state. */
function startInSync(c: ScenarioContext): void {
  c.elect(1);
  c.put("x", "1");
  c.settle();
}

/** Corrupts a node's state, then writes entries at which the digests differ. */
function diverge(c: ScenarioContext, node: NodeId): void {
  c.store.corruptState(node);
  for (const value of ["2", "3", "4"]) c.startPut("x", value, { at: c.leader });
}

/** Runs until node 1 has seen a hash mismatch but not yet decided which node diverged. */
function untilMismatchSeen(c: ScenarioContext, node: NodeId): void {
  diverge(c, node);
  c.until(
    "node 1 detects a hash mismatch",
    () => (c.view(1)?.progress?.get(node)?.comparison.differsAt ?? 0) > 0,
  );
}

/** Corrupts a node's state for one entry, in the middle of writes that commit within one heartbeat. */
function divergeBriefly(c: ScenarioContext, node: NodeId): void {
  c.store.corruptState(node, 1);
  for (const value of ["2", "3", "4"]) c.startPut("x", value, { at: c.leader });
}

/** The followers whose state the leader has found to differ from its own at an earlier entry. */
function findDiffered(c: ScenarioContext): NodeId[] {
  const followers = [...c.view(c.leader)?.progress ?? []];
  return followers.filter(([, { comparison }]) => comparison.chain.isMismatchConfirmed).map(([node]) => node);
}

/** Writes and compacts the log so that a disconnected node needs a snapshot. */
function leaveBehind(c: ScenarioContext): void {
  for (let i = 0; i < 30; i++) c.put("x", `${i}`, { at: 1 });
  c.snapshot(1);
}

export const STATE_SCENARIOS = [
  scenario("diverged-follower", {
    nodes: 3,
    description: "a follower whose state diverges from the majority's is notified and stops",
    source: "docs/internals/design/storage.md#divergence-detection",
    highlights: showsDivergence,
  }, (c) => {
    startInSync(c);
    const term = c.term(1);
    diverge(c, 3);
    c.until("node 3 stops", () => !c.isUp(3), 2_000);
    c.expect("node 1 is still the leader", c.leader === 1 && c.term(1) === term);
    c.restart(3);
    c.advance(2_000);
    c.expect("node 3 has rebuilt its state and caught up", c.hasCaughtUp(3));
  }),

  scenario("divergence-that-ends", {
    nodes: 3,
    description: "a difference that has ended is reported by every leader until a restart, and stops no node",
    source: "docs/internals/design/storage.md#divergence-detection",
    highlights: showsDivergence,
  }, (c) => {
    startInSync(c);
    divergeBriefly(c, 3);
    c.until("node 1 reports node 3", () => findDiffered(c).join() === "3", 2_000);
    c.elect(3);
    c.until("node 3 reports both others", () => findDiffered(c).toSorted().join() === "1,2", 2_000);
    c.advance(5_000);
    c.expect("all nodes are still running", c.nodes.every((node) => c.isUp(node)));
    c.elect(2);
    c.until("node 2 reports node 3", () => findDiffered(c).join() === "3", 2_000);
    c.restart(3);
    c.until("the report has ended", () => findDiffered(c).length === 0, 2_000);
  }),

  scenario("ended-divergence-under-faults", {
    nodes: 5,
    description: "a difference that ends amid partitions and leader changes never gets a correct node blamed",
    source: "docs/internals/design/storage.md#divergence-detection",
    settings: { keys: 2 },
    highlights: showsDivergence,
  }, (c) => {
    c.elect();
    c.put("x", "1");
    c.store.corruptState(c.random.shuffled([c.leader, ...c.nodes])[0]!, 8);
    c.injectRandomFaults({ partition: 120, oneWay: 120, pause: 60, transfer: 120 }, 3_000);
    c.restart(...c.nodes.filter((node) => !c.isUp(node)));
    c.put("x", "2");
  }),

  scenario("late-divergence-notice", {
    nodes: 3,
    description: "a follower that has rebuilt its state ignores a delayed divergence notice",
    source: "docs/internals/design/storage.md#divergence-detection",
    highlights: showsDivergence,
  }, (c) => {
    startInSync(c);
    const notices = c.hold((message) => message.type === "AppendEntriesRequest" && message.divergesAt > 0);
    diverge(c, 3);
    c.until("node 1 has detected the divergence", () => notices.count > 0, 2_000);
    c.restart(3);
    c.settle();
    notices.release();
    c.advance(500);
    c.expect("node 3 is still running", c.isUp(3));
  }),

  scenario("diverged-leader", {
    nodes: 3,
    description: "a leader whose state diverges from its followers' stops, and they continue",
    source: "docs/internals/design/storage.md#divergence-detection",
    highlights: showsDivergence,
  }, (c) => {
    startInSync(c);
    diverge(c, 1);
    c.until("node 1 stops", () => !c.isUp(1), 2_000);
    c.put("x", "5");
    c.expect("the other nodes are still running", c.isUp(2) && c.isUp(3));
  }),

  scenario("diverged-learner", {
    nodes: 1,
    description: "a diverged learner stops instead of being promoted, and the only voter remains the leader",
    source: "docs/internals/design/membership.md#learner-promotion",
    settings: { spares: 1 },
    highlights: showsDivergence,
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    // The operator picks hosts at random and the spare does not respond, so this can take many attempts.
    c.members.add(2, 20_000);
    c.store.corruptState(2);
    c.until("a node stops", () => !c.isUp(1) || !c.isUp(2), 2_000);
    c.expect("node 1 is still running", c.isUp(1));
    c.expectEqual("the voter set", c.members.votersOf(1), [1]);
    c.restart(2);
    c.members.untilVoters(1, [1, 2]);
  }),

  scenario("two-states-two-voters", {
    nodes: 3,
    description:
      "if two states differ and the third node is down, the leader stops without blaming the follower",
    source: "docs/internals/design/storage.md#divergence-detection",
    highlights: showsDivergence,
  }, (c) => {
    startInSync(c);
    c.crash(3);
    diverge(c, 2);
    c.advance(3_000);
    c.expect("node 1 waits for node 3 to break the tie", c.leader === 1);
    c.until("node 1 stops", () => !c.isUp(1), 5_000);
    c.expect("node 2 is still running", c.isUp(2));
    c.restart(1, 3);
    c.until("node 2 stops", () => !c.isUp(2));
  }),

  scenario("successive-divergences", {
    nodes: 3,
    description:
      "a mismatch that a snapshot repaired does not count against the leader when another node diverges",
    source: "docs/internals/design/storage.md#divergence-detection",
    settings: { segmentBytes: 900, keptLogBytes: 0 },
    highlights: showsDivergence,
  }, (c) => {
    startInSync(c);
    untilMismatchSeen(c, 3);
    c.crash(3);
    leaveBehind(c);
    c.advance(1_000);
    c.restart(3);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expect("node 3 got a snapshot", c.snapshotIndex(3) > 0);
    diverge(c, 2);
    c.until("node 2 stops", () => !c.isUp(2), 3_000);
    c.expect("node 1 is still the leader", c.leader === 1);
  }),

  scenario("divergence-disk-full", {
    nodes: 3,
    description: "divergence is detected even if a full disk blocks the snapshot that would repair it",
    source: "docs/internals/design/storage.md#divergence-detection",
    settings: { segmentBytes: 900, keptLogBytes: 0 },
    highlights: showsDivergence,
  }, (c) => {
    startInSync(c);
    untilMismatchSeen(c, 3);
    c.isolate(3);
    c.fill(3);
    leaveBehind(c);
    c.heal();
    c.until("node 3 stops", () => !c.isUp(3));
    c.free(3);
  }),

  scenario("divergence-under-faults", {
    nodes: 5,
    description:
      "two diverged nodes are detected amid partitions and leader changes, with no false positives",
    source: "docs/internals/design/storage.md#divergence-detection",
    settings: { keys: 2 },
    highlights: showsDivergence,
  }, (c) => {
    c.elect();
    c.put("x", "1");
    const wrong = c.random.shuffled(c.nodes).slice(0, 2);
    for (const node of wrong) c.store.corruptState(node);
    c.injectRandomFaults({ partition: 120, oneWay: 120, pause: 60, transfer: 120, kill: 30 }, 4_000);
    c.restart(...c.nodes.filter((node) => !c.isUp(node)));
    c.put("x", "2");
    c.until("both have stopped", () => wrong.every((node) => !c.store.isCorrupted(node) || !c.isUp(node)));
  }),
];
