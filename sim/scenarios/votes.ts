/**
 * Leader election scenarios.
 *
 * @module
 */
import { scenario } from "../dsl/scenario.ts";
import { hasEntries } from "./filters.ts";

export const VOTE_SCENARIOS = [
  scenario("vote-amnesia", {
    nodes: 3,
    description: "a node that loses power during or after a vote does not vote again in that term",
    source: "Raft §5.1 and Figure 2; drafty #1",
  }, (c) => {
    c.elect(1);
    c.crash(1);
    c.cutPowerAt(3, 2); // after the vote is written, before the fsync
    const only2 = c.silenceAllBut(2);
    c.until("node 3 loses power while it votes", () => !c.isUp(3));
    const term = c.term(2);
    c.restart(3);
    only2.stop();
    c.elect(2);
    c.expect("the term of the interrupted vote gets no second leader", c.term(2) >= term);
    c.crash(2, 3); // this time the vote is durable
    c.restart(1, 3);
    c.elect();
  }),

  scenario("one-vote", {
    nodes: 3,
    description: "a node votes only for the first of two candidates in a term",
    source: "Raft §5.2; drafty #1, chelseatroy #21",
  }, (c) => {
    // Hide node 2's pre-vote from node 3, which would otherwise yield.
    const preVotes = c.drop((message, from, to) =>
      message.type === "PreVoteRequest" && (from === 1 || (from === 2 && to === 3))
    );
    const preVoteResponses = c.hold((message) => message.type === "PreVoteResponse");
    const other = c.drop((message, from, to) => message.type === "RequestVoteRequest" && from + to === 5);
    const late = c.hold((message, from) => message.type === "RequestVoteRequest" && from === 3);
    c.until(
      "both nodes have requested pre-votes",
      () => c.view(2)?.role === "preCandidate" && c.view(3)?.role === "preCandidate",
    );
    c.advance(5);
    preVoteResponses.release();
    const entries = c.drop(hasEntries); // otherwise node 1 would reject node 3 for its stale log
    c.until(
      "node 2 leads, and node 3 is a candidate",
      () => c.view(2)?.role === "leader" && c.view(3)?.role === "candidate",
    );
    late.release();
    c.advance(20);
    other.stop();
    entries.stop();
    preVotes.stop();
    c.advance(100);
    c.expectEqual("the leader", c.leader, 2);
    c.expectEqual("the term of node 3", c.term(3), c.term(2));
  }),

  scenario("two-candidates", {
    nodes: 4,
    description: "a split vote elects no leader, and randomized timeouts resolve it",
    source: "Raft §5.2",
  }, (c) => {
    // Hide node 1's pre-vote from node 2, which would otherwise yield.
    const preVotes = c.drop((message, from, to) =>
      message.type === "PreVoteRequest" && (from > 2 || (from === 1 && to === 2))
    );
    const preVoteResponses = c.hold((message) => message.type === "PreVoteResponse");
    const split = c.drop((message, from, to) => message.type === "RequestVoteRequest" && to !== from + 2);
    c.until(
      "both nodes have requested pre-votes",
      () => c.view(1)?.role === "preCandidate" && c.view(2)?.role === "preCandidate",
    );
    c.advance(5);
    preVoteResponses.release();
    c.advance(20);
    c.expectEqual(
      "the roles of nodes 1 and 2",
      [c.view(1)?.role, c.view(2)?.role],
      ["candidate", "candidate"],
    );
    c.expectEqual("the votes", c.nodes.map((node) => c.view(node)?.votedFor), [1, 2, 1, 2]);
    preVotes.stop();
    split.stop();
    c.elect();
    c.put("x", "1");
  }),

  scenario("second-yields", {
    nodes: 3,
    description: "all but one of several simultaneous pre-candidates yield, avoiding a split vote",
    source: "Raft §5.2; thesis §9.6",
  }, (c) => {
    const preVotes = c.hold((message) => message.type === "PreVoteRequest");
    const preCandidates = () => c.nodes.filter((node) => c.view(node)?.role === "preCandidate");
    c.until("two nodes are pre-candidates", () => preCandidates().length >= 2);
    const [first] = preCandidates();
    preVotes.release();
    c.until("a leader is elected", () => c.leader !== 0);
    c.expectEqual("the leader", c.leader, first);
    c.expectEqual("the term", c.term(first ?? 0), 1);
    c.put("x", "1");
  }),

  scenario("half-cluster", {
    nodes: 4,
    description: "two of four nodes can neither elect a leader nor commit",
    source: "Raft §5.2; chelseatroy #26",
  }, (c) => {
    c.elect(1);
    c.partition([1, 2], [3, 4]);
    const write = c.startPut("x", "1", { at: 1 });
    c.advance(5_000);
    c.expect("the write is not acknowledged", !write.isDone, write.response);
    c.expectEqual("the set of leaders", c.nodes.filter((node) => c.view(node)?.role === "leader"), []);
    c.heal();
    c.elect();
    c.put("x", "2");
  }),

  scenario("rotating-leaders", {
    nodes: 3,
    description: "leadership can rotate through all nodes without losing writes",
    source: "Raft §5.1; drafty #17, chelseatroy #21",
  }, (c) => {
    for (const [round, node] of [1, 2, 3, 1].entries()) {
      c.elect(node);
      c.put("x", `turn ${round}`, { at: node });
      c.settle();
    }
    c.expectEqual("x", c.get("x"), "turn 3");
  }),

  scenario("newer-but-shorter", {
    nodes: 3,
    description: "the log with the newer last term wins over the longer one",
    source: "Raft §5.4.1; drafty #2, chelseatroy #26",
  }, (c) => {
    c.elect(1);
    c.put("x", "1");
    c.settle();
    c.isolate(1);
    c.appendPuts("y", ["a", "b", "c", "d"], { at: 1 });
    c.elect(2);
    c.put("x", "2", { at: 2 });
    c.crash(2);
    c.expect("the newer log is shorter", c.terms(3).length < c.terms(1).length);
    c.heal();
    const only1 = c.silenceAllBut(1);
    c.advance(3_000);
    c.expectEqual("the role of node 1", c.view(1)?.role, "preCandidate");
    only1.stop();
    c.elect(3);
    c.expectEqual("x", c.get("x"), "2");
  }),

  scenario("same-vote-twice", {
    nodes: 5,
    description: "a vote that arrives twice counts once",
    source: "Raft §5.2; drafty #17",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.network({ duplicate: 1, replayUpToMs: 5 });
    c.partition([2, 3], [1, 4, 5]);
    c.advance(5_000);
    for (const node of [2, 3]) {
      c.expect(`node ${node} does not lead in its minority`, c.view(node)?.role !== "leader");
    }
    c.put("x", "1");
  }),

  scenario("candidate-meets-leader", {
    nodes: 3,
    description: "a candidate steps down on the first message from a leader of its own term",
    source: "Raft §5.2; drafty #7",
  }, (c) => {
    // Hide node 2's pre-vote from node 3, which would otherwise yield.
    const preVotes = c.drop((message, from, to) =>
      message.type === "PreVoteRequest" && (from === 1 || (from === 2 && to === 3))
    );
    const preVoteResponses = c.hold((message) => message.type === "PreVoteResponse");
    const others = c.drop((message, from) => message.type === "RequestVoteRequest" && from === 3);
    c.cut(2, 3);
    c.until(
      "both nodes have requested pre-votes",
      () => c.view(2)?.role === "preCandidate" && c.view(3)?.role === "preCandidate",
    );
    c.advance(5);
    preVoteResponses.release();
    c.until(
      "node 2 leads, and node 3 is a candidate",
      () => c.view(2)?.role === "leader" && c.view(3)?.role === "candidate",
    );
    const term = c.term(2);
    c.expectEqual("the term of node 3", c.term(3), term);
    c.heal();
    c.advance(100);
    c.expectEqual("the leader that node 3 knows, and its term", [c.view(3)?.leader, c.term(3)], [2, term]);
    others.stop();
    preVotes.stop();
  }),

  scenario("stale-leader-steps-down", {
    nodes: 3,
    description: "a leader that was paused during an election learns the new term from its next response",
    source: "Raft §5.1; drafty #8",
  }, (c) => {
    c.elect(1);
    c.settle();
    c.cut(2, 1); // the new leader cannot reach it directly
    c.pause(1, 2_000, { clock: "stops" });
    c.elect(2);
    c.advance(2_000);
    c.expectEqual("the term of node 1", c.term(1), c.term(2));
    c.expect("node 1 has stepped down", c.view(1)?.role !== "leader");
  }),

  scenario("send-only-candidate", {
    nodes: 3,
    description: "a node that can send but not receive never disrupts the cluster",
    source: "thesis §9.6; TigerBeetle's liveness",
  }, (c) => {
    c.elect(1);
    c.settle(); // otherwise node 3 would lose simply because its log is behind
    const term = c.term(1);
    c.cut(1, 3);
    c.cut(2, 3);
    for (let i = 0; i < 10; i++) {
      c.advance(1_000);
      c.put("x", `${i}`, { at: 1 });
    }
    c.expectEqual("leader and term", [c.leader, c.term(1), c.term(2)], [1, term, term]);
  }),
];
