import { assert, assertEquals } from "@std/assert";
import { createRoleReason } from "../../../src/raft/role_reasons.ts";
import { RaftCluster } from "../cluster.ts";
import {
  createLeader,
  ELECTION_MAX_MS,
  ELECTION_MIN_MS,
  HEARTBEAT_MS,
  TestServer,
} from "../../support/raft/harness.ts";
import {
  appendRequest,
  appendResponse,
  assertReady,
  findEvents,
  findSent,
  logOf,
  preVoteRequest,
  preVoteResponse,
  toEach,
  voteRequest,
  voteResponse,
} from "../../support/raft/messages.ts";

const VOTERS = [1, 2, 3];

Deno.test("§6 a server with a live leader disregards RequestVote and keeps its term and vote", () => {
  const server = new TestServer(1, VOTERS, { hardState: { currentTerm: 3, votedFor: 0 } });
  server.receiveDurably(2, appendRequest({ term: 3 }));
  server.wait(ELECTION_MIN_MS - 1);
  const wake = server.nextWakeMs();
  assertReady(server.receiveDurably(3, voteRequest(9, 9, 8)), {
    messages: toEach([3], voteResponse(3, "leaderAlive", 9)),
    events: [{ kind: "voteRejected", to: 3, term: 9, preVote: false, reason: "leaderAlive" }],
  });
  assertEquals([server.view.currentTerm, server.view.leader, server.nextWakeMs()], [3, 2, wake]);
  assertEquals(server.disk.hardState, { currentTerm: 3, votedFor: 0 });

  server.wait(1);
  assertEquals(server.receiveDurably(3, voteRequest(9, 9, 8)).messages, toEach([3], voteResponse(9)));
});

Deno.test("§6 a leader disregards RequestVote", () => {
  const leader = createLeader(VOTERS, 4);
  assertReady(leader.receiveDurably(3, voteRequest(9, 9, 8)), {
    messages: toEach([3], voteResponse(4, "leaderAlive", 9)),
    events: [{ kind: "voteRejected", to: 3, term: 9, preVote: false, reason: "leaderAlive" }],
  });
  assertEquals([leader.view.role, leader.view.currentTerm], ["leader", 4]);
});

Deno.test("§6 a server returning from a partition does not depose a healthy leader", () => {
  const cluster = new RaftCluster(5);
  cluster.elect(1);
  cluster.partition([1, 2, 3, 4], [5]);
  cluster.wait(5 * ELECTION_MAX_MS);
  assertEquals(cluster.server(5).view.currentTerm, 1, "PreVote does not increment the term");
  cluster.heal();
  cluster.wait(ELECTION_MAX_MS);
  assertEquals(cluster.leaders, [1]);
  assertEquals(cluster.alive.map((server) => server.view.currentTerm), [1, 1, 1, 1, 1]);
  assertEquals(cluster.server(5).view.leader, 1);
});

Deno.test("§6 the cluster converges on one leader when a server with a higher term returns", () => {
  const cluster = new RaftCluster(3, (id) => ({ hardState: { currentTerm: id === 3 ? 8 : 1, votedFor: 0 } }));
  cluster.partition([1, 2], [3]);
  cluster.elect(1);
  assertEquals(cluster.server(1).view.currentTerm, 2);
  cluster.heal();
  cluster.wait(3 * ELECTION_MAX_MS);
  assertEquals(cluster.leaders.length, 1);
  assertEquals(new Set(cluster.alive.map((server) => server.view.currentTerm)).size, 1);
  assert(cluster.server(3).view.currentTerm > 8);
});

Deno.test("thesis §9.6 responding to PreVote changes no state", () => {
  const server = new TestServer(1, VOTERS, {
    entries: logOf(1, 2),
    hardState: { currentTerm: 3, votedFor: 2 },
  });
  const wake = server.nextWakeMs();
  server.wait(50);
  const cases = [
    { request: preVoteRequest(4, 2, 2), rejection: "none" },
    { request: preVoteRequest(99, 5, 2), rejection: "none" },
    { request: preVoteRequest(3, 5, 2), rejection: "staleTerm" },
    { request: preVoteRequest(4, 1, 2), rejection: "logBehind" },
  ] as const;
  for (const { request, rejection } of cases) {
    const ready = server.receive(3, request);
    assertEquals(ready.messages, toEach([3], preVoteResponse(3, request.term, rejection)));
    assertEquals(ready.persist, undefined);
  }
  assertEquals([server.view.currentTerm, server.view.votedFor, server.nextWakeMs()], [3, 2, wake]);
});

Deno.test("thesis §9.6 PreVote is rejected while a leader is alive, even for a more up-to-date log", () => {
  const server = new TestServer(1, VOTERS, { hardState: { currentTerm: 3, votedFor: 0 } });
  server.receiveDurably(2, appendRequest({ term: 3 }));
  assertReady(server.receive(3, preVoteRequest(4, 9, 3)), {
    messages: toEach([3], preVoteResponse(3, 4, "leaderAlive")),
    events: [{ kind: "voteRejected", to: 3, term: 4, preVote: true, reason: "leaderAlive" }],
  });
});

Deno.test("thesis §9.6 a pre-candidate keeps its term and vote until it has a majority", () => {
  const server = new TestServer(1, [1, 2, 3, 4, 5], { hardState: { currentTerm: 3, votedFor: 4 } });
  server.waitForWake();
  server.settle();
  server.receiveDurably(2, preVoteResponse(3, 4));
  server.receiveDurably(2, preVoteResponse(3, 4));
  server.receiveDurably(3, preVoteResponse(3, 4, "logBehind"));
  server.receiveDurably(4, preVoteResponse(3, 3)); // response to an earlier request
  assertEquals([server.view.role, server.view.currentTerm, server.view.votedFor], ["preCandidate", 3, 4]);
  assertEquals(server.disk.hardState, { currentTerm: 3, votedFor: 4 });
});

Deno.test("a pre-candidate yields to one with a more up-to-date log, or an equal log and a lower id", () => {
  const entries = logOf(1, 3);
  const cases = [
    { other: 1, request: preVoteRequest(4, 2, 3), yields: true },
    { other: 3, request: preVoteRequest(4, 2, 3), yields: false },
    { other: 3, request: preVoteRequest(4, 3, 3), yields: true },
    { other: 1, request: preVoteRequest(4, 1, 1), yields: false },
    { other: 1, request: preVoteRequest(3, 2, 3), yields: false }, // stale term
  ];
  for (const { other, request, yields } of cases) {
    const server = new TestServer(2, VOTERS, { entries, hardState: { currentTerm: 3, votedFor: 0 } });
    server.waitForWake();
    server.settle();
    server.wait(1);
    const deadline = server.nextWakeMs();
    server.receiveDurably(other, request);
    assertEquals([server.view.role, server.view.currentTerm], [yields ? "follower" : "preCandidate", 3]);
    server.receiveDurably(4 - other, preVoteResponse(3, 4));
    assertEquals(server.view.role, yields ? "follower" : "candidate", "yielding abandons the pre-vote");
    if (yields) {
      assert(server.nextWakeMs() !== deadline && server.nextWakeMs() >= server.nowMs + ELECTION_MIN_MS);
    }
  }
});

Deno.test("a pre-candidate never yields twice in a row, so an unelectable peer cannot starve it", () => {
  const server = new TestServer(2, VOTERS, { hardState: { currentTerm: 3, votedFor: 0 } });
  const campaign = () => {
    server.waitForWake();
    server.settle();
    server.receiveDurably(1, preVoteRequest(server.view.currentTerm + 1));
    return server.view.role;
  };
  assertEquals(
    [campaign(), campaign(), campaign(), campaign()],
    ["follower", "preCandidate", "follower", "preCandidate"],
  );
  assertEquals(campaign(), "follower");
  // Finding a leader resets the alternation.
  server.receiveDurably(1, appendRequest({ term: 4 }));
  assertEquals([campaign(), campaign()], ["follower", "preCandidate"]);
});

Deno.test("thesis §9.6 a pre-candidate follows the leader of its term", () => {
  const server = new TestServer(1, VOTERS, { hardState: { currentTerm: 3, votedFor: 0 } });
  server.waitForWake();
  server.settle();
  server.receiveDurably(2, appendRequest({ term: 3 }));
  server.receiveDurably(3, preVoteResponse(3, 4));
  assertEquals([server.view.role, server.view.leader, server.view.currentTerm], ["follower", 2, 3]);
});

Deno.test("thesis §9.6 a pre-candidate with a stale term adopts the newer one and retries", () => {
  const server = new TestServer(1, VOTERS, { hardState: { currentTerm: 3, votedFor: 0 } });
  server.waitForWake();
  server.settle();
  server.receiveDurably(2, preVoteResponse(7, 4, "staleTerm"));
  assertEquals([server.view.role, server.view.currentTerm], ["follower", 7]);
  server.waitForWake();
  assertEquals(findSent(server.settle(), "PreVoteRequest").map(({ message }) => message.term), [8, 8]);
});

Deno.test("thesis §9.6 a server with an outdated log cannot disrupt a leaderless cluster", () => {
  const cluster = new RaftCluster(3, (id) => ({
    entries: logOf(...id === 3 ? [1] : [1, 1]),
    hardState: { currentTerm: 1, votedFor: 0 },
  }));
  for (let tries = 0; tries < 10; tries++) {
    cluster.server(3).waitForWake();
    cluster.run();
  }
  assertEquals(cluster.alive.map((server) => server.view.currentTerm), [1, 1, 1]);
});

Deno.test("thesis §6.2 a leader steps down after an election timeout without a quorum", () => {
  const leader = createLeader([1, 2, 3, 4, 5], 2);
  const since = leader.nowMs;
  leader.read(7);
  while (leader.nowMs - since < ELECTION_MAX_MS) {
    leader.wait(HEARTBEAT_MS);
    leader.settle();
    leader.receiveDurably(2, appendResponse({ term: 2, matchIndex: 1 }));
    assertEquals(leader.view.role, "leader", "still within the timeout");
  }
  leader.wait(HEARTBEAT_MS);
  const ready = leader.settle();
  assertEquals(leader.view.role, "follower");
  assertEquals([leader.view.currentTerm, leader.view.leader], [2, 0]);
  assertEquals(findEvents(ready, "role").map(({ reason }) => reason), [createRoleReason("quorumLost", 2, 5)]);
  assertEquals(ready.rejected, [{ token: 7, reason: "leadershipLost" }]);
});

Deno.test("thesis §6.2 CheckQuorum allows a full election timeout from when a response was requested", () => {
  const leader = createLeader([1, 2, 3], 2);
  leader.wait(1);
  leader.receiveDurably(2, appendResponse({ term: 2, matchIndex: 1 }));
  let polledMs = Infinity;
  while (leader.view.role === "leader") {
    leader.wait(HEARTBEAT_MS);
    const isPolled = leader.settle().messages.some(({ to, message }) =>
      to === 2 && message.type === "AppendEntriesRequest" && message.readRound > 0
    );
    if (isPolled) polledMs = Math.min(polledMs, leader.nowMs);
  }
  const waitedMs = leader.nowMs - polledMs;
  assertEquals([waitedMs > ELECTION_MAX_MS, waitedMs <= ELECTION_MAX_MS + HEARTBEAT_MS], [true, true]);
});

Deno.test("thesis §6.2 a leader with a quorum does not step down", () => {
  const cluster = new RaftCluster(5);
  cluster.elect(1);
  cluster.crash(2);
  cluster.crash(3);
  cluster.wait(5 * ELECTION_MAX_MS);
  assertEquals([cluster.leaders, cluster.server(1).view.currentTerm], [[1], 1]);
});

Deno.test("thesis §6.2 CheckQuorum counts rejections, but not responses from earlier terms", () => {
  const leader = createLeader(VOTERS, 2);
  leader.wait(ELECTION_MAX_MS);
  leader.settle();
  leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 1 }));
  leader.wait(HEARTBEAT_MS);
  assertEquals(leader.view.role, "follower");

  const other = createLeader(VOTERS, 2);
  other.wait(ELECTION_MAX_MS);
  other.settle();
  other.receiveDurably(2, appendResponse({ term: 2, success: false, conflictIndex: 1 }));
  other.wait(HEARTBEAT_MS);
  assertEquals(other.view.role, "leader");
});

Deno.test("thesis §4.2.3 a leader that can send but not receive is replaced", () => {
  const cluster = new RaftCluster(3);
  cluster.elect(1);
  for (const from of [2, 3]) cluster.cut(from, 1);
  cluster.wait(4 * ELECTION_MAX_MS);
  assertEquals(cluster.leaders.filter((id) => id !== 1).length, 1);
  assertEquals(cluster.server(1).view.role === "leader", false);
});

Deno.test("thesis §4.2.3 a leader that can receive but not send is replaced", () => {
  const cluster = new RaftCluster(3);
  cluster.elect(1);
  for (const to of [2, 3]) cluster.cut(1, to);
  cluster.wait(4 * ELECTION_MAX_MS);
  assertEquals(cluster.leaders.length, 1);
  assert(!cluster.leaders.includes(1));
  assertEquals(cluster.server(1).view.role, "follower");
});

Deno.test("thesis §4.2.3 a server that cannot receive from the leader causes no election", () => {
  const cluster = new RaftCluster(3);
  cluster.elect(1);
  cluster.cut(1, 3);
  cluster.wait(5 * ELECTION_MAX_MS);
  assertEquals([cluster.leaders, cluster.server(2).view.currentTerm], [[1], 1]);
  cluster.commit(1, 1);
  assertEquals(cluster.server(1).view.commitIndex, 2);
});

Deno.test("thesis §4.2.3 a candidate that can send but not receive does not disrupt elections", () => {
  const cluster = new RaftCluster(3);
  for (const from of [1, 2]) cluster.cut(from, 3);
  cluster.wait(4 * ELECTION_MAX_MS);
  assertEquals(cluster.leaders.length, 1);
  const before = cluster.server(1).view.currentTerm;
  cluster.wait(4 * ELECTION_MAX_MS);
  assertEquals([cluster.leaders.length, cluster.server(1).view.currentTerm], [1, before]);
});

Deno.test("thesis §4.2.3 two halves connected only by a bridge node can still commit", () => {
  const cluster = new RaftCluster(5);
  cluster.elect(1);
  // 1 and 2 | 3 | 4 and 5: only node 3 reaches all.
  for (const a of [1, 2]) {
    for (const b of [4, 5]) {
      cluster.cut(a, b);
      cluster.cut(b, a);
    }
  }
  cluster.wait(4 * ELECTION_MAX_MS);
  const [leader] = cluster.leaders;
  assert(leader !== undefined);
  const before = cluster.server(leader).view.commitIndex;
  cluster.commit(leader, 1);
  assert(cluster.server(leader).view.commitIndex > before);
});

Deno.test("thesis §4.2.3 in a star topology the hub is elected", () => {
  const cluster = new RaftCluster(5);
  cluster.elect(1);
  for (const a of [1, 2, 4, 5]) {
    for (const b of [1, 2, 4, 5]) if (a !== b) cluster.cut(a, b);
  }
  cluster.wait(6 * ELECTION_MAX_MS);
  assertEquals(cluster.leaders, [3]);
  cluster.commit(3, 1);
  cluster.heartbeat(3);
  for (const server of cluster.alive) assertEquals(server.log, cluster.server(3).log);
});
