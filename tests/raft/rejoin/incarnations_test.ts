/** The lives of a node: how one begins, and what an earlier one counts for (src/raft/rejoin/incarnations.ts, rejoin_requests.ts). */
import { assert, assertEquals } from "@std/assert";
import type { Member, NodeId, PeerMessage, RejoinRequest } from "../../../src/raft/mod.ts";
import { TestCluster } from "../cluster.ts";
import {
  acknowledge,
  ELECTION_MAX_MS,
  HEARTBEAT_MS,
  leaderOf,
  settledLeaderOf,
  TestServer,
} from "../harness.ts";
import { deregister, membersAt, membersEntry, register, shown } from "../members.ts";
import {
  appendRequest,
  appendResponse,
  eventsOf,
  noop,
  preVoteRequest,
  rejoinRequest,
  rejoinResponse,
  sentOf,
  voteResponse,
} from "../messages.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/incarnations.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const VOTERS = [1, 2, 3];
const ROUND = 77;

/** A leader of term 2 that has heard nothing of node 3 for longer than an election timeout. */
function leaderWithoutThree(): TestServer {
  const leader = settledLeaderOf(VOTERS, 2);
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

function answerTo(leader: TestServer, question: RejoinRequest, from: NodeId = 3) {
  const ready = leader.receiveDurably(from, question);
  const [answer] = sentOf(ready, "RejoinResponse");
  assert(answer?.message !== undefined);
  return { ready, answer: answer.message };
}

/** What a node asks when it has just heard the answer to its first question. */
function secondQuestion(leader: TestServer, round: number, from: NodeId = 3): RejoinRequest {
  const { term, readRound } = answerTo(leader, rejoinRequest({ term: 0, round }), from).answer;
  return rejoinRequest({ term: 0, round, answerTerm: term, readRound });
}

/** What a node is told when it asks to begin anew, and goes on asking. */
function askedBy(leader: TestServer, round: number, from: NodeId = 3) {
  return repeatRequest(leader, secondQuestion(leader, round, from), from);
}

/** Sends a request before and after a heartbeat, which node 2 acknowledges without committing anything. */
function repeatRequest(leader: TestServer, request: RejoinRequest, from: NodeId = 3) {
  const first = answerTo(leader, request, from);
  if (leader.view.role !== "leader" || memberOf(leader, 2) === undefined) return first;
  leader.wait(HEARTBEAT_MS);
  leader.settle();
  const { part, currentTerm: term, commitIndex } = leader.view;
  const readRound = part.name === "leader" ? part.reads.round : 0;
  leader.receiveDurably(
    2,
    appendResponse({ term, matchIndex: commitIndex, prevLogIndex: commitIndex, readRound }),
  );
  return answerTo(leader, request, from);
}

function memberOf(server: TestServer, node: NodeId): Member | undefined {
  return server.view.configuration.members.find(({ id }) => id === node);
}

/** A server whose log says that node 3 has begun anew with entry 2, which is committed unless said otherwise. */
function knowingServer(leaderCommit = 2): TestServer {
  const begun = (member: Member) => member.id === 3 ? { ...member, life: 2, admission: ROUND } : member;
  const server = new TestServer(1, VOTERS, {
    entries: [noop(1, 1), membersEntry(2, 1, VOTERS, [], begun)],
    hardState: { currentTerm: 1, votedFor: 0 },
  });
  server.receiveDurably(2, appendRequest({ term: 1, prevLogIndex: 2, prevLogTerm: 1, leaderCommit }));
  return server;
}

// --------------------------------------------------------------------------------------- to begin

Deno.test("a member that asks to begin anew is noted in the log, and told so when that is committed", () => {
  const leader = leaderWithoutThree();
  const { ready, answer } = askedBy(leader, ROUND);
  assertEquals([answer.isAdmitted, answer.life, answer.round], [false, 0, ROUND]);
  const begun = (member: Member) => member.id === 3 ? { ...member, life: 2, admission: ROUND } : member;
  assertEquals(ready.persist?.entries, [membersEntry(2, 2, VOTERS, [], begun, false)]);
  assertEquals(askedBy(leader, ROUND).answer.isAdmitted, false, "it may yet be lost");
  acknowledge(leader, 2);
  const { isAdmitted, life, term } = askedBy(leader, ROUND).answer;
  assertEquals([isAdmitted, life, term], [true, 2, 2]);
  assertEquals(leader.view.lastLogIndex, 2, "asking again changes nothing");
});

Deno.test("a question that repeats no answer of this leader begins no life: nobody may be asking it any more", () => {
  const leader = leaderWithoutThree();
  const question = secondQuestion(leader, ROUND);
  assertEquals(leader.view.lastLogIndex, 1, "the first question");
  repeatRequest(leader, { ...question, answerTerm: 1 });
  assertEquals(leader.view.lastLogIndex, 1, "one that repeats the answer of an earlier leader");
  repeatRequest(leader, question);
  assertEquals(memberOf(leader, 3)?.admission, ROUND);
});

Deno.test("nor does a question from before the last word of the present life", () => {
  const leader = leaderWithoutThree();
  const late = secondQuestion(leader, ROUND);
  acknowledge(leader, 3);
  waitWithoutThree(leader);
  assertEquals([repeatRequest(leader, late).answer.isElsewhere, leader.view.lastLogIndex], [false, 1]);
  askedBy(leader, ROUND);
  assertEquals(memberOf(leader, 3)?.admission, ROUND, "the same question, asked now");
});

Deno.test("nor does a question from before that life began, though the life has said nothing yet", () => {
  const leader = leaderWithoutThree();
  const late = secondQuestion(leader, ROUND);
  askedBy(leader, ROUND + 1);
  waitWithoutThree(leader);
  assertEquals([repeatRequest(leader, late).answer.life, leader.view.lastLogIndex], [2, 2]);
});

Deno.test("a voter is fenced off only after the others acknowledge a heartbeat sent after its request", () => {
  const leader = leaderWithoutThree();
  const request = secondQuestion(leader, ROUND);
  answerTo(leader, request);
  acknowledge(leader, 2); // an earlier heartbeat
  answerTo(leader, request);
  assertEquals(memberOf(leader, 3)?.life, 0);
  repeatRequest(leader, request);
  assertEquals(memberOf(leader, 3)?.life, 2);
});

Deno.test("what it acknowledged before does not help to commit that", () => {
  const leader = leaderWithoutThree();
  askedBy(leader, ROUND);
  const { part } = leader.view;
  const readRound = part.name === "leader" ? part.reads.round : 0;
  const message = appendResponse({ term: 2, matchIndex: 2, prevLogIndex: 2, readRound });
  leader.step({ kind: "message", from: 3, life: 0, message });
  leader.settle();
  assertEquals(leader.view.commitIndex, 1);
});

Deno.test("one that is alive elsewhere is not put to an end by a second directory under its id", () => {
  const leader = settledLeaderOf(VOTERS, 2);
  const { ready, answer } = askedBy(leader, ROUND);
  assertEquals([answer.isElsewhere, answer.isAdmitted, ready.persist], [true, false, undefined]);
  assertEquals(memberOf(leader, 3)?.life, 0);
});

Deno.test("a newly registered member begins at once, with whatever directory", () => {
  const leader = settledLeaderOf(VOTERS, 2);
  leader.changeMembers(1, register(4));
  leader.settle();
  assertEquals([memberOf(leader, 4)?.life, memberOf(leader, 4)?.admission], [2, 0]);
  acknowledge(leader, 2);
  assertEquals(askedBy(leader, ROUND, 4).answer.isElsewhere, false);
  assertEquals([memberOf(leader, 4)?.life, memberOf(leader, 4)?.admission], [3, ROUND]);
});

Deno.test("nobody begins anew while another change is under way, or by a leader that has committed nothing yet", () => {
  const changing = leaderWithoutThree();
  changing.changeMembers(2, register(4));
  changing.settle();
  askedBy(changing, ROUND);
  assertEquals([memberOf(changing, 3)?.admission, changing.view.lastLogIndex], [0, 2]);

  const fresh = leaderOf(VOTERS, 2, [noop(1, 1)]);
  askedBy(fresh, ROUND);
  assertEquals([memberOf(fresh, 3)?.admission, fresh.view.lastLogIndex], [0, 2]);
});

Deno.test("one of two voters does not begin anew: nobody could commit that, and its directory may come back", () => {
  const leader = settledLeaderOf([1, 3], 2);
  // A leader of two soon steps down without the other. The question comes just before, when that one counts as gone.
  for (let passedMs = 0; passedMs <= ELECTION_MAX_MS; passedMs++) {
    leader.wait(1);
    leader.settle();
  }
  assertEquals(askedBy(leader, ROUND).answer.isElsewhere, false);
  assertEquals([leader.view.role, leader.view.lastLogIndex], ["leader", 1]);
});

Deno.test("one that is no member does not begin, nor does a server that does not lead let anyone", () => {
  const leader = leaderWithoutThree();
  assertEquals([askedBy(leader, ROUND, 9).answer.isAdmitted, leader.view.lastLogIndex], [false, 1]);
  const follower = new TestServer(2, VOTERS);
  assertEquals([askedBy(follower, ROUND).answer.isAdmitted, follower.view.lastLogIndex], [false, 0]);
});

// ------------------------------------------------------------------------------- an earlier life

Deno.test("an earlier life is not listened to, and told that it has forgotten something", () => {
  const server = knowingServer();
  server.step({ kind: "message", from: 3, life: 0, message: preVoteRequest(9, 9, 9) });
  const ready = server.settle();
  assertEquals(ready.messages.map(({ to, message }) => [to, message]), [
    [3, { type: "LifeNotice", term: 1, life: 2, hasForgotten: false }],
  ]);
  golden("old-incarnation", eventsOf(ready, "ignored").map(({ reason }) => reason));
});

Deno.test("as long as its new life may yet be gone from the log, nobody is told to forget anything", () => {
  const server = knowingServer(1);
  server.step({ kind: "message", from: 3, life: 0, message: preVoteRequest(9, 9, 9) });
  assertEquals(server.settle().messages.map(({ message }) => message.type), ["PreVoteResponse"]);
  server.step({ kind: "message", from: 3, life: 0, message: voteResponse(9) });
  assertEquals([server.settle().messages, server.view.currentTerm], [[], 1], "its answers count for nothing");
  const message = appendRequest({ term: 2, prevLogIndex: 1, prevLogTerm: 1, entries: [noop(2, 2)] });
  server.step({ kind: "message", from: 3, life: 0, message });
  assertEquals(sentOf(server.settle(), "LifeNotice"), []);
  assertEquals([server.view.leader, memberOf(server, 3)?.life], [3, 0], "but it may lead");
});

Deno.test("a server whose own log has a later life of it does not stand, and asks to begin anew", () => {
  const begun = (member: Member) => member.id === 3 ? { ...member, life: 2, admission: ROUND } : member;
  for (const [life, role] of [[0, "rejoining"], [2, "preCandidate"]] as const) {
    const server = new TestServer(3, VOTERS, {
      entries: [noop(1, 1), membersEntry(2, 1, VOTERS, [], begun)],
      hardState: { currentTerm: 1, votedFor: 0, life },
    });
    server.wait(2 * ELECTION_MAX_MS);
    assertEquals(server.view.role, role, `life ${life}`);
  }
});

Deno.test("votes count in the life that the log has of the voter, and in no other", () => {
  for (const [life, role] of [[0, "candidate"], [7, "candidate"], [2, "leader"]] as const) {
    const server = knowingServer();
    server.wait(2 * ELECTION_MAX_MS);
    server.settle();
    const answer = (message: PeerMessage) => {
      server.step({ kind: "message", from: 3, life: 2, message });
      server.settle();
    };
    answer({
      type: "PreVoteResponse",
      term: 1,
      requestTerm: 2,
      voteGranted: true,
      refusal: "none",
      configurationIndex: 2,
    });
    assertEquals(server.view.role, "candidate");
    server.step({ kind: "message", from: 3, life, message: voteResponse(2) });
    server.settle();
    assertEquals(server.view.role, role, `life ${life}`);
  }
});

Deno.test("a server whose log is behind does what a later life asks", () => {
  const server = new TestServer(1, VOTERS, {
    entries: [noop(1, 1)],
    hardState: { currentTerm: 1, votedFor: 0 },
  });
  const message = appendRequest({ term: 2, prevLogIndex: 1, prevLogTerm: 1, entries: [noop(2, 2)] });
  server.step({ kind: "message", from: 3, life: 2, message });
  server.settle();
  assertEquals([server.view.leader, server.view.lastLogIndex], [3, 2]);
});

Deno.test("whoever hears that it has begun anew since takes no part any more, and asks; a notice of before says nothing", () => {
  const notice = (
    life: number,
    hasForgotten = false,
  ) => ({ type: "LifeNotice", term: 1, life, hasForgotten } as const);
  const hardState = { currentTerm: 1, votedFor: 0, life: 5 };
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
    assertEquals(eventsOf(ready, "superseded").length, role === "follower" ? 0 : 1);
    assertEquals(server.receiveDurably(9, notice(99)).events.length > 0, true);
  }
  const server = new TestServer(1, VOTERS, { hardState, entries });
  golden("non-member", eventsOf(server.receiveDurably(9, notice(99)), "ignored").map(({ reason }) => reason));
});

Deno.test("a directory older than the membership of its leader is told by that one all the same", () => {
  const server = new TestServer(1, VOTERS, {
    entries: [noop(1, 1)],
    hardState: { currentTerm: 1, votedFor: 0 },
  });
  server.receiveDurably(9, appendRequest({ term: 2, prevLogIndex: 5, prevLogTerm: 2, leaderCommit: 5 }));
  assertEquals(server.view.leader, 9);
  server.receiveDurably(9, { type: "LifeNotice", term: 2, life: 4, hasForgotten: false });
  assertEquals(server.view.role, "rejoining");
});

Deno.test("who has begun anew stands for election when its log has the entry with which it did, and not before", () => {
  const begun = (member: Member) => member.id === 1 ? { ...member, life: 2, admission: ROUND } : member;
  const entry = membersEntry(2, 2, VOTERS, [], begun);
  for (
    const [entries, role] of [[[noop(1, 1)], "follower"], [[noop(1, 1), entry], "preCandidate"]] as const
  ) {
    const hardState = { currentTerm: 2, votedFor: 2, life: 2 };
    const server = new TestServer(1, VOTERS, { entries: [...entries], hardState });
    server.wait(2 * ELECTION_MAX_MS);
    server.settle();
    assertEquals(server.view.role, role);
  }
});

// -------------------------------------------------------------------------- rolled back within a life

Deno.test("a follower that lacks what it has acknowledged is told so, but not for an answer that may be of before", () => {
  const leader = settledLeaderOf(VOTERS, 2);
  leader.propose(1);
  leader.settle();
  acknowledge(leader, 3);
  const roundOf = () => leader.view.part.name === "leader" ? leader.view.part.reads.round : 0;
  const lacks = (readRound: number) =>
    leader.receiveDurably(
      3,
      appendResponse({ term: 2, success: false, prevLogIndex: 2, conflictIndex: 2, readRound }),
    );
  const before = roundOf();
  for (let copies = 0; copies < 3; copies++) assertEquals(sentOf(lacks(before), "LifeNotice"), []);
  assertEquals(roundOf(), before + 1, "it is asked once more");
  const ready = lacks(before + 1);
  assertEquals(sentOf(ready, "LifeNotice").map(({ to, message }) => [to, message.hasForgotten]), [[3, true]]);
  assertEquals(eventsOf(ready, "forgetful"), [{ kind: "forgetful", node: 3, matchIndex: 2, lackedIndex: 2 }]);
});

Deno.test("a follower that has an entry of an older term again, where it had acknowledged another, is told so too", () => {
  const leader = settledLeaderOf(VOTERS, 2);
  leader.propose(1);
  leader.settle();
  acknowledge(leader, 3);
  leader.propose(2);
  leader.settle();
  const noticesAfterTwoRounds = (prevLogIndex: number) =>
    [1, 2].flatMap(() => {
      const readRound = leader.view.part.name === "leader" ? leader.view.part.reads.round : 0;
      const refusal = { term: 2, success: false, prevLogIndex, conflictTerm: 1, conflictIndex: 1, readRound };
      return sentOf(leader.receiveDurably(3, appendResponse(refusal)), "LifeNotice");
    });
  assertEquals(noticesAfterTwoRounds(3), [], "it has never acknowledged entry 3");
  assertEquals(noticesAfterTwoRounds(2).map(({ to, message }) => [to, message.hasForgotten]), [[3, true]]);
});

// --------------------------------------------------------------------------------------- the cluster

function settledCluster(size: number): TestCluster {
  const cluster = new TestCluster(size);
  cluster.elect(1);
  cluster.heartbeat(1);
  for (let token = 1; token <= 3; token++) cluster.commit(1, token);
  return cluster;
}

Deno.test("from the registration to the vote: a node with an empty disk begins, catches up and becomes a voter by itself", () => {
  const cluster = settledCluster(3);
  const leader = cluster.server(1);
  const four = cluster.add(4, { recall: "new" });
  cluster.wait(2 * HEARTBEAT_MS);
  assertEquals(four.view.role, "rejoining", "it is not registered");
  cluster.change(1, register(4));
  cluster.wait(10 * HEARTBEAT_MS);
  assertEquals([shown(leader.view.committedConfiguration), four.view.role], ["1 2 3 4", "follower"]);
  assertEquals([four.log, four.disk.recall, four.view.life], [
    leader.log,
    "whole",
    memberOf(leader, 4)?.life,
  ]);
});

Deno.test("a replaced disk costs no election, and no answer of one that is gone", () => {
  const cluster = settledCluster(5);
  const { currentTerm } = cluster.server(1).view;
  cluster.crash(5);
  cluster.wait(ELECTION_MAX_MS);
  cluster.wipe(4);
  cluster.wait(2 * ELECTION_MAX_MS);
  const { role, life, lastLogIndex } = cluster.server(4).view;
  assertEquals([role, life > 0, lastLogIndex], ["follower", true, cluster.server(1).view.lastLogIndex]);
  assertEquals([cluster.leaders, cluster.server(1).view.currentTerm], [[1], currentTerm]);
});

Deno.test("the old directory of a node that has begun anew elects nobody, and the node begins anew once more", () => {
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

Deno.test("a follower whose disk was rolled back begins anew, also under a leader that has nothing to write", () => {
  const cluster = settledCluster(3);
  const three = cluster.server(3);
  const old = { ...three.disk, entries: [...three.disk.entries] };
  for (let token = 4; token <= 6; token++) cluster.commit(1, token);
  cluster.crash(3);
  three.disk = old;
  cluster.restart(3);
  cluster.wait(4 * ELECTION_MAX_MS);
  const { role, life, lastLogIndex } = three.view;
  assertEquals([role, life > 0, lastLogIndex], ["follower", true, cluster.server(1).view.lastLogIndex]);
  assertEquals(cluster.leaders, [1]);
});

Deno.test("a removed member that is registered again begins anew with its old directory", () => {
  const cluster = settledCluster(3);
  cluster.change(1, deregister(3));
  cluster.wait(2 * HEARTBEAT_MS);
  cluster.crash(3);
  cluster.change(1, register(3));
  cluster.restart(3);
  cluster.wait(4 * ELECTION_MAX_MS);
  const { role, life } = cluster.server(3).view;
  assertEquals([shown(cluster.server(1).view.committedConfiguration), role, life > 0], [
    "1 2 3",
    "follower",
    true,
  ]);
});

Deno.test("one that is told of a life after its removal forgets that removal: the next has to be committed too", () => {
  const server = new TestServer(4, [1, 2, 3, 4]);
  const removal = appendRequest({ term: 1, entries: [membersEntry(1, 1, VOTERS)], leaderCommit: 1 });
  server.receiveDurably(1, removal);
  server.receiveDurably(1, { type: "LifeNotice", term: 1, life: 2, hasForgotten: false });
  const { part } = server.view;
  assert(part.name === "rejoining");
  const { round } = part;
  const begun = (member: Member) => member.id === 4 ? { ...member, life: 3, admission: round } : member;
  const committed = membersAt(3, 1, VOTERS, [4]);
  const configurations = [{ ...committed, members: committed.members.map(begun) }];
  server.receiveDurably(1, rejoinResponse({ term: 1, round, isAdmitted: true, life: 3, configurations }));
  const entries = [
    membersEntry(2, 1, VOTERS, [4]),
    membersEntry(3, 1, VOTERS, [4], begun),
    membersEntry(4, 1, VOTERS),
  ];
  server.receiveDurably(1, { ...removal, prevLogIndex: 1, prevLogTerm: 1, entries, leaderCommit: 3 });
  assertEquals([server.view.life, server.view.lastLogIndex], [3, 4]);
  for (let timeouts = 0; timeouts < 3; timeouts++) server.wait(ELECTION_MAX_MS);
  assertEquals(eventsOf(server.settle(), "removed"), []);
});
