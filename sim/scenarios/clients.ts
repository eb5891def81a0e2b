/**
 * Scenarios for linearizable reads and retried writes.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import { hasEntries, isHeartbeat } from "./filters.ts";

export const CLIENT_SCENARIOS = [
  scenario("paused-leader-read", {
    nodes: 3,
    description: "a leader that was paused during an election serves no stale reads when it resumes",
    source: "Raft §8; etcd #20418",
  }, (c) => {
    c.elect(1);
    c.put("x", "old");
    c.settle();
    c.pause(1, 3_000, { clock: "stops" });
    const read = c.startGet("x", { at: 1 });
    const updates = c.hold((_message, _from, to) => to === 1); // the reads arrive first
    c.elect(2);
    c.put("x", "new", { at: 2 });
    const later = c.startGet("x", { at: 1 });
    c.advance(3_000);
    c.expect("no stale value is read", later.value !== "old", later.response);
    updates.release();
    c.advance(100);
    c.expect("both reads get a response", read.responseCount > 0 && later.responseCount > 0);
    c.expect("no stale value is read", later.value !== "old", later.response);
    c.expectEqual("x", c.get("x", { at: 1 }), "new");
  }),

  scenario("stopped-follower-age", {
    nodes: 3,
    description: "a paused or suspended follower reports its true staleness, despite queued messages",
    source: "drafty: a follower paused for 2 s reported 0 to 158 ms",
  }, (c) => {
    c.elect(1);
    c.put("x", "old");
    c.settle();
    for (const [clock, value] of [["runs", "goes on"], ["stops", "stops"]] as const) {
      c.advance(500);
      c.pause(3, 2_000, { clock });
      const reads = [1, 2, 3].map((count) => {
        c.put("x", `${value} ${count}`);
        c.advance(300);
        return c.requests.get("x", 3, "stale");
      });
      c.until("all reads complete", () => reads.every((read) => read.isDone));
      const ages = reads.map(({ response }) =>
        response !== "refused" && response?.type === "GetResponse" && response.ageMs
      );
      c.expect("every reported age includes the pause", ages.every((ageMs) => Number(ageMs) >= 2_000), ages);
    }
  }),

  scenario("readindex-retry-race", {
    nodes: 3,
    description: "delayed responses from an earlier term do not confirm a read round with the same number",
    source: "thesis §6.4; etcd's ReadIndex retries",
  }, (c) => {
    c.elect(1);
    c.put("x", "old");
    c.settle();
    const late = c.hold((message, _from, to) =>
      to === 1 && message.type === "AppendEntriesResponse" && message.readRound > 0
    );
    const first = c.startGet("x", { at: 1 });
    c.until("the responses to the first round are in flight", () => late.count === 2);
    late.close();
    const round = () => {
      const part = c.view(1)?.roleState;
      return part?.name === "leader" ? part.reads.round : 0;
    };
    const firstRound = round();
    c.elect(2);
    c.elect(1);
    c.put("y", "1", { at: 1 });
    c.settle();
    c.until("the next round reuses the first round's number", () => round() >= firstRound - 1);
    // Neither a message nor a timeout reveals to node 1 that it has been deposed again.
    c.setClockRate(1, 1e-6);
    const partition = c.drop((_message, from, to) => from === 1 || to === 1);
    c.elect(3);
    c.put("x", "new", { at: 3 });
    const second = c.startGet("x", { at: 1 });
    c.advance(3);
    late.release();
    c.advance(20);
    c.expect("the second read is not confirmed", !second.isDone, second.value);
    c.expect("the first read is not confirmed", !first.isDone, first.value);
    partition.stop();
    c.setClockRate(1, 1);
    c.until("node 1 follows", () => c.view(1)?.leader === 3);
  }),

  scenario("new-leader-read", {
    nodes: 3,
    description: "a new leader serves no read before an entry of its own term is committed",
    source: "Raft §8; redisraft #18",
  }, (c) => {
    c.elect(1);
    c.put("x", "old");
    c.settle();
    const updates = c.drop(isHeartbeat); // heartbeats would carry the commit index
    c.put("x", "new", { at: 1 });
    c.crash(1);
    updates.stop();
    const ownEntry = c.drop((message, from) => from === 2 && hasEntries(message));
    c.elect(2);
    const read = c.startGet("x", { at: 2 });
    c.advance(200);
    c.expect("the read waits", !read.isDone, read.value);
    ownEntry.stop();
    c.until("the read completes", () => read.isDone);
    c.expectEqual("the value read", read.value, "new");
  }),

  scenario("deposed-leader-write", {
    nodes: 3,
    description: "an isolated leader acknowledges no writes and steps down",
    source: "thesis §6.2; the split brains of redisraft #28 and #44",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.isolate(1);
    c.setClockRate(1, 0.7); // so that it has not yet stepped down when the new leader is elected
    const write = c.startPut("x", "lost", { at: 1 });
    c.elect(2);
    c.put("x", "kept", { at: 2 });
    c.advance(1_000);
    c.expect("the write is not acknowledged", !write.isDone, write.response);
    c.expect("node 1 has stepped down", c.view(1)?.role !== "leader");
    c.heal();
    c.expectEqual("x", c.get("x", { at: 1 }), "kept");
  }),

  scenario("large-response", {
    nodes: 3,
    description: "a large response is sent over several iterations and does not cause an election",
    source: "drafty: a full scan deposed the leader",
  }, (c) => {
    c.elect(1);
    const value = "x".repeat(60_000);
    for (let i = 0; i < 20; i++) c.put(`long${i}`, `${i}${value}`);
    const term = c.term(1);
    c.expectEqual("the number of keys", c.store.countKeys({ at: 1 }), 20);
    c.expect("node 1 is still the leader", c.leader === 1 && c.term(1) === term);
  }),

  scenario("restart-empty-read", {
    nodes: 3,
    description: "no read returns an empty result while a restarted cluster recovers",
    source: "redisraft #18",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.crash(1, 2, 3);
    c.restart(1, 2, 3);
    const reads = [];
    for (let i = 0; i < 60; i++) {
      for (const at of c.nodes) reads.push(c.startGet("x", { at }));
      c.advance(20);
    }
    c.elect();
    const done = reads.filter((read) => read.isDone);
    c.expect("some reads succeed", done.length > 0);
    c.expectEqual(
      "the list of read results",
      done.filter((read) => read.value !== "1").map((read) => read.response),
      [],
    );
  }),

  scenario("retry-duplicate", {
    nodes: 3,
    description: "a write whose response was lost is deduplicated when retried on another node",
    source: "Raft §8, thesis §6.3; jetcd, drafty #9",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.cut(1, 0);
    const write = c.startPut("x", "first", { at: 1 });
    c.advance(100);
    c.expect("the response is lost", write.responseCount === 0);
    c.elect(2);
    c.put("x", "second", { at: 2 });
    for (const node of c.nodes) c.snapshot(node);
    c.restart(1, 2, 3); // deduplication state must survive a restart
    c.heal();
    c.elect(2);
    c.retry(write, { at: 2 });
    c.until("the retry succeeds", () => write.isDone);
    c.expectEqual("x", c.get("x"), "second");
    c.until(
      "all nodes have applied it",
      () => c.nodes.every((node) => c.hasCaughtUp(node)),
    );
  }),

  scenario("lost-write", {
    nodes: 3,
    description: "a write that was truncated before it committed is not treated as a duplicate when retried",
    source: "drafty #10",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.isolate(1);
    const write = c.startPut("x", "mine", { at: 1 });
    c.elect(2);
    c.put("x", "theirs", { at: 2 });
    c.heal();
    c.settle();
    c.elect(1);
    c.expect("the write is not acknowledged", !write.isDone);
    c.retry(write, { at: 1 });
    c.until("the retry succeeds", () => write.isDone);
    c.expectEqual("x", c.get("x"), "mine");
  }),

  scenario("proxy-loop", {
    nodes: 5,
    description:
      "stale leader hints reach the leader in a few redirects, and requests never loop without a leader",
    source: "redisraft #13: one RPUSH was proxied in a loop and applied each time",
  }, (c) => {
    // Isolate these nodes and freeze their clocks, so that each keeps a stale leader hint.
    for (const [node, leader] of [[4, 1], [1, 2]] as const) {
      c.elect(leader);
      c.put("x", `${leader}`, { at: leader });
      c.until(
        "the node knows the leader, and the future leaders have the write",
        () =>
          c.view(node)?.leader === leader && c.hasCaughtUp(node) &&
          [2, 3, 5].every((next) => c.terms(next).length === c.terms(leader).length),
      );
      c.setClockRate(node, 1e-6);
      c.isolate(node);
    }
    c.elect(3);
    const before = c.retryCount;
    c.put("x", "3", { at: 4 });
    c.expectEqual("the number of redirects from node 4 via 1 and 2 to 3", c.retryCount - before, 3);
    c.expectEqual("x", c.get("x"), "3");
    c.crash(3, 5);
    const leaderlessWrites = c.nodes.map((at) => c.startPut("y", `at ${at}`, { at }));
    c.advance(5_000);
    c.expectEqual(
      "the number of acknowledged writes",
      leaderlessWrites.filter((write) => write.isDone).length,
      0,
    );
    c.expect(
      "each request gets at most one response",
      leaderlessWrites.every((write) => write.responseCount <= 1),
    );
    c.setClockRate(1, 1);
    c.setClockRate(4, 1);
  }),
];
