/**
 * Scenarios for fsyncs in flight and for responses that arrive after a timeout.
 *
 * @module
 */
import type { ScenarioContext } from "../dsl/context.ts";
import type { Hold } from "../dsl/message_interceptor.ts";
import { scenario } from "../dsl/scenario.ts";
import { PRODUCTION_TIMEOUTS, recoveryLimitMs } from "./runs.ts";

/** Lets node 1's first election time out while its votes are on their way. */
function delayVotes(c: ScenarioContext): Hold {
  c.silenceAllBut(1);
  const votes = c.hold(({ type }) => type === "RequestVoteResponse");
  c.until("both votes are on their way", () => votes.count === 2);
  votes.close();
  c.until("the election times out", () => c.role(1) === "preCandidate");
  return votes;
}

/** Delays the read index for a read at node 3, and then overwrites "x" without that node. */
function delayReadIndex(c: ScenarioContext) {
  c.elect(1);
  c.put("x", "old");
  c.settle();
  const response = c.hold(({ type }) => type === "ReadIndexResponse");
  const read = c.requests.get("x", 3, "any");
  c.until("the read index is on its way", () => response.count === 1);
  c.drop(({ type }) => type === "ReadIndexResponse");
  c.rewrite((message, _from, to) =>
    to === 3 && message.type === "AppendEntriesRequest" && message.entries.length > 0
      ? { ...message, entries: [] }
      : undefined
  );
  c.put("x", "new", { at: 1 });
  return { response, read };
}

export const SLOW_SCENARIOS = [
  scenario("slow-links", {
    nodes: 3,
    description: "every node serves requests although a round trip takes longer than the election timeout",
    source: "Raft §5.6",
    settings: PRODUCTION_TIMEOUTS,
  }, (c) => {
    for (const node of c.nodes) c.slow.link(node, 400);
    c.slow.startWrites();
    c.slow.expectService(c.nodes, recoveryLimitMs(400));
  }),

  scenario("fsync-in-flight", {
    nodes: 3,
    description: "heartbeats and reads continue during an fsync, but a write waits for a quorum of fsyncs",
    source: "thesis §10.2.1",
  }, (c) => {
    c.elect(1);
    c.put("x", "old");
    c.settle();
    for (const node of [1, 2]) c.slow.disk(node, 500);
    const write = c.startPut("x", "new", { at: 1 });
    c.advance(100);
    c.crash(3);
    const read = c.requests.get("x", 2, "any");
    c.advance(100);
    c.expect("a write that only one node has fsynced is not acknowledged", !write.isDone);
    c.expectEqual("x during the fsyncs", read.value, "old");
    c.cutPower(1, 2);
  }),

  scenario("late-vote", {
    nodes: 3,
    description: "a vote that arrives after the election timeout still wins its term",
    source: "Raft §5.2",
  }, (c) => {
    delayVotes(c).release();
    c.advance(20);
    c.expectEqual("the leader and term", [c.leader, c.term(1)], [1, 1]);
  }),

  scenario("vote-of-earlier-term", {
    nodes: 3,
    description: "a late vote does not count in the candidate's next election",
    source: "Raft §5.2",
  }, (c) => {
    const votes = delayVotes(c);
    c.drop(({ type }) => type === "RequestVoteRequest");
    c.until("node 1 starts another election", () => c.term(1) === 2);
    c.advance(5);
    votes.release();
    c.advance(20);
    c.expectEqual("the role of node 1", c.role(1), "candidate");
  }),

  scenario("late-read-index", {
    nodes: 3,
    description: "a late ReadIndex response confirms the reads that it was requested for, and no newer ones",
    source: "thesis §6.4",
  }, (c) => {
    const { response, read } = delayReadIndex(c);
    c.requests.get("x", 3, "any");
    c.advance(500); // node 3 asks again, for both reads
    response.release();
    c.advance(20);
    c.expectEqual("the first read", read.value, "old");
  }),

  scenario("read-index-before-restart", {
    nodes: 3,
    description: "a ReadIndex response to a node's previous process confirms no read",
    source: "thesis §6.4",
  }, (c) => {
    const { response } = delayReadIndex(c);
    c.restart(3);
    c.advance(200);
    const read = c.requests.get("x", 3, "any");
    c.advance(20);
    response.release();
    c.advance(20);
    c.expect("the new read is still waiting", read.response === undefined);
  }),
];
