/**
 * Scenarios of a question to begin anew that nobody asks any more, because the node has its directory back.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import type { Stage } from "../dsl/context.ts";
import { hasEntries } from "./filters.ts";

/** Node 1 notes a new life of node 3, which nobody else gets. Then node 1 is killed, and node 3 is whole again. */
function noteLifeInVain(c: Stage): void {
  c.elect(1);
  c.put("x", "1");
  c.settle();
  c.crash(3);
  c.advance(700);
  const entries = c.drop(hasEntries);
  c.directories.exchange(3);
  c.restart(3);
  c.until("node 1 has noted that node 3 begins anew", () => c.directories.lifeOf(3, { at: 1 }) > 0);
  c.advance(10);
  c.crash(1);
  entries.end();
  c.directories.exchange(3);
  c.restart(3);
}

const MISHAPS: readonly ((c: Stage) => void)[] = [
  (c) => {
    c.directories.exchange(3);
    c.restart(3);
  },
  (c) => {
    c.directories.exchange(3);
    c.advance(700); // so that the leader takes the other directory for gone
    c.restart(3);
  },
  (c) => c.restart(c.random.pick(c.nodes)),
  (c) => c.crash(c.random.pick(c.nodes)),
  (c) => c.isolate(c.leader || 1),
  (c) => c.heal(),
];

export const QUESTION_SCENARIOS = [
  scenario("late-question", {
    nodes: 3,
    says:
      "a late question to begin anew does not shut out a node that is whole: another may need it just then",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    // Node 3 starts once without its volume. The network keeps what it asks after the first answer.
    const holdRequests = (isWanted: () => boolean) =>
      c.hold((message, from, to) =>
        message.type === "RejoinRequest" && message.answerTerm > 0 && from === 3 && to === 1 && isWanted()
      );
    // A leader needs two requests: the first only starts its quorum check.
    let isFirst = true;
    const first = holdRequests(() => isFirst);
    const questions = holdRequests(() => !isFirst);
    c.directories.exchange(3);
    c.restart(3);
    c.until("the first request is held", () => first.count > 0);
    isFirst = false;
    c.until("node 3 has asked again", () => questions.count > 0);
    c.directories.exchange(3);
    c.restart(3);
    c.put("x", "2");
    c.settle();
    c.advance(200);
    c.pause(3, 1_500);
    c.advance(700);
    first.release();
    c.advance(300);
    c.wipe(2);
    questions.release();
    c.advance(5);
    c.expectSame("the life of node 3", c.directories.lifeOf(3, { at: 1 }), 0);
    c.restart(2);
    c.until("node 2 has begun anew", () => c.hasCaughtUp(2));
    c.expectSame("x", c.get("x"), "2");
  }),

  scenario("volume-missing-once", {
    nodes: 3,
    says:
      "a start without the volume does not cost a node its vote while the leader has no quorum without it",
    source: "a volume that was not mounted for one start",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.crash(3);
    c.advance(700);
    c.directories.exchange(3);
    c.restart(3);
    c.crash(2);
    c.advance(1_500);
    c.directories.exchange(3);
    c.restart(3);
    c.elect();
    c.expectSame("x", c.get("x"), "1");
  }),

  scenario("life-that-never-began", {
    nodes: 3,
    says: "who has noted a new life of a node in vain follows that node when it leads in the old one",
    source: "a volume that was not mounted for one start",
  }, (c) => {
    noteLifeInVain(c);
    c.elect(3);
    c.restart(1);
    c.until("node 1 has caught up", () => c.hasCaughtUp(1), 5_000);
    c.expectSame("the leader, and its life at node 1", [c.leader, c.directories.lifeOf(3, { at: 1 })], [
      3,
      0,
    ]);
  }),

  scenario("vote-for-a-life-that-stays", {
    nodes: 3,
    says: "who has noted a new life of a node in vain votes for the old one if that has the newer log",
    source: "a volume that was not mounted for one start",
  }, (c) => {
    noteLifeInVain(c);
    c.elect(2);
    c.put("x", "2");
    c.settle();
    c.crash(2);
    c.restart(1);
    c.expectSame("the leader", c.elect(), 3);
    c.expectSame("x", c.get("x"), "2");
  }),

  scenario("earlier-life-has-most", {
    nodes: 3,
    says: "servers with copied files do not wait for an earlier life to lead, though its log has most",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.directories.backUp(1);
    // What is meant for the new life of node 3 reaches the old one.
    const entries = c.hold((message, _from, to) => hasEntries(message) && to === 3);
    c.directories.exchange(3);
    c.restart(3);
    c.until("node 3 has begun anew", () => (c.view(3)?.life ?? 0) > 0);
    const others = c.drop((message, _from, to) => hasEntries(message) && to === 2);
    c.beginPut("y", "1", { at: 1 });
    c.advance(120);
    c.directories.exchange(3);
    c.restart(3);
    const notices = c.drop((message) => message.type === "LifeNotice");
    entries.release();
    c.advance(20);
    const ends = [2, 3].map((node) => c.view(node)?.lastLogIndex ?? 0);
    c.expect(
      "the old life has more than node 2",
      c.view(3)?.life === 0 && ends[1] === (ends[0] ?? 0) + 1,
      ends,
    );
    c.directories.backUp(2);
    for (const node of [1, 2]) c.directories.putBack(node, "copies");
    others.end();
    notices.end();
    c.restart(1, 2);
    c.elect();
    c.expectSame("x", c.get("x"), "1");
  }),

  scenario("volume-comes-and-goes", {
    nodes: 3,
    says: "a node starts now with one directory, now with another, while the others restart and lose entries",
    source: "drafty",
  }, (c) => {
    c.elect();
    for (let round = 1; round <= 8; round++) {
      const loses = c.random.pick(c.nodes);
      const entries = c.drop((message, _from, to) => hasEntries(message) && to === loses);
      for (let step = 0; step < 8; step++) {
        c.random.pick(MISHAPS)(c);
        if (c.leader !== 0) c.beginPut("y", `${round}.${step}`, { at: c.leader });
        c.advance(c.random.pick([5, 60, 700, 1_000]));
      }
      entries.end();
      c.heal();
      c.restart(...c.nodes.filter((node) => !c.isUp(node)));
      c.put("x", `${round}`);
      c.settle();
    }
  }),
];
