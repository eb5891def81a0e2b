/**
 * States that differ after the same entries: who finds that out, and who stops.
 *
 * @module
 */
import type { NodeId } from "../../raft/mod.ts";
import { scenario } from "../dsl/scenario.ts";
import type { Stage } from "../dsl/context.ts";
import { DivergedError } from "../../replica/mod.ts";
import type { TraceLine } from "../report/trace.ts";

function showsDivergence({ event, error }: TraceLine): boolean {
  return event?.kind === "diverged" || event?.kind === "disputed" || error instanceof DivergedError;
}

/** Node 1 leads, and all have the same state. */
function beginAlike(c: Stage): void {
  c.elect(1);
  c.put("x", "1");
  c.settle();
}

/** Lets the state of a node go wrong, and writes, so that there are entries after which it differs. */
function spoil(c: Stage, node: NodeId): void {
  c.store.spoil(node);
  for (const value of ["2", "3", "4"]) c.beginPut("x", value, { at: c.leader });
}

/** Node 1 has seen that a node differs, and has not judged it yet. */
function untilSeenToDiffer(c: Stage, node: NodeId): void {
  spoil(c, node);
  c.until("node 1 sees a difference", () => (c.view(1)?.progress?.get(node)?.comparison.differsAt ?? 0) > 0);
}

/** Node 1 goes on until only a snapshot can help a node that is away. */
function leaveBehind(c: Stage): void {
  for (let i = 0; i < 30; i++) c.put("x", `${i}`, { at: 1 });
  c.snapshot(1);
}

export const STATE_SCENARIOS = [
  scenario("wrong-follower", {
    nodes: 3,
    says: "a follower whose state differs from that of the majority is told so, and stops",
    source: "docs/internals/design/storage.md",
    stresses: showsDivergence,
  }, (c) => {
    beginAlike(c);
    const term = c.term(1);
    spoil(c, 3);
    c.until("node 3 stops", () => !c.isUp(3), 2_000);
    c.expect("node 1 leads on", c.leader === 1 && c.term(1) === term);
    c.restart(3);
    c.advance(2_000);
    c.expect("node 3 has made its state anew, and runs on", c.hasCaughtUp(3));
  }),

  scenario("late-verdict", {
    nodes: 3,
    says: "a follower that has made its state anew does not stop for what was said of the state before",
    source: "docs/internals/design/storage.md",
    stresses: showsDivergence,
  }, (c) => {
    beginAlike(c);
    const verdicts = c.hold((message) => message.type === "AppendEntriesRequest" && message.divergesAt > 0);
    spoil(c, 3);
    c.until("node 1 has found it out", () => verdicts.count > 0, 2_000);
    c.restart(3);
    c.settle();
    verdicts.release();
    c.advance(500);
    c.expect("node 3 runs on", c.isUp(3));
  }),

  scenario("wrong-leader", {
    nodes: 3,
    says: "a leader whose state differs from that of its followers stops, and they go on",
    source: "docs/internals/design/storage.md",
    stresses: showsDivergence,
  }, (c) => {
    beginAlike(c);
    spoil(c, 1);
    c.until("node 1 stops", () => !c.isUp(1), 2_000);
    c.put("x", "5");
    c.expect("the others run on", c.isUp(2) && c.isUp(3));
  }),

  scenario("wrong-learner", {
    nodes: 1,
    says: "a new member whose state differs gets no vote: it stops, and the only voter leads on",
    source: "docs/internals/design/membership.md",
    settings: { spares: 1 },
    stresses: showsDivergence,
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    // The operator asks any machine, and the spare is silent: with one member, that can take many attempts.
    c.members.add(2, 20_000);
    c.store.spoil(2);
    c.until("a node stops", () => !c.isUp(1) || !c.isUp(2), 2_000);
    c.expect("node 1 runs on", c.isUp(1));
    c.expectSame("the voters", c.members.votersOf(1), [1]);
    c.restart(2);
    c.members.untilVoters(1, [1, 2]);
  }),

  scenario("two-states-two-voters", {
    nodes: 3,
    says: "if two states differ and the third is gone, the leader stops and calls nobody wrong",
    source: "docs/internals/design/storage.md",
    stresses: showsDivergence,
  }, (c) => {
    beginAlike(c);
    c.crash(3);
    spoil(c, 2);
    c.advance(3_000);
    c.expect("node 1 waits for node 3, which could decide", c.leader === 1);
    c.until("node 1 stops", () => !c.isUp(1), 5_000);
    c.expect("node 2 runs on", c.isUp(2));
    c.restart(1, 3);
    c.until("node 2 stops", () => !c.isUp(2));
  }),

  scenario("wrong-one-after-the-other", {
    nodes: 3,
    says:
      "a node that was wrong, and is sound again by a snapshot, does not outvote its leader with the next wrong one",
    source: "docs/internals/design/storage.md",
    settings: { segmentBytes: 900, keptLogBytes: 0 },
    stresses: showsDivergence,
  }, (c) => {
    beginAlike(c);
    untilSeenToDiffer(c, 3);
    c.crash(3);
    leaveBehind(c);
    c.advance(1_000);
    c.restart(3);
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expect("node 3 got a snapshot", c.snapshotIndex(3) > 0);
    spoil(c, 2);
    c.until("node 2 stops", () => !c.isUp(2), 3_000);
    c.expect("node 1 leads on", c.leader === 1);
  }),

  scenario("wrong-and-no-room", {
    nodes: 3,
    says: "a wrong state is found though the snapshot that would replace it finds no room",
    source: "docs/internals/design/storage.md",
    settings: { segmentBytes: 900, keptLogBytes: 0 },
    stresses: showsDivergence,
  }, (c) => {
    beginAlike(c);
    untilSeenToDiffer(c, 3);
    c.isolate(3);
    c.fill(3);
    leaveBehind(c);
    c.heal();
    c.until("node 3 stops", () => !c.isUp(3));
    c.free(3);
  }),

  scenario("wrong-state-in-mayhem", {
    nodes: 5,
    says:
      "while links break and leaders change, two wrong states are found, and no other node is called wrong",
    source: "docs/internals/design/storage.md",
    settings: { keys: 2 },
    stresses: showsDivergence,
  }, (c) => {
    c.elect();
    c.put("x", "1");
    const wrong = c.random.shuffled(c.nodes).slice(0, 2);
    for (const node of wrong) c.store.spoil(node);
    c.mayhem({ partition: 120, oneWay: 120, pause: 60, transfer: 120, kill: 30 }, 4_000);
    c.restart(...c.nodes.filter((node) => !c.isUp(node)));
    c.put("x", "2");
    c.until("both have stopped", () => wrong.every((node) => !c.store.isWrong(node) || !c.isUp(node)));
  }),
];
