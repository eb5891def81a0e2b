/**
 * Each of these scenarios shows one bug of the museum. It is as short as possible, to make the effect plain.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import { hasEntries } from "./filters.ts";

export const EXHIBIT_SCENARIOS = [
  scenario("one-entry-behind", {
    nodes: 3,
    says: "a follower that lacks only the last entry of the snapshot is sent the snapshot",
    source: "Raft §7",
    settings: { keptLogBytes: 0 },
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    const lost = c.drop((message, _from, to) => hasEntries(message) && to === 3);
    c.put("x", "2", { at: 1 });
    c.snapshot(1);
    lost.end();
    c.until("node 3 has caught up", () => c.hasCaughtUp(3), 5_000);
  }),

  scenario("leader-counts-its-disk", {
    nodes: 3,
    says: "a leader counts itself for an entry when its own disk has it, not when it has sent it",
    source: "thesis §10.2.1",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.crash(3);
    c.fill(1);
    const write = c.beginPut("x", "1", { at: 1 });
    c.advance(20);
    c.expect("what one disk has is not committed", !write.isDone, write.answer);
    c.free(1);
    c.until("it is done", () => write.isDone);
  }),

  scenario("sent-by-the-next-leader", {
    nodes: 5,
    says: "a leader sends the log that it has, not what it once sent for those places",
    source: "Raft §5.3",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.crash(5);
    c.isolate(1);
    for (let i = 0; i < 3; i++) c.beginPut("x", `lost ${i}`, { at: 1 });
    c.elect(2);
    for (let i = 0; i < 3; i++) c.put("x", `kept ${i}`, { at: 2 });
    c.heal();
    c.settle();
    c.elect(1);
    c.restart(5);
    c.until("node 5 has caught up", () => c.hasCaughtUp(5), 5_000);
    c.expectSame("x", c.get("x"), "kept 2");
  }),

  scenario("together-or-not-at-all", {
    nodes: 3,
    says: "writes that came together are one entry, and on the disk of whoever acknowledges it as a whole",
    source: "Raft §5.1, Figure 2",
  }, (c) => {
    c.elect(1);
    c.settle();
    const writes = Array.from({ length: 12 }, (_, i) => c.beginPut(`x${i}`, `${i}`, { at: 1 }));
    c.until("all are answered", () => writes.every((write) => write.isDone), 1_000);
    for (const node of c.nodes) c.crash(node);
    for (const node of c.nodes) c.restart(node);
    c.until("somebody leads again", () => c.leader !== 0, 20_000);
    c.expectSame("what they wrote", writes.map((_, i) => c.get(`x${i}`)), writes.map((_, i) => `${i}`));
  }),

  scenario("acknowledged-to-the-last-leader", {
    nodes: 5,
    says: "what a follower acknowledged to one leader counts for no other: it may have been replaced since",
    source: "Raft §5.3",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.partition([1, 3], [2, 4, 5]);
    for (let i = 0; i < 6; i++) c.beginPut("x", `lost ${i}`, { at: 1 });
    c.advance(20);
    c.crash(1);
    c.elect(2);
    c.heal();
    c.until("node 3 has the log of node 2", () => c.hasCaughtUp(3), 5_000);
    c.expectSame("x", c.get("x"), "1");
  }),

  scenario("read-under-the-next-leader", {
    nodes: 3,
    says: "what one leader said of reads confirms none under the next",
    source: "thesis §6.4",
  }, (c) => {
    c.elect(1);
    c.put("x", "old", { at: 1 });
    c.settle();
    const first = c.requests.get("x", 3, "any");
    c.until("node 3 has served a read", () => first.isDone);
    const entries = c.drop((message, _from, to) => hasEntries(message) && to === 3);
    c.elect(2);
    c.put("x", "new", { at: 2 });
    const second = c.requests.get("x", 3, "any");
    c.advance(200);
    c.expect("node 3, which lacks the write, has not served the read", !second.isDone, second.value);
    entries.end();
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expectSame("x", c.get("x", { at: 3 }), "new");
  }),

  scenario("answer-to-an-earlier-life", {
    nodes: 3,
    says:
      "a node that has started again does not take what it is told of an earlier question for an answer to its own",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.put("x", "old");
    c.settle();
    const late = c.hold((_message, from, to) => from === 1 && to === 3);
    c.advance(100);
    c.restart(3);
    c.put("x", "new", { at: 1 });
    c.advance(1_500);
    late.release(); // now it hears that it was current when it asked
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expectSame("x", c.get("x", { at: 3 }), "new");
  }),

  scenario("age-by-a-slow-clock", {
    nodes: 3,
    says: "a node whose clock of elections runs slow does not call its state younger than it is",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    c.put("x", "old");
    c.settle();
    c.setClockRate(3, 0.1);
    c.advance(200);
    const fromLeader = c.drop((_message, from, to) => from === 1 && to === 3);
    c.put("x", "new", { at: 1 });
    c.advance(1_000);
    const read = c.requests.get("x", 3, "stale");
    c.until("node 3 has told what it has, and how old that is", () => read.isDone);
    c.setClockRate(3, 1);
    fromLeader.end();
  }),

  scenario("restart-with-a-tail", {
    nodes: 5,
    says: "a follower that starts again applies nothing that its leader had not committed",
    source: "Raft §5.3, Figure 2",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.partition([1, 3], [2, 4, 5]);
    c.beginPut("x", "lost", { at: 1 });
    c.advance(10);
    c.crash(1);
    c.restart(3); // with an entry that two of five have
    c.elect(2);
    c.put("x", "2", { at: 2 });
    c.heal();
    c.until("node 3 has the log of node 2", () => c.hasCaughtUp(3));
    c.expectSame("x", c.get("x", { at: 3 }), "2");
  }),

  scenario("snapshot-while-writing", {
    nodes: 3,
    says: "a snapshot holds the state after its last entry, and nothing that was written while it was taken",
    source: "Raft §7",
    settings: { keptLogBytes: 0 },
  }, (c) => {
    c.elect(1);
    c.settle();
    const writes = Array.from({ length: 20 }, (_, i) => {
      const write = c.beginPut("x", `${i}`, { at: 1 });
      c.advance(0.2);
      if (i === 10) c.beginSnapshot(1);
      return write;
    });
    c.until(
      "there is a snapshot, and all is written",
      () => c.snapshotIndex(1) > 0 && writes.every((write) => write.isDone),
    );
    c.restart(1);
    c.expectSame("x", c.get("x"), "19");
  }),

  scenario("learner-catches-up-first", {
    nodes: 3,
    says: "a new member becomes a voter when it has everything, not with the first entry",
    source: "thesis §4.2.1",
    settings: { spares: 1, maxAppendBytes: 1, maxInflightAppends: 1 },
  }, (c) => {
    c.elect(1);
    for (let i = 0; i < 20; i++) c.put("x", `${i}`);
    c.members.add(4);
    c.members.untilVoters(1, [1, 2, 3, 4]);
  }),

  scenario("one-change-at-a-time", {
    nodes: 3,
    says: "the members are changed again when the last change is committed, for two majorities must meet",
    source: "thesis §4.1",
  }, (c) => {
    c.elect(1);
    c.settle();
    const answers = c.drop((message) => message.type === "AppendEntriesResponse");
    const changes = ([2, 3] as const).map((id) => c.members.begin({ kind: "deregister", id }, { at: 1 }));
    c.advance(20);
    c.expectSame("how many voters there are", c.members.votersOf(1).length, 2);
    answers.end();
    c.until(
      "the first is done, the other refused",
      () => changes.every(({ answer }) => answer !== undefined),
    );
  }),

  scenario("each-its-own-answer", {
    nodes: 3,
    says: "each of many reads gets the value of its own key",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const keys = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"];
    for (const key of keys) c.put(key, `of ${key}`);
    const reads = keys.map((key) => c.beginGet(key, { at: 1 }));
    c.until("all are answered", () => reads.every((read) => read.isDone));
    c.expectSame("what was read", reads.map((read) => read.value), keys.map((key) => `of ${key}`));
  }),
];
