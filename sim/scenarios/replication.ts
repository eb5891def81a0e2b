/**
 * Log replication scenarios: divergence and repair.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import { hasEntries, isHeartbeat } from "./filters.ts";

/** The terms of each node's entries. Node 1 is the figure's leader. */
export const FIGURE_7_LOGS = {
  1: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6],
  2: [1, 1, 1, 4, 4, 5, 5, 6, 6], // (a)
  3: [1, 1, 1, 4], // (b)
  4: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6], // (c)
  5: [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7], // (d)
  6: [1, 1, 1, 4, 4, 4, 4], // (e)
  7: [1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3], // (f)
};

export const REPLICATION_SCENARIOS = [
  scenario("figure-7", {
    nodes: 7,
    description: "followers with missing or conflicting entries converge on the leader's log",
    source: "Raft §5.3, Figure 7",
  }, (c) => {
    c.directories.writeLogs(FIGURE_7_LOGS, 7);
    c.elect(1);
    c.advance(1_000);
    for (const node of c.nodes) c.expectEqual(`the log of node ${node}`, c.terms(node), c.terms(1));
    c.expectEqual("the log of node 1", c.terms(1).slice(0, 10), [1, 1, 1, 4, 4, 5, 5, 6, 6, 6]);
  }),

  scenario("spare-copy-replaced", {
    nodes: 5,
    description:
      "a deposed leader may replace a committed entry on a node outside the majority, and nothing is lost",
    source: "Raft §5.4.3; seed 1500017264",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.partition([1, 2], [3, 4, 5]);
    c.startPut("x", "kept", { at: 1 });
    c.advance(10);
    c.crash(1);
    const before = c.terms(2);
    // Node 5 is elected with a conflicting entry. Its append to node 2 is delayed, and the others are lost.
    const late = c.hold((message, from, to) => from === 5 && to === 2 && hasEntries(message));
    const lost = c.drop((message, from, to) => from === 5 && to !== 2 && hasEntries(message));
    const dropped = c.drop((_message, from, to) => from === 2 || (to === 2 && from !== 5));
    c.heal();
    c.elect(5);
    c.advance(20);
    c.crash(5);
    lost.stop();
    // Node 1 is re-elected and commits its entry with nodes 3 and 4, unknown to node 2.
    c.restart(1);
    c.elect(1);
    c.put("y", "1", { at: 1 });
    late.release();
    c.advance(20);
    c.expect("node 2 has replaced the entry", c.terms(2).at(-1) !== before.at(-1), c.terms(2));
    dropped.stop();
    c.restart(5);
    c.settle();
    c.expectEqual("the log of node 2", c.terms(2), c.terms(1));
    c.expectEqual("x", c.get("x"), "kept");
  }),

  scenario("figure-8", {
    nodes: 5,
    description: "an entry from an earlier term is never committed by counting replicas",
    source: "Raft §5.4.2, Figure 8",
    settings: { maxAppendBytes: 1, maxInflightAppends: 1 },
  }, (c) => {
    c.elect(1);
    c.put("x", "0");
    c.settle();
    // (a) Node 1 replicates an entry to node 2 only.
    c.partition([1, 2], [3, 4, 5]);
    c.startPut("x", "old", { at: 1 });
    c.advance(10);
    c.crash(1);
    // (b) Node 5 is elected and appends a different entry at that index.
    const kept = c.drop((message, from) => from === 5 && hasEntries(message));
    c.elect(5);
    c.crash(5);
    kept.stop();
    // (c) Node 1 is re-elected and replicates its old entry to a majority, but none from its new term.
    c.heal();
    const ownTerm = c.drop((message) =>
      message.type === "AppendEntriesRequest" && message.entries.some((entry) => entry.term === message.term)
    );
    c.restart(1);
    c.elect(1);
    c.until(
      "the old entry is on a majority",
      () => [1, 2, 3, 4].every((node) => c.terms(node).length >= c.terms(1).length - 1),
    );
    c.advance(100);
    c.expect("the old entry is not committed", (c.view(1)?.commitIndex ?? 0) < c.terms(1).length - 1);
    // (d) Node 5 is elected and overwrites the old entry.
    c.crash(1);
    ownTerm.stop();
    c.restart(5);
    c.elect(5);
    c.restart(1);
    c.expectEqual("x", c.get("x", { at: 5 }), "0");
  }),

  scenario("late-append", {
    nodes: 3,
    description: "a delayed AppendEntries request does not truncate newer entries",
    source: "Raft §5.3, Figure 2; chelseatroy #26",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.crash(2);
    const late = c.hold((message, _from, to) => to === 3 && hasEntries(message));
    c.startPut("x", "2", { at: 1 });
    c.until("the first request is in flight", () => late.count === 1);
    late.close();
    const write = c.startPut("x", "3", { at: 1 });
    c.until("the write succeeds", () => write.isDone);
    late.release();
    c.advance(2);
    c.expectEqual("the length of the log of node 3", c.terms(3).length, c.terms(1).length);
    c.crash(1);
    c.restart(2);
    c.elect(3);
    c.expectEqual("x", c.get("x"), "3");
  }),

  scenario("lost-appends", {
    nodes: 3,
    description: "entries lost in transit are not counted as replicated, and are resent",
    source: "Raft §5.3; drafty #4, #12",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    const lost = c.drop(hasEntries);
    const writes = ["a", "b", "c"].map((key) => c.startPut(key, key, { at: 1 }));
    c.advance(200);
    c.expectEqual("the success of each write", writes.map((write) => write.isDone), [false, false, false]);
    lost.stop();
    c.until("all writes succeed", () => writes.every((write) => write.isDone), 1_000);
  }),

  scenario("unverified-tail", {
    nodes: 3,
    description: "a follower neither commits nor acknowledges entries that the leader has not matched",
    source: "Raft §5.3, Figure 2; drafty #3, #13",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.isolate(1);
    c.startPut("x", "lost 1", { at: 1 });
    c.startPut("x", "lost 2", { at: 1 });
    const empty = c.drop((message, _from, to) => to === 1 && hasEntries(message));
    c.elect(2);
    c.put("y", "1", { at: 2 });
    c.heal();
    c.isolate(3);
    // Node 1 receives only heartbeats, which match the logs' common prefix.
    c.advance(250);
    c.expect("node 1 still has its tail", c.terms(1).at(-1) !== c.terms(2).at(-1), c.terms(1));
    const write = c.startPut("x", "2", { at: 2 });
    c.advance(150);
    c.expect("an entry on only one node is not committed", !write.isDone);
    empty.stop();
    c.until("the write succeeds", () => write.isDone);
    c.expectEqual("x", c.get("x"), "2");
  }),

  scenario("durable-truncation", {
    nodes: 3,
    description: "truncated entries are also removed from disk",
    source: "drafty #14",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.isolate(1);
    for (const value of ["lost 1", "lost 2", "lost 3"]) c.startPut("x", value, { at: 1 });
    c.elect(2);
    c.put("x", "2", { at: 2 });
    c.heal();
    c.until("node 1 has the leader's log", () => c.terms(1).join() === c.terms(2).join() && c.isDurable(1));
    c.isolate(1);
    c.restart(1);
    c.expectEqual("the log of node 1", c.terms(1), c.terms(2));
  }),

  scenario("restart-commits-nothing", {
    nodes: 3,
    description: "a restarted node treats only entries up to its known commit index as committed",
    source: "Raft Figure 2; drafty #6, chelseatroy #26",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    const committed = c.view(1)?.commitIndex;
    c.isolate(1);
    const lost = c.startPut("x", "lost", { at: 1 });
    c.advance(10);
    c.restart(1);
    c.expectEqual("commitIndex of node 1", c.view(1)?.commitIndex, committed);
    c.elect(2);
    c.put("x", "2", { at: 2 });
    c.heal();
    c.advance(500);
    c.expect("the lost write is not acknowledged", !lost.isDone);
    c.expectEqual("x", c.get("x"), "2");
  }),

  scenario("odd-commands", {
    nodes: 3,
    description: "deleting a missing or already deleted key returns a result instead of crashing",
    source: "drafty #11, chelseatroy #25",
  }, (c) => {
    c.elect();
    c.expectEqual("the result of the delete", c.delete("x"), false);
    c.put("x", "key 3 deleted @ noon");
    c.expectEqual("x", c.get("x"), "key 3 deleted @ noon");
    c.expectEqual("the result of the delete", c.delete("x"), true);
    c.expectEqual("the result of the delete", c.delete("x"), false);
  }),

  scenario("one-node", {
    nodes: 1,
    description: "a single-node cluster serves immediately and loses nothing in a power failure",
    source: "drafty #16",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.cutPower(1);
    c.restart(1);
    c.expectEqual("x", c.get("x"), "1");
  }),

  scenario("quiet-followers", {
    nodes: 3,
    description: "a write commits without waiting for the next heartbeat",
    source: "chelseatroy #19: entries were sent only with heartbeats",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    const heartbeats = c.drop(isHeartbeat);
    const write = c.startPut("x", "2", { at: 1 });
    c.until("the write succeeds", () => write.isDone, 30);
    heartbeats.stop();
  }),
];
