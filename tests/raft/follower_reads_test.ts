/** Linearizable reads on followers and learners (thesis §6.4; src/raft/follower_reads.ts). */
import { assert, assertEquals, assertNotEquals } from "@std/assert";
import type { ReadIndexResponse } from "../../packraft/mod.ts";
import { RAFT_RULES, type Ready } from "../../src/raft/mod.ts";
import { RaftCluster } from "./cluster.ts";
import {
  acknowledge,
  createLeader,
  createSettledLeader,
  ELECTION_MAX_MS,
  ELECTION_MIN_MS,
  HEARTBEAT_MS,
  initialConfiguration,
  seededRandom,
  TestServer,
} from "../support/raft/harness.ts";
import {
  appendRequest,
  appendResponse,
  assertReady,
  findEvents,
  findSent,
  logOf,
  noop,
  toEach,
  voteRequest,
} from "../support/raft/messages.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/follower_reads.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const VOTERS = [1, 2, 3];
/** With five, the leader and one follower are no quorum. */
const FIVE_VOTERS = [1, 2, 3, 4, 5];
const REQUEST = { type: "ReadIndexRequest", term: 2, round: 99 } as const;

/** Node 2, which follows node 1 in term 2, has four entries, and has applied two. */
function follower(): TestServer {
  const server = new TestServer(2, VOTERS, {
    entries: logOf(1, 1, 2, 2),
    hardState: { currentTerm: 2, votedFor: 1 },
    random: seededRandom(7),
  });
  server.receiveDurably(1, appendRequest({ term: 2, prevLogIndex: 4, prevLogTerm: 2, leaderCommit: 2 }));
  assertEquals(server.view.lastApplied, 2);
  return server;
}

function sentRounds(ready: Ready): number[] {
  return findSent(ready, "ReadIndexRequest").map(({ message }) => message.round);
}

/** Asserts that exactly one ReadIndex request was sent, and returns its round. */
function sentRound(ready: Ready): number {
  const [round, ...others] = sentRounds(ready);
  assert(round !== undefined && others.length === 0);
  return round;
}

function readIndexResponse(round: number, readIndex: number): ReadIndexResponse {
  return {
    type: "ReadIndexResponse",
    term: 2,
    requestTerm: 2,
    round,
    confirmed: true,
    readIndex,
    networkDelayMs: 0,
  };
}

function notLeader(...tokens: number[]) {
  return tokens.map((token) => ({ token, reason: "notLeader" as const }));
}

// ------------------------------------------------------------------------------------------ follower

Deno.test("a follower gets a read index from the leader and serves the read once that index is applied", () => {
  const server = follower();
  server.readAny(70);
  const ready = server.take();
  const round = sentRound(ready);
  assertReady(ready, { messages: toEach([1], { type: "ReadIndexRequest", term: 2, round }) });
  assertReady(server.receive(1, readIndexResponse(round, 3)), {});
  server.receive(1, appendRequest({ term: 2, prevLogIndex: 4, prevLogTerm: 2, leaderCommit: 4 }));
  assertEquals(server.reads, [], "committed but not applied yet");
  server.finishApply();
  assertReady(server.take(), { reads: [70] });
});

Deno.test("a follower serves the read immediately if the read index is already applied", () => {
  const server = follower();
  server.readAny(70);
  assertReady(server.receive(1, readIndexResponse(sentRound(server.take()), 2)), { reads: [70] });
});

Deno.test("one ReadIndex request covers all pending reads; later reads wait for the next", () => {
  const server = follower();
  server.readAny(70);
  server.readAny(71);
  const first = sentRound(server.take());
  server.readAny(72);
  server.readAny(73);
  assertEquals(sentRounds(server.take()), [], "only one request may be in flight");
  const ready = server.receive(1, readIndexResponse(first, 2));
  assertEquals(ready.reads, [70, 71]);
  const second = sentRound(ready);
  assertNotEquals(second, first);
  assertEquals(server.receive(1, readIndexResponse(second, 2)).reads, [72, 73]);
});

Deno.test("a response to an earlier ReadIndex request does not confirm later reads", () => {
  const server = follower();
  server.readAny(70);
  const first = sentRound(server.take());
  server.receive(1, readIndexResponse(first, 2));
  server.readAny(71);
  const second = sentRound(server.take());
  for (const round of [first, 0, second + 1]) assertReady(server.receive(1, readIndexResponse(round, 2)), {});
  assertReady(server.receive(1, readIndexResponse(second, 2)), { reads: [71] });
});

Deno.test("a ReadIndex request is retried after a timeout, and a late response covers only the reads before it", () => {
  const server = follower();
  server.readAny(70);
  const first = sentRound(server.take());
  server.readAny(71);
  server.wait(ELECTION_MIN_MS - 1);
  server.step({ kind: "message", from: 1, message: appendRequest({ term: 2 }) });
  assertEquals(sentRounds(server.take()), []);
  server.wait(1);
  const second = sentRound(server.take());
  server.readAny(72);
  server.wait(ELECTION_MIN_MS - 2);
  server.step({ kind: "message", from: 1, message: appendRequest({ term: 2 }) });
  server.wait(2);
  const third = sentRound(server.take());
  assertEquals(server.receive(1, readIndexResponse(first, 2)).reads, [70]);
  assertEquals(server.receive(1, readIndexResponse(third, 2)).reads, [71, 72]);
  assertReady(server.receive(1, readIndexResponse(second, 2)), {});
});

Deno.test("a follower rejects reads that the leader cannot confirm", () => {
  const server = follower();
  server.readAny(70);
  const round = sentRound(server.take());
  const ready = server.receive(1, { ...readIndexResponse(round, 0), confirmed: false });
  assertEquals([ready.rejected, ready.reads], [notLeader(70), []]);
  server.readAny(71);
  assertEquals(sentRounds(server.take()).length, 1, "the next read sends a new request");
});

Deno.test("a follower rejects leader-only reads, and all linearizable reads while it has no leader", () => {
  const server = follower();
  server.read(70);
  assertReady(server.take(), { rejected: notLeader(70) });
  const alone = new TestServer(2, VOTERS);
  alone.readAny(71);
  assertReady(alone.take(), { rejected: notLeader(71) });
});

Deno.test("a role or leader change rejects a follower's pending reads at every stage", () => {
  const changes: [string, (server: TestServer) => void][] = [
    [
      "another leader",
      (server) => server.step({ kind: "message", from: 3, message: appendRequest({ term: 3 }) }),
    ],
    [
      "a new term",
      (server) => server.step({ kind: "message", from: 3, message: voteRequest(3, 9, 2, true) }),
    ],
    ["an election timeout", (server) => server.wait(ELECTION_MAX_MS)],
  ];
  for (const [what, change] of changes) {
    const server = follower();
    server.readAny(70);
    server.receive(1, readIndexResponse(sentRound(server.take()), 4)); // confirmed but not applied
    server.readAny(71); // request in flight
    const round = sentRound(server.take());
    server.readAny(72); // queued
    change(server);
    const ready = server.take();
    assertEquals(ready.rejected, notLeader(72, 71, 70), what);
    server.receive(1, appendRequest({ term: 2, prevLogIndex: 4, prevLogTerm: 2, leaderCommit: 4 }));
    server.receive(1, readIndexResponse(round, 2));
    server.finishApply();
    server.take();
    assertEquals(server.reads, [], what);
  }
});

Deno.test("a follower ignores responses to ReadIndex requests sent before its restart", () => {
  const server = follower();
  server.readAny(70);
  const first = sentRound(server.take());
  server.restart();
  server.receiveDurably(1, appendRequest({ term: 2, prevLogIndex: 4, prevLogTerm: 2, leaderCommit: 2 }));
  server.readAny(71);
  assertNotEquals(sentRound(server.take()), first);
  assertEquals(server.receive(1, readIndexResponse(first, 2)).reads, []);
});

// -------------------------------------------------------------------------------------------- leader

Deno.test("a leader responds to ReadIndex once a quorum confirms its leadership", () => {
  const leader = createSettledLeader(FIVE_VOTERS, 2);
  assertEquals(findSent(leader.receive(2, REQUEST), "ReadIndexResponse"), []);
  assertEquals(findSent(acknowledge(leader, 4), "ReadIndexResponse"), []);
  const ready = acknowledge(leader, 3);
  assertEquals(findSent(ready, "ReadIndexResponse"), [{ to: 2, message: readIndexResponse(99, 1) }]);
});

Deno.test("a leader without a quorum does not respond to ReadIndex", () => {
  const leader = createSettledLeader([1, 2, 3, 4, 5], 2);
  leader.receive(2, { type: "ReadIndexRequest", term: 2, round: 99 });
  assertEquals(findSent(acknowledge(leader, 2), "ReadIndexResponse"), [], "two of five");
  leader.wait(2 * ELECTION_MAX_MS);
  assertEquals(findSent(leader.settle(), "ReadIndexResponse"), []);
  assertEquals(leader.view.role, "follower");
});

Deno.test("heartbeats sent before a ReadIndex request do not confirm it", () => {
  const leader = createSettledLeader(FIVE_VOTERS, 2);
  leader.wait(HEARTBEAT_MS);
  leader.settle();
  leader.step({ kind: "message", from: 2, message: { type: "ReadIndexRequest", term: 2, round: 99 } });
  leader.settle();
  const late = appendResponse({ term: 2, matchIndex: 1, prevLogIndex: 1, readRound: 0 });
  for (const from of [2, 3]) assertEquals(findSent(leader.receive(from, late), "ReadIndexResponse"), []);
  acknowledge(leader, 2);
  assertEquals(findSent(acknowledge(leader, 3), "ReadIndexResponse").length, 1, "the new round confirms it");
});

Deno.test("a new leader returns a read index only after committing an entry in its term", () => {
  const leader = createLeader(VOTERS, 2, logOf(1, 1));
  leader.receive(3, { type: "ReadIndexRequest", term: 2, round: 99 });
  assertEquals(findSent(acknowledge(leader, 3, 2), "ReadIndexResponse"), []);
  acknowledge(leader, 3);
  const ready = acknowledge(leader, 3);
  assertEquals(findSent(ready, "ReadIndexResponse").map(({ message }) => message.readIndex), [3]);
});

Deno.test("ReadIndex is rejected immediately unless the receiver leads the request's term", () => {
  const unconfirmed = {
    type: "ReadIndexResponse",
    confirmed: false,
    readIndex: 0,
    round: 5,
    networkDelayMs: 0,
  } as const;
  assertReady(follower().receive(3, { type: "ReadIndexRequest", term: 2, round: 5 }), {
    messages: toEach([3], { ...unconfirmed, term: 2, requestTerm: 2 }),
  });
  const leader = createSettledLeader(VOTERS, 2);
  assertReady(leader.receive(3, { type: "ReadIndexRequest", term: 1, round: 5 }), {
    messages: toEach([3], { ...unconfirmed, term: 2, requestTerm: 1 }),
  });
});

Deno.test("local and follower reads share a round", () => {
  const leader = createSettledLeader(FIVE_VOTERS, 2);
  leader.read(70);
  leader.step({ kind: "message", from: 2, message: { type: "ReadIndexRequest", term: 2, round: 5 } });
  leader.step({ kind: "message", from: 3, message: { type: "ReadIndexRequest", term: 2, round: 6 } });
  const heartbeats = findSent(leader.settle(), "AppendEntriesRequest");
  assertEquals(heartbeats.map(({ message }) => message.readRound), [1, 1, 1, 1]);
  acknowledge(leader, 3);
  const ready = acknowledge(leader, 2);
  assertEquals([
    ready.reads,
    findSent(ready, "ReadIndexResponse").map(({ to, message }) => [to, message.round]),
  ], [
    [70],
    [[2, 5], [3, 6]],
  ]);
});

// ------------------------------------------------------------------------ without a round of heartbeats

/** Whether the leader responds to a request without waiting for a round. */
function isConfirmedByRequest(leader: TestServer, from: number, incarnation = 0): boolean {
  leader.step({ kind: "message", from, incarnation, message: REQUEST });
  return findSent(leader.take(), "ReadIndexResponse").length > 0;
}

Deno.test("a voter's request confirms the leader of two or three, which also sends it the commit index", () => {
  for (const voters of [[1, 2], VOTERS]) {
    const leader = createSettledLeader(voters, 2);
    const { messages } = leader.receive(2, REQUEST);
    const sent = messages.map((
      { to, message },
    ) => [to, "leaderCommit" in message ? message.leaderCommit : message]);
    assertEquals(sent, [[2, readIndexResponse(99, 1)], [2, 1]]);
    assertReady(leader.receive(2, REQUEST), { messages: toEach([2], readIndexResponse(99, 1)) });
  }
});

Deno.test("a request does not confirm the leader's own reads, nor a learner's", () => {
  const configuration = initialConfiguration(VOTERS, [4]);
  const leader = createSettledLeader(VOTERS, 2, [], { configuration });
  leader.read(70);
  assert(!isConfirmedByRequest(leader, 4));
  const ready = leader.receive(2, REQUEST);
  assertEquals([ready.reads, findSent(ready, "ReadIndexResponse").map(({ to }) => to)], [[], [2]]);
});

Deno.test("a request does not confirm the leader of four", () => {
  assert(!isConfirmedByRequest(createSettledLeader([1, 2, 3, 4], 2), 2));
});

Deno.test("a request does not confirm the leader until a change of membership is committed", () => {
  const leader = createSettledLeader([1, 2, 3, 4], 2);
  leader.changeMembers(70, { kind: "deregister", id: 4 });
  leader.settle();
  assert(!isConfirmedByRequest(leader, 2));
  acknowledge(leader, 3);
  assert(isConfirmedByRequest(leader, 2));
});

Deno.test("a request does not confirm a leader that is removing itself", () => {
  const leader = createSettledLeader([1, 2, 3, 4], 2);
  leader.changeMembers(70, { kind: "deregister", id: 1 });
  leader.settle();
  assert(!isConfirmedByRequest(leader, 2));
  // Such a leader steps down once the change is committed, so only the rule itself shows this condition alone.
  const facts = { quorum: 2, isSenderVoter: true, isSenderCurrent: true, hasCommittedInTerm: true };
  const confirms = (isLeaderVoter: boolean) =>
    RAFT_RULES.requestConfirmsLeader({ ...facts, isConfigurationCommitted: true, isLeaderVoter });
  assertEquals([confirms(true), confirms(false)], [true, false]);
});

Deno.test("a request from an incarnation that is not the configured one does not confirm the leader", () => {
  assert(!isConfirmedByRequest(createSettledLeader(VOTERS, 2), 2, 7));
});

// ------------------------------------------------------------------------------------------- cluster

Deno.test("a follower read sees every write committed before it", () => {
  const cluster = new RaftCluster(3);
  cluster.elect(1);
  cluster.heartbeat(1);
  const third = cluster.server(3);
  cluster.cut(1, 3);
  cluster.commit(1, 1);
  assertEquals(third.view.lastApplied, 1);
  cluster.heal();
  third.readAny(70);
  cluster.run();
  cluster.heartbeat(1);
  assertEquals([third.reads, third.view.lastApplied], [[70], 2]);
});

Deno.test("a learner serves linearizable reads", () => {
  const configuration = initialConfiguration(VOTERS, [4]);
  const learner = new TestServer(4, VOTERS, { configuration });
  learner.receiveDurably(1, appendRequest({ term: 2, entries: [noop(1, 2)], leaderCommit: 1 }));
  learner.readAny(70);
  const round = sentRound(learner.take());
  const leader = createSettledLeader(VOTERS, 2, [], { configuration });
  leader.receive(4, { type: "ReadIndexRequest", term: 2, round });
  const [response] = findSent(acknowledge(leader, 3), "ReadIndexResponse");
  assertEquals(response, { to: 4, message: readIndexResponse(round, 1) });
  assertReady(learner.receive(1, readIndexResponse(round, 1)), { reads: [70] });
});

Deno.test("a follower of a stale leader serves no reads", () => {
  const cluster = new RaftCluster(5);
  cluster.elect(1);
  cluster.heartbeat(1);
  cluster.partition([1, 2], [3, 4, 5]);
  for (const id of [4, 5]) cluster.server(id).wait(ELECTION_MIN_MS);
  cluster.server(3).waitForWake();
  cluster.run();
  cluster.commit(3, 1, "new");
  const second = cluster.server(2);
  second.readAny(70);
  const rejected: number[] = [];
  for (let passed = 0; passed < 3 * ELECTION_MAX_MS; passed += HEARTBEAT_MS) {
    for (const id of [1, 2]) {
      cluster.server(id).wait(HEARTBEAT_MS);
      const ready = cluster.server(id).settle();
      if (id === 2) rejected.push(...ready.rejected.map(({ token }) => token));
      cluster.send(id, ready.messages);
    }
    for (const packet of cluster.packets.splice(0)) cluster.deliver(packet);
  }
  assertEquals([second.reads, rejected], [[], [70]]);
});

Deno.test("a learner rejects pending reads when it loses its leader, although it never campaigns", () => {
  const learner = new TestServer(4, VOTERS, { configuration: initialConfiguration(VOTERS, [4]) });
  learner.receiveDurably(1, appendRequest({ term: 2, entries: [noop(1, 2)], leaderCommit: 1 }));
  learner.readAny(70);
  learner.take();
  learner.waitForWake();
  const ready = learner.take();
  assertEquals([ready.rejected, learner.view.role, learner.view.leader], [notLeader(70), "follower", 0]);
  learner.readAny(71);
  assertEquals(learner.take().rejected, notLeader(71));
});

Deno.test("an unconfirmed read emits an event with the reason", () => {
  const server = follower();
  server.readAny(70);
  const round = sentRound(server.take());
  const ready = server.receive(1, { ...readIndexResponse(round, 0), confirmed: false });
  golden("read-index-unavailable", findEvents(ready, "ignored").map(({ reason }) => reason));
});
