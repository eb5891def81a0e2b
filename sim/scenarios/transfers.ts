/**
 * Leadership transfer and follower read scenarios.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import { hasEntries } from "./filters.ts";

export const TRANSFER_SCENARIOS = [
  scenario("leader-transfer", {
    nodes: 3,
    description: "a leadership transfer completes without waiting for an election timeout",
    source: "thesis §3.10",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    for (const to of [2, 3, 1]) {
      const response = c.members.transfer(to);
      c.expectEqual("the response", response, { type: "TransferResponse", leader: to });
      c.until(`node ${to} leads`, () => c.leader === to, 50);
      c.put("x", `under ${to}`);
    }
  }),

  scenario("failed-transfer", {
    nodes: 3,
    description: "a leader resumes service if the transfer target does not take over",
    source: "thesis §3.10",
  }, (c) => {
    c.elect(1);
    c.settle();
    const dropped = c.drop((message) => message.type === "TimeoutNowRequest");
    const term = c.term(1);
    const response = c.members.transfer(2);
    c.expect(
      "the transfer fails",
      response.type === "ErrorResponse" && response.code === "failedPrecondition",
      response,
    );
    c.put("x", "1", { at: 1 });
    c.expectEqual("leader and term", [c.leader, c.term(1)], [1, term]);
    dropped.stop();
    c.crash(2);
    c.advance(1_000);
    const dead = c.members.transfer(2);
    c.expect("the transfer fails", dead.type === "ErrorResponse" && dead.code === "failedPrecondition", dead);
    c.put("x", "2", { at: 1 });
  }),

  scenario("transfer-to-lagging-node", {
    nodes: 3,
    description: "the transfer target catches up before it campaigns",
    source: "thesis §3.10",
  }, (c) => {
    c.elect(1);
    c.settle();
    const entries = c.drop((message, _from, to) => hasEntries(message) && to === 3);
    for (let i = 0; i < 5; i++) c.put("x", `${i}`, { at: 1 });
    entries.stop();
    c.members.transfer(3);
    c.until("node 3 leads", () => c.leader === 3, 1_000);
    c.expectEqual("x", c.get("x", { at: 3 }), "4");
  }),

  scenario("requested-roles", {
    nodes: 3,
    description: "role changes requested by an operator follow the normal protocol and lose nothing",
    source: "thesis §3.10, §9.6",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.members.requestRole(2, "leader");
    c.until("node 1 has transferred leadership to node 2", () => c.leader === 2, 100);
    const term = c.term(2);
    c.members.requestRole(3, "candidate");
    c.advance(500);
    c.expectEqual("leader and term after node 3 campaigned", [c.leader, c.term(2)], [2, term]);
    c.put("x", "2");
    c.members.requestRole(2, "follower");
    c.expectEqual("the leader", c.leader, 0);
    c.until("a new leader is elected", () => c.leader !== 0, 20_000);
    c.expectEqual("x", c.get("x"), "2");
  }),

  scenario("returning-node", {
    nodes: 3,
    description: "an isolated node causes no election when it reconnects",
    source: "thesis §9.6",
  }, (c) => {
    c.elect(1);
    c.settle();
    const terms = c.nodes.map((node) => c.term(node));
    for (let i = 0; i < 5; i++) {
      c.isolate(3);
      c.advance(5_000);
      c.heal();
      c.advance(1_000);
      c.put("x", `${i}`, { at: 1 });
    }
    c.expectEqual("the terms", c.nodes.map((node) => c.term(node)), terms);
    c.expectEqual("the leader", c.leader, 1);
  }),

  scenario("follower-reads", {
    nodes: 3,
    description: "a read on any node sees every previously acknowledged write",
    source: "thesis §6.4",
  }, (c) => {
    c.elect(1);
    for (let i = 0; i < 5; i++) {
      c.put("x", `${i}`, { at: 1 });
      const reads = c.nodes.map((at) => c.requests.get("x", at, "any"));
      c.until("all reads complete", () => reads.every((read) => read.isDone), 1_000);
      c.expectEqual("the list of read results", reads.map((read) => read.value), [`${i}`, `${i}`, `${i}`]);
    }
    // A follower that cannot reach a leader serves no linearizable reads.
    c.isolate(3);
    const read = c.requests.get("x", 3, "any");
    c.put("x", "new", { at: 1 });
    c.advance(3_000);
    c.expect("node 3 has served no read", !read.isDone, read.value);
  }),

  scenario("follower-read-race", {
    nodes: 3,
    description: "a delayed ReadIndex response does not confirm a follower read that started later",
    source: "thesis §6.4; etcd's ReadIndex retries",
  }, (c) => {
    c.elect(1);
    c.put("x", "old", { at: 1 });
    c.settle();
    const next = c.hold((message) => message.type === "ReadIndexResponse");
    let round = 0;
    const late = c.hold((message) =>
      message.type === "ReadIndexResponse" && (round ||= message.round) === message.round
    );
    const first = c.requests.get("x", 3, "any");
    c.advance(100);
    // Node 3 receives no new entries, but the leader still responds to its ReadIndex requests.
    const entries = c.drop((message, _from, to) =>
      message.type === "AppendEntriesRequest" && hasEntries(message) && to === 3
    );
    c.put("x", "new", { at: 1 });
    const second = c.requests.get("x", 3, "any");
    c.advance(400); // node 3 has retried, covering both reads
    late.release(2); // the duplicate finds only the second read pending
    c.advance(20);
    next.release();
    c.advance(20);
    c.expect("the read after the write is not stale", second.value !== "old", [first.value, second.value]);
    entries.stop();
    c.until("the second read completes", () => second.isDone, 5_000);
    c.expectEqual("the second read", second.value, "new");
  }),
];
