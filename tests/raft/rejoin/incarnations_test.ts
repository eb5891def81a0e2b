/** Admitting a node's new incarnation and fencing off its old ones. */
import { assert, assertEquals } from "@std/assert";
import type { Member, NodeId, PeerMessage, RejoinRequest } from "../../../src/raft/mod.ts";
import { RaftCluster } from "../cluster.ts";
import {
  acknowledge,
  createLeader,
  createSettledLeader,
  ELECTION_MAX_MS,
  HEARTBEAT_MS,
  TestServer,
} from "../../support/raft/harness.ts";
import { configurationAt, configurationEntry, deregister, formatMemberIds, register } from "../members.ts";
import {
  appendRequest,
  appendResponse,
  findEvents,
  findSent,
  noop,
  preVoteRequest,
  rejoinRequest,
  rejoinResponse,
  voteResponse,
} from "../../support/raft/messages.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/incarnations.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const VOTERS = [1, 2, 3];
const ROUND = 77;

/** A leader of term 2 that has had no contact with node 3 for over an election timeout. */
function leaderWithoutThree(): TestServer {
  const leader = createSettledLeader(VOTERS, 2);
  waitWithoutThree(leader);
  assertEquals([leader.view.role, leader.view.lastLogIndex], ["leader", 1]);
  return leader;
}

function waitWithoutThree(leader: TestServer): void {
  for (let passedMs = 0; passedMs <= ELECTION_MAX_MS; passedMs += HEARTBEAT_MS) {
    leader.wait(HEARTBEAT_MS);
    leader.settle();
    acknowledge(leader, 2);
  }
}

function sendRejoin(leader: TestServer, request: RejoinRequest, from: NodeId = 3) {
  const ready = leader.receiveDurably(from, request);
  const [response] = findSent(ready, "RejoinResponse");
  assert(response?.message !== undefined);
  return { ready, response: response.message };
}

/** Sends a first rejoin request and returns the follow-up, which echoes the leader's response. */
function followUpRequest(leader: TestServer, round: number, from: NodeId = 3): RejoinRequest {
  const { term, readRound } = sendRejoin(leader, rejoinRequest({ term: 0, round }), from).response;
  return rejoinRequest({ term: 0, round, responseTerm: term, readRound });
}

/** Runs the rejoin handshake and returns the leader's last response. */
function requestRejoin(leader: TestServer, round: number, from: NodeId = 3) {
  return repeatRequest(leader, followUpRequest(leader, round, from), from);
}

/** Sends a request before and after a heartbeat, which node 2 acknowledges without committing anything. */
function repeatRequest(leader: TestServer, request: RejoinRequest, from: NodeId = 3) {
  const first = sendRejoin(leader, request, from);
  if (leader.view.role !== "leader" || findMember(leader, 2) === undefined) return first;
  leader.wait(HEARTBEAT_MS);
  leader.settle();
  const { roleState, currentTerm: term, commitIndex } = leader.view;
  const readRound = roleState.name === "leader" ? roleState.reads.round : 0;
  leader.receiveDurably(
    2,
    appendResponse({ term, matchIndex: commitIndex, prevLogIndex: commitIndex, readRound }),
  );
  return sendRejoin(leader, request, from);
}

function findMember(server: TestServer, node: NodeId): Member | undefined {
  return server.view.configuration.members.find(({ id }) => id === node);
}

/** A server whose entry 2 starts a new incarnation of node 3. The entry is committed by default. */
function serverWithRejoinedPeer(leaderCommit = 2): TestServer {
  const withNewIncarnation = (member: Member) =>
    member.id === 3 ? { ...member, incarnation: 2, admission: ROUND } : member;
  const server = new TestServer(1, VOTERS, {
    entries: [noop(1, 1), configurationEntry(2, 1, VOTERS, [], withNewIncarnation)],
    hardState: { currentTerm: 1, votedFor: 0 },
  });
  server.receiveDurably(2, appendRequest({ term: 1, prevLogIndex: 2, prevLogTerm: 1, leaderCommit }));
  return server;
}

// ----------------------------------------------------------------------------------------- admission

Deno.test("a rejoining member gets a new incarnation in the log and is admitted once that commits", () => {
  const leader = leaderWithoutThree();
  const { ready, response } = requestRejoin(leader, ROUND);
  assertEquals([response.isAdmitted, response.incarnation, response.round], [false, 0, ROUND]);
  const withNewIncarnation = (member: Member) =>
    member.id === 3 ? { ...member, incarnation: 2, admission: ROUND } : member;
  assertEquals(ready.persist?.entries, [configurationEntry(2, 2, VOTERS, [], withNewIncarnation, false)]);
  assertEquals(requestRejoin(leader, ROUND).response.isAdmitted, false, "the entry is uncommitted");
  acknowledge(leader, 2);
  const { isAdmitted, incarnation, term } = requestRejoin(leader, ROUND).response;
  assertEquals([isAdmitted, incarnation, term], [true, 2, 2]);
  assertEquals(leader.view.lastLogIndex, 2, "repeated requests are idempotent");
});

Deno.test("a superseded incarnation's ReadIndex request does not confirm the leader, even before it is fenced off", () => {
  const leader = leaderWithoutThree();
  requestRejoin(leader, ROUND);
  assertEquals([leader.view.lastLogIndex, leader.view.commitIndex], [2, 1]);
  const message = { type: "ReadIndexRequest", term: 2, round: 9 } as const;
  leader.step({ kind: "message", from: 3, incarnation: 0, message });
  assertEquals(findSent(leader.settle(), "ReadIndexResponse"), []);
});

Deno.test("a rejoin request that does not echo this leader's response is treated as stale", () => {
  const leader = leaderWithoutThree();
  const request = followUpRequest(leader, ROUND);
  assertEquals(leader.view.lastLogIndex, 1, "the first request");
  repeatRequest(leader, { ...request, responseTerm: 1 });
  assertEquals(leader.view.lastLogIndex, 1, "a request that echoes an earlier leader");
  repeatRequest(leader, request);
  assertEquals(findMember(leader, 3)?.admission, ROUND);
});

Deno.test("a rejoin request that predates the current incarnation's last message is stale", () => {
  const leader = leaderWithoutThree();
  const late = followUpRequest(leader, ROUND);
  acknowledge(leader, 3);
  waitWithoutThree(leader);
  assertEquals([repeatRequest(leader, late).response.isDuplicate, leader.view.lastLogIndex], [false, 1]);
  requestRejoin(leader, ROUND);
  assertEquals(findMember(leader, 3)?.admission, ROUND, "a fresh request with the same id succeeds");
});

Deno.test("a rejoin request that predates the current incarnation is stale, even before its first message", () => {
  const leader = leaderWithoutThree();
  const late = followUpRequest(leader, ROUND);
  requestRejoin(leader, ROUND + 1);
  waitWithoutThree(leader);
  assertEquals([repeatRequest(leader, late).response.incarnation, leader.view.lastLogIndex], [2, 2]);
});

Deno.test("a voter is fenced off only after the others acknowledge a heartbeat sent after its request", () => {
  const leader = leaderWithoutThree();
  const request = followUpRequest(leader, ROUND);
  sendRejoin(leader, request);
  acknowledge(leader, 2); // an earlier heartbeat
  sendRejoin(leader, request);
  assertEquals(findMember(leader, 3)?.incarnation, 0);
  repeatRequest(leader, request);
  assertEquals(findMember(leader, 3)?.incarnation, 2);
});

Deno.test("an old incarnation's acknowledgement does not help commit the new one", () => {
  const leader = leaderWithoutThree();
  requestRejoin(leader, ROUND);
  const { roleState } = leader.view;
  const readRound = roleState.name === "leader" ? roleState.reads.round : 0;
  const message = appendResponse({ term: 2, matchIndex: 2, prevLogIndex: 2, readRound });
  leader.step({ kind: "message", from: 3, incarnation: 0, message });
  leader.settle();
  assertEquals(leader.view.commitIndex, 1);
});

Deno.test("a duplicate node id cannot fence off a live member", () => {
  const leader = createSettledLeader(VOTERS, 2);
  const { ready, response } = requestRejoin(leader, ROUND);
  assertEquals([response.isDuplicate, response.isAdmitted, ready.persist], [true, false, undefined]);
  assertEquals(findMember(leader, 3)?.incarnation, 0);
});

Deno.test("a newly registered member gets an incarnation without delay", () => {
  const leader = createSettledLeader(VOTERS, 2);
  leader.changeMembers(1, register(4));
  leader.settle();
  assertEquals([findMember(leader, 4)?.incarnation, findMember(leader, 4)?.admission], [2, 0]);
  acknowledge(leader, 2);
  assertEquals(requestRejoin(leader, ROUND, 4).response.isDuplicate, false);
  assertEquals([findMember(leader, 4)?.incarnation, findMember(leader, 4)?.admission], [3, ROUND]);
});

Deno.test("no incarnation starts during a membership change, or before the leader commits in its term", () => {
  const changing = leaderWithoutThree();
  changing.changeMembers(2, register(4));
  changing.settle();
  requestRejoin(changing, ROUND);
  assertEquals([findMember(changing, 3)?.admission, changing.view.lastLogIndex], [0, 2]);

  const fresh = createLeader(VOTERS, 2, [noop(1, 1)]);
  requestRejoin(fresh, ROUND);
  assertEquals([findMember(fresh, 3)?.admission, fresh.view.lastLogIndex], [0, 2]);
});

Deno.test("one of two voters cannot rejoin: the entry could not commit, and its old disk may return", () => {
  const leader = createSettledLeader([1, 3], 2);
  // Send the request after the follower counts as down, but just before the leader steps down.
  for (let passedMs = 0; passedMs <= ELECTION_MAX_MS; passedMs++) {
    leader.wait(1);
    leader.settle();
  }
  assertEquals(requestRejoin(leader, ROUND).response.isDuplicate, false);
  assertEquals([leader.view.role, leader.view.lastLogIndex], ["leader", 1]);
});

Deno.test("a non-member is not admitted, and a non-leader admits no node", () => {
  const leader = leaderWithoutThree();
  assertEquals([requestRejoin(leader, ROUND, 9).response.isAdmitted, leader.view.lastLogIndex], [false, 1]);
  const follower = new TestServer(2, VOTERS);
  assertEquals([requestRejoin(follower, ROUND).response.isAdmitted, follower.view.lastLogIndex], [false, 0]);
});

// ---------------------------------------------------------------------------------- old incarnations

Deno.test("an old incarnation is ignored and sent an IncarnationNotice", () => {
  const server = serverWithRejoinedPeer();
  server.step({ kind: "message", from: 3, incarnation: 0, message: preVoteRequest(9, 9, 9) });
  const ready = server.settle();
  assertEquals(ready.messages.map(({ to, message }) => [to, message]), [
    [3, { type: "IncarnationNotice", term: 1, incarnation: 2, hasLostEntries: false }],
  ]);
  golden("old-incarnation", findEvents(ready, "ignored").map(({ reason }) => reason));
});

Deno.test("no IncarnationNotice is sent while the new incarnation is uncommitted", () => {
  const server = serverWithRejoinedPeer(1);
  server.step({ kind: "message", from: 3, incarnation: 0, message: preVoteRequest(9, 9, 9) });
  assertEquals(server.settle().messages.map(({ message }) => message.type), ["PreVoteResponse"]);
  server.step({ kind: "message", from: 3, incarnation: 0, message: voteResponse(9) });
  assertEquals([server.settle().messages, server.view.currentTerm], [[], 1], "its responses are ignored");
  const message = appendRequest({ term: 2, prevLogIndex: 1, prevLogTerm: 1, entries: [noop(2, 2)] });
  server.step({ kind: "message", from: 3, incarnation: 0, message });
  assertEquals(findSent(server.settle(), "IncarnationNotice"), []);
  assertEquals(
    [server.view.leader, findMember(server, 3)?.incarnation],
    [3, 0],
    "it may still become leader",
  );
});

Deno.test("a server whose log holds a later incarnation of itself rejoins instead of campaigning", () => {
  const withNewIncarnation = (member: Member) =>
    member.id === 3 ? { ...member, incarnation: 2, admission: ROUND } : member;
  for (const [incarnation, role] of [[0, "rejoining"], [2, "preCandidate"]] as const) {
    const server = new TestServer(3, VOTERS, {
      entries: [noop(1, 1), configurationEntry(2, 1, VOTERS, [], withNewIncarnation)],
      hardState: { currentTerm: 1, votedFor: 0, incarnation },
    });
    server.wait(2 * ELECTION_MAX_MS);
    assertEquals(server.view.role, role, `incarnation ${incarnation}`);
  }
});

Deno.test("a vote counts only if the voter's incarnation matches the log", () => {
  for (const [incarnation, role] of [[0, "candidate"], [7, "candidate"], [2, "leader"]] as const) {
    const server = serverWithRejoinedPeer();
    server.wait(2 * ELECTION_MAX_MS);
    server.settle();
    const respond = (message: PeerMessage) => {
      server.step({ kind: "message", from: 3, incarnation: 2, message });
      server.settle();
    };
    respond({
      type: "PreVoteResponse",
      term: 1,
      requestTerm: 2,
      voteGranted: true,
      rejection: "none",
      configurationIndex: 2,
    });
    assertEquals(server.view.role, "candidate");
    server.step({ kind: "message", from: 3, incarnation, message: voteResponse(2) });
    server.settle();
    assertEquals(server.view.role, role, `incarnation ${incarnation}`);
  }
});

Deno.test("a lagging server accepts requests from a later incarnation", () => {
  const server = new TestServer(1, VOTERS, {
    entries: [noop(1, 1)],
    hardState: { currentTerm: 1, votedFor: 0 },
  });
  const message = appendRequest({ term: 2, prevLogIndex: 1, prevLogTerm: 1, entries: [noop(2, 2)] });
  server.step({ kind: "message", from: 3, incarnation: 2, message });
  server.settle();
  assertEquals([server.view.leader, server.view.lastLogIndex], [3, 2]);
});

Deno.test("an IncarnationNotice makes a server rejoin, unless it is stale or from a non-member", () => {
  const notice = (
    incarnation: number,
    hasLostEntries = false,
  ) => ({ type: "IncarnationNotice", term: 1, incarnation, hasLostEntries } as const);
  const hardState = { currentTerm: 1, votedFor: 0, incarnation: 5 };
  const entries = [noop(1, 1)];
  for (
    const [message, role] of [
      [notice(4), "follower"],
      [notice(5), "follower"],
      [notice(4, true), "follower"],
      [notice(5, true), "rejoining"],
      [notice(6), "rejoining"],
    ] as const
  ) {
    const server = new TestServer(1, VOTERS, { hardState, entries });
    const ready = server.receiveDurably(2, message);
    assertEquals(server.view.role, role, JSON.stringify(message));
    assertEquals(findEvents(ready, "superseded").length, role === "follower" ? 0 : 1);
    assertEquals(server.receiveDurably(9, notice(99)).events.length > 0, true);
  }
  const server = new TestServer(1, VOTERS, { hardState, entries });
  golden(
    "non-member",
    findEvents(server.receiveDurably(9, notice(99)), "ignored").map(({ reason }) => reason),
  );
});

Deno.test("a server accepts an IncarnationNotice from a leader that is missing from its old configuration", () => {
  const server = new TestServer(1, VOTERS, {
    entries: [noop(1, 1)],
    hardState: { currentTerm: 1, votedFor: 0 },
  });
  server.receiveDurably(9, appendRequest({ term: 2, prevLogIndex: 5, prevLogTerm: 2, leaderCommit: 5 }));
  assertEquals(server.view.leader, 9);
  server.receiveDurably(9, { type: "IncarnationNotice", term: 2, incarnation: 4, hasLostEntries: false });
  assertEquals(server.view.role, "rejoining");
});

Deno.test("a rejoined node campaigns only once its log contains its incarnation's entry", () => {
  const withNewIncarnation = (member: Member) =>
    member.id === 1 ? { ...member, incarnation: 2, admission: ROUND } : member;
  const entry = configurationEntry(2, 2, VOTERS, [], withNewIncarnation);
  for (
    const [entries, role] of [[[noop(1, 1)], "follower"], [[noop(1, 1), entry], "preCandidate"]] as const
  ) {
    const hardState = { currentTerm: 2, votedFor: 2, incarnation: 2 };
    const server = new TestServer(1, VOTERS, { entries: [...entries], hardState });
    server.wait(2 * ELECTION_MAX_MS);
    server.settle();
    assertEquals(server.view.role, role);
  }
});

// ------------------------------------------------------------------------------------- disk rollback

Deno.test("a follower that lost acknowledged entries is notified only after a new round confirms it", () => {
  const leader = createSettledLeader(VOTERS, 2);
  leader.propose(1);
  leader.settle();
  acknowledge(leader, 3);
  const currentRound = () => leader.view.roleState.name === "leader" ? leader.view.roleState.reads.round : 0;
  const rejectAppend = (readRound: number) =>
    leader.receiveDurably(
      3,
      appendResponse({ term: 2, success: false, prevLogIndex: 2, conflictIndex: 2, readRound }),
    );
  const before = currentRound();
  for (let copies = 0; copies < 3; copies++) {
    assertEquals(findSent(rejectAppend(before), "IncarnationNotice"), []);
  }
  assertEquals(currentRound(), before + 1, "exactly one new round starts");
  const ready = rejectAppend(before + 1);
  assertEquals(findSent(ready, "IncarnationNotice").map(({ to, message }) => [to, message.hasLostEntries]), [[
    3,
    true,
  ]]);
  assertEquals(findEvents(ready, "followerLostEntries"), [{
    kind: "followerLostEntries",
    node: 3,
    matchIndex: 2,
    missingIndex: 2,
  }]);
});

Deno.test("a follower is notified if an acknowledged entry reverts to an older term", () => {
  const leader = createSettledLeader(VOTERS, 2);
  leader.propose(1);
  leader.settle();
  acknowledge(leader, 3);
  leader.propose(2);
  leader.settle();
  const noticesAfterTwoRounds = (prevLogIndex: number) =>
    [1, 2].flatMap(() => {
      const readRound = leader.view.roleState.name === "leader" ? leader.view.roleState.reads.round : 0;
      const rejection = {
        term: 2,
        success: false,
        prevLogIndex,
        conflictTerm: 1,
        conflictIndex: 1,
        readRound,
      };
      return findSent(leader.receiveDurably(3, appendResponse(rejection)), "IncarnationNotice");
    });
  assertEquals(noticesAfterTwoRounds(3), [], "it has never acknowledged entry 3");
  assertEquals(noticesAfterTwoRounds(2).map(({ to, message }) => [to, message.hasLostEntries]), [[3, true]]);
});

// ------------------------------------------------------------------------------------------- cluster

function settledCluster(size: number): RaftCluster {
  const cluster = new RaftCluster(size);
  cluster.elect(1);
  cluster.heartbeat(1);
  for (let token = 1; token <= 3; token++) cluster.commit(1, token);
  return cluster;
}

Deno.test("a registered node with an empty disk joins, catches up and is promoted automatically", () => {
  const cluster = settledCluster(3);
  const leader = cluster.server(1);
  const four = cluster.add(4, { diskState: "empty" });
  cluster.wait(2 * HEARTBEAT_MS);
  assertEquals(four.view.role, "rejoining", "it is not registered");
  cluster.change(1, register(4));
  cluster.wait(10 * HEARTBEAT_MS);
  assertEquals(
    [formatMemberIds(leader.view.committedConfiguration), four.view.role],
    ["1 2 3 4", "follower"],
  );
  assertEquals(
    [four.log, four.disk.diskState, four.view.incarnation],
    [leader.log, "intact", findMember(leader, 4)?.incarnation],
  );
});

Deno.test("replacing a disk causes no election and works while another member is down", () => {
  const cluster = settledCluster(5);
  const { currentTerm } = cluster.server(1).view;
  cluster.crash(5);
  cluster.wait(ELECTION_MAX_MS);
  cluster.wipe(4);
  cluster.wait(2 * ELECTION_MAX_MS);
  const { role, incarnation, lastLogIndex } = cluster.server(4).view;
  assertEquals(
    [role, incarnation > 0, lastLogIndex],
    ["follower", true, cluster.server(1).view.lastLogIndex],
  );
  assertEquals([cluster.leaders, cluster.server(1).view.currentTerm], [[1], currentTerm]);
});

Deno.test("an old incarnation's directory cannot help elect a leader, and must rejoin", () => {
  const cluster = settledCluster(3);
  const three = cluster.server(3);
  const old = { ...three.disk, entries: [...three.disk.entries] };
  cluster.crash(3);
  cluster.wait(ELECTION_MAX_MS);
  cluster.wipe(3);
  cluster.wait(2 * ELECTION_MAX_MS);
  cluster.crash(2);
  cluster.commit(1, 9, "acknowledged by nodes 1 and 3");
  const committed = cluster.server(1).view.commitIndex;
  cluster.crash(1);
  cluster.crash(3);
  three.disk = old;
  cluster.restart(3);
  cluster.restart(2);
  cluster.wait(10 * ELECTION_MAX_MS);
  assertEquals([cluster.leaders, three.view.role], [[], "rejoining"]);
  cluster.restart(1);
  cluster.wait(4 * ELECTION_MAX_MS);
  assertEquals(cluster.leaders, [1]);
  assertEquals(three.view.lastLogIndex >= committed, true);
});

Deno.test("a start without the volume blocks two nodes of three only if the third has seen it", () => {
  for (const hasNodeTwoSeenIt of [false, true]) {
    const cluster = settledCluster(3);
    const three = cluster.server(3);
    const volume = { ...three.disk, entries: [...three.disk.entries] };
    const committed = [...cluster.server(1).log];
    cluster.crash(3);
    cluster.wait(ELECTION_MAX_MS);
    if (!hasNodeTwoSeenIt) cluster.crash(2);
    cluster.wipe(3);
    cluster.wait(2 * ELECTION_MAX_MS);
    cluster.crash(2);
    three.disk = volume;
    cluster.restart(3);
    cluster.wait(10 * ELECTION_MAX_MS);
    assertEquals(cluster.leaders.length, hasNodeTwoSeenIt ? 0 : 1);

    cluster.restart(2);
    cluster.wait(10 * ELECTION_MAX_MS);
    assertEquals(cluster.leaders.length, 1);
    for (const { log } of cluster.alive) assertEquals(log.slice(0, committed.length), committed);
  }
});

Deno.test("a follower with a rolled-back disk rejoins even if the leader is idle", () => {
  const cluster = settledCluster(3);
  const three = cluster.server(3);
  const old = { ...three.disk, entries: [...three.disk.entries] };
  for (let token = 4; token <= 6; token++) cluster.commit(1, token);
  cluster.crash(3);
  three.disk = old;
  cluster.restart(3);
  cluster.wait(4 * ELECTION_MAX_MS);
  const { role, incarnation, lastLogIndex } = three.view;
  assertEquals(
    [role, incarnation > 0, lastLogIndex],
    ["follower", true, cluster.server(1).view.lastLogIndex],
  );
  assertEquals(cluster.leaders, [1]);
});

Deno.test("a re-registered member rejoins with its old directory", () => {
  const cluster = settledCluster(3);
  cluster.change(1, deregister(3));
  cluster.wait(2 * HEARTBEAT_MS);
  cluster.crash(3);
  cluster.change(1, register(3));
  cluster.restart(3);
  cluster.wait(4 * ELECTION_MAX_MS);
  const { role, incarnation } = cluster.server(3).view;
  assertEquals(
    [formatMemberIds(cluster.server(1).view.committedConfiguration), role, incarnation > 0],
    ["1 2 3", "follower", true],
  );
});

Deno.test("a new incarnation clears an earlier removal, so the next removal must commit too", () => {
  const server = new TestServer(4, [1, 2, 3, 4]);
  const removal = appendRequest({ term: 1, entries: [configurationEntry(1, 1, VOTERS)], leaderCommit: 1 });
  server.receiveDurably(1, removal);
  server.receiveDurably(1, { type: "IncarnationNotice", term: 1, incarnation: 2, hasLostEntries: false });
  const { roleState } = server.view;
  assert(roleState.name === "rejoining");
  const { round } = roleState;
  const withNewIncarnation = (member: Member) =>
    member.id === 4 ? { ...member, incarnation: 3, admission: round } : member;
  const committed = configurationAt(3, 1, VOTERS, [4]);
  const configurations = [{ ...committed, members: committed.members.map(withNewIncarnation) }];
  server.receiveDurably(
    1,
    rejoinResponse({ term: 1, round, isAdmitted: true, incarnation: 3, configurations }),
  );
  const entries = [
    configurationEntry(2, 1, VOTERS, [4]),
    configurationEntry(3, 1, VOTERS, [4], withNewIncarnation),
    configurationEntry(4, 1, VOTERS),
  ];
  server.receiveDurably(1, { ...removal, prevLogIndex: 1, prevLogTerm: 1, entries, leaderCommit: 3 });
  assertEquals([server.view.incarnation, server.view.lastLogIndex], [3, 4]);
  for (let timeouts = 0; timeouts < 3; timeouts++) server.wait(ELECTION_MAX_MS);
  assertEquals(findEvents(server.settle(), "removed"), []);
});
