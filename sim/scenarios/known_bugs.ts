/**
 * Minimal scenarios, each of which exposes one known bug.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import { hasEntries } from "./filters.ts";

export const KNOWN_BUG_SCENARIOS = [
  scenario("one-entry-behind", {
    nodes: 3,
    description: "a follower that lacks only the last entry of the snapshot is sent the snapshot",
    source: "Raft §7",
    settings: { keptLogBytes: 0 },
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    const lost = c.drop((message, _from, to) => hasEntries(message) && to === 3);
    c.put("x", "2", { at: 1 });
    c.snapshot(1);
    lost.stop();
    c.until("node 3 has caught up", () => c.hasCaughtUp(3), 5_000);
  }),

  scenario("leader-fsync-in-quorum", {
    nodes: 3,
    description: "a leader counts itself towards an entry's quorum only after persisting the entry",
    source: "thesis §10.2.1",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.crash(3);
    c.fill(1);
    const write = c.startPut("x", "1", { at: 1 });
    c.advance(20);
    c.expect("an entry persisted on one node is not committed", !write.isDone, write.response);
    c.free(1);
    c.until("the write succeeds", () => write.isDone);
  }),

  scenario("reelected-leader-entries", {
    nodes: 5,
    description: "a re-elected leader sends its current entries, not those it once sent for the same indexes",
    source: "Raft §5.3",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.crash(5);
    c.isolate(1);
    for (let i = 0; i < 3; i++) c.startPut("x", `lost ${i}`, { at: 1 });
    c.elect(2);
    for (let i = 0; i < 3; i++) c.put("x", `kept ${i}`, { at: 2 });
    c.heal();
    c.settle();
    c.elect(1);
    c.restart(5);
    c.until("node 5 has caught up", () => c.hasCaughtUp(5), 5_000);
    c.expectEqual("x", c.get("x"), "kept 2");
  }),

  scenario("atomic-batch", {
    nodes: 3,
    description: "batched writes form one entry, which a node persists in full before acknowledging it",
    source: "Raft §5.1, Figure 2",
  }, (c) => {
    c.elect(1);
    c.settle();
    const writes = Array.from({ length: 12 }, (_, i) => c.startPut(`x${i}`, `${i}`, { at: 1 }));
    c.until("all requests succeed", () => writes.every((write) => write.isDone), 1_000);
    for (const node of c.nodes) c.crash(node);
    for (const node of c.nodes) c.restart(node);
    c.until("a new leader is elected", () => c.leader !== 0, 20_000);
    c.expectEqual(
      "the list of stored values",
      writes.map((_, i) => c.get(`x${i}`)),
      writes.map((_, i) => `${i}`),
    );
  }),

  scenario("ack-to-previous-leader", {
    nodes: 5,
    description:
      "an acknowledgement to one leader does not carry over to the next, which may replace those entries",
    source: "Raft §5.3",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.partition([1, 3], [2, 4, 5]);
    for (let i = 0; i < 6; i++) c.startPut("x", `lost ${i}`, { at: 1 });
    c.advance(20);
    c.crash(1);
    c.elect(2);
    c.heal();
    c.until("node 3 has the log of node 2", () => c.hasCaughtUp(3), 5_000);
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("read-after-leader-change", {
    nodes: 3,
    description: "a read index from one leader confirms no reads under the next",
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
    entries.stop();
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expectEqual("x", c.get("x", { at: 3 }), "new");
  }),

  scenario("response-from-before-restart", {
    nodes: 3,
    description: "a restarted node ignores responses to requests that it sent before the restart",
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
    late.release(); // delivers freshness confirmations from before the restart
    c.until("node 3 has caught up", () => c.hasCaughtUp(3));
    c.expectEqual("x", c.get("x", { at: 3 }), "new");
  }),

  scenario("slow-clock-staleness", {
    nodes: 3,
    description: "a node with a slow election clock does not understate its staleness",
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
    c.until("node 3 has served the stale read", () => read.isDone);
    c.setClockRate(3, 1);
    fromLeader.stop();
  }),

  scenario("restart-uncommitted-tail", {
    nodes: 5,
    description: "a restarted follower does not apply uncommitted entries",
    source: "Raft §5.3, Figure 2",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.partition([1, 3], [2, 4, 5]);
    c.startPut("x", "lost", { at: 1 });
    c.advance(10);
    c.crash(1);
    c.restart(3); // with an entry that only two of five nodes have
    c.elect(2);
    c.put("x", "2", { at: 2 });
    c.heal();
    c.until("node 3 has the log of node 2", () => c.hasCaughtUp(3));
    c.expectEqual("x", c.get("x", { at: 3 }), "2");
  }),

  scenario("snapshot-while-writing", {
    nodes: 3,
    description: "a snapshot contains the state as of its last entry and no concurrent writes",
    source: "Raft §7",
    settings: { keptLogBytes: 0 },
  }, (c) => {
    c.elect(1);
    c.settle();
    const writes = Array.from({ length: 20 }, (_, i) => {
      const write = c.startPut("x", `${i}`, { at: 1 });
      c.advance(0.2);
      if (i === 10) c.startSnapshot(1);
      return write;
    });
    c.until(
      "the snapshot and all writes are complete",
      () => c.snapshotIndex(1) > 0 && writes.every((write) => write.isDone),
    );
    c.restart(1);
    c.expectEqual("x", c.get("x"), "19");
  }),

  scenario("learner-catches-up-first", {
    nodes: 3,
    description: "a learner is promoted only after it has caught up",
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
    description: "a membership change requires the previous one to be committed, so that quorums overlap",
    source: "thesis §4.1",
  }, (c) => {
    c.elect(1);
    c.settle();
    const responses = c.drop((message) => message.type === "AppendEntriesResponse");
    const changes = ([2, 3] as const).map((id) =>
      c.members.startChange({ kind: "deregister", id }, { at: 1 })
    );
    c.advance(20);
    c.expectEqual("the number of voters", c.members.votersOf(1).length, 2);
    responses.stop();
    c.until(
      "both changes get a response",
      () => changes.every(({ response }) => response !== undefined),
    );
  }),

  scenario("concurrent-read-results", {
    nodes: 3,
    description: "each of many reads gets the value of its own key",
    source: "drafty",
  }, (c) => {
    c.elect(1);
    const keys = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"];
    for (const key of keys) c.put(key, `of ${key}`);
    const reads = keys.map((key) => c.startGet(key, { at: 1 }));
    c.until("all requests succeed", () => reads.every((read) => read.isDone));
    c.expectEqual(
      "the list of read results",
      reads.map((read) => read.value),
      keys.map((key) => `of ${key}`),
    );
  }),
];
