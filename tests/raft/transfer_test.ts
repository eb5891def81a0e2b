/** Leadership transfer (thesis §3.10). */
import { assert, assertEquals } from "@std/assert";
import type { PeerMessage } from "../../packraft/mod.ts";
import { createRoleReason } from "../../src/raft/role_reasons.ts";
import type { NodeId, Ready } from "../../src/raft/mod.ts";
import { RaftCluster } from "./cluster.ts";
import {
  acknowledge,
  createLeader,
  createSettledLeader,
  ELECTION_MAX_MS,
  HEARTBEAT_MS,
  initialConfiguration,
  TestServer,
} from "../support/raft/harness.ts";
import { deregister, formatMemberIds } from "./members.ts";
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
} from "../support/raft/messages.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/transfer.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const VOTERS = [1, 2, 3];
const TIMEOUT_NOW: PeerMessage = { type: "TimeoutNowRequest", term: 2 };

function settledLeader(voters: readonly number[] = VOTERS, learners: readonly number[] = []): TestServer {
  return createSettledLeader(voters, 2, [], { configuration: initialConfiguration(voters, learners) });
}

function timeoutNowTargets(ready: Ready): NodeId[] {
  return findSent(ready, "TimeoutNowRequest").map(({ to }) => to);
}

/** Requests a transfer and returns the rejection, if any. */
function rejection(leader: TestServer, to: NodeId): string | undefined {
  leader.transfer(7, to);
  const [rejected] = leader.settle().rejected;
  return rejected === undefined ? undefined : `${rejected.reason}: ${rejected.detail}`;
}

/** Advances time while `followers` acknowledge heartbeats. */
function advanceTime(leader: TestServer, ms: number, followers: readonly NodeId[] = [2, 3]): Ready[] {
  const readies: Ready[] = [];
  for (let passed = 0; passed < ms; passed += HEARTBEAT_MS) {
    leader.wait(HEARTBEAT_MS);
    readies.push(leader.settle());
    for (const from of followers) readies.push(acknowledge(leader, from));
  }
  return readies;
}

Deno.test("thesis §3.10 a caught-up target is sent TimeoutNow immediately", () => {
  const leader = settledLeader();
  leader.transfer(7, 3);
  const ready = leader.settle();
  assertEquals<unknown>(findSent(ready, "TimeoutNowRequest"), toEach([3], TIMEOUT_NOW));
  assertEquals(findEvents(ready, "transferStarted"), [{ kind: "transferStarted", to: 3 }]);
  assertEquals(leader.view.role, "leader", "it leads until it sees a higher term");
});

Deno.test("thesis §3.10 TimeoutNow waits until the target is caught up and the whole log is committed", () => {
  const leader = settledLeader([1, 2, 3, 4, 5]);
  leader.propose(1);
  leader.transfer(7, 3);
  assertEquals(timeoutNowTargets(leader.settle()), []);
  assertEquals(timeoutNowTargets(acknowledge(leader, 3)), [], "two of five have it");
  assertEquals(timeoutNowTargets(acknowledge(leader, 2)), [3]);

  const behind = settledLeader();
  behind.propose(1);
  behind.settle();
  acknowledge(behind, 2);
  behind.transfer(7, 3);
  assertEquals(
    [behind.view.commitIndex, timeoutNowTargets(behind.settle())],
    [2, []],
    "node 3 could not win",
  );
  assertEquals(timeoutNowTargets(acknowledge(behind, 3)), [3]);
});

Deno.test("TimeoutNow is retried once per heartbeat", () => {
  const leader = settledLeader();
  leader.transfer(7, 3);
  leader.settle();
  assertEquals(timeoutNowTargets(acknowledge(leader, 2)), []);
  const times = advanceTime(leader, 5 * HEARTBEAT_MS).flatMap(timeoutNowTargets);
  assertEquals(times, [3, 3, 3, 3, 3]);
});

Deno.test("during a transfer the leader rejects commands but serves reads", () => {
  const leader = settledLeader();
  leader.transfer(7, 3);
  leader.settle();
  leader.propose(8);
  leader.read(70);
  assertEquals(leader.settle().rejected, [{ token: 8, reason: "transferring" }]);
  acknowledge(leader, 2);
  assertEquals([leader.view.lastLogIndex, leader.reads], [1, [70]]);
});

Deno.test("a transfer is aborted after an election timeout, and the leader resumes", () => {
  const leader = settledLeader();
  leader.transfer(7, 3);
  leader.settle();
  const readies = advanceTime(leader, ELECTION_MAX_MS + HEARTBEAT_MS);
  const reason = String(readies.flatMap(({ rejected }) => rejected)[0]?.detail);
  golden("election-timeout", reason);
  assertEquals(readies.flatMap(({ rejected }) => rejected), [{
    token: 7,
    reason: "failedPrecondition",
    code: "transferTimeout",
    detail: reason,
    mayStillSucceed: true,
  }]);
  assertEquals(readies.flatMap((ready) => findEvents(ready, "transferFailed")), [
    { kind: "transferFailed", to: 3, reason },
  ]);
  leader.propose(9);
  assertEquals(leader.settle().accepted.map(({ token }) => token), [9]);
});

Deno.test("a timed-out transfer reports that the target did not catch up", () => {
  const leader = settledLeader();
  leader.propose(1);
  leader.settle();
  leader.transfer(7, 3);
  for (let passed = 0; passed <= ELECTION_MAX_MS + HEARTBEAT_MS; passed += HEARTBEAT_MS) {
    acknowledge(leader, 2);
    acknowledge(leader, 3, 1);
    leader.wait(HEARTBEAT_MS);
    const [rejected] = leader.settle().rejected;
    if (rejected !== undefined) {
      golden("catch-up-timeout", String(rejected.detail));
      return;
    }
  }
  throw new Error("the transfer never timed out");
});

Deno.test("a transfer to an ineligible target is rejected immediately", () => {
  const leader = settledLeader(VOTERS, [4]);
  golden("non-member", String(rejection(leader, 9)));
  golden("learner", String(rejection(leader, 4)));
  advanceTime(leader, ELECTION_MAX_MS + HEARTBEAT_MS, [2]);
  golden("unreachable", String(rejection(leader, 3)));
  assertEquals(leader.view.role, "leader");
});

Deno.test("a transfer is rejected by a non-leader and by a single node", () => {
  const follower = new TestServer(1, VOTERS);
  follower.transfer(7, 2);
  assertEquals(follower.take().rejected, [{ token: 7, reason: "notLeader" }]);
  const alone = new TestServer(1, [1]);
  alone.wait(0);
  alone.settle();
  golden("no-target", String(rejection(alone, 0)));
});

Deno.test("a transfer to the current leader succeeds immediately", () => {
  const leader = settledLeader();
  leader.transfer(7, 1);
  assertReady(leader.take(), { transferred: [{ token: 7, leader: 1 }] });
});

Deno.test("target 0 selects the most up-to-date reachable voter", () => {
  const leader = settledLeader([1, 2, 3, 4, 5], [6]);
  leader.propose(1);
  leader.settle();
  acknowledge(leader, 6); // a learner
  acknowledge(leader, 4);
  acknowledge(leader, 3, 1);
  leader.transfer(7, 0);
  assertEquals(findEvents(leader.settle(), "transferStarted").map(({ to }) => to), [4]);

  const another = settledLeader([1, 2, 3, 4, 5]);
  another.propose(1);
  another.settle();
  acknowledge(another, 4);
  advanceTime(another, 2 * ELECTION_MAX_MS, [2, 3]);
  another.transfer(7, 0);
  const [started] = findEvents(another.settle(), "transferStarted");
  assert(started?.to === 2 || started?.to === 3, "node 4 is unreachable by now");
});

Deno.test("target 0 avoids a voter with no recent digest, which indicates an apply backlog", () => {
  const leader = settledLeader();
  advanceTime(leader, 2 * ELECTION_MAX_MS);
  leader.receiveDurably(3, appendResponse({ term: 2, matchIndex: 1, digestIndex: 1 }));
  leader.transfer(7, 0);
  assertEquals(timeoutNowTargets(leader.settle()), [3]);
});

Deno.test("a concurrent request joins the transfer if its target matches, and is rejected otherwise", () => {
  const leader = settledLeader();
  leader.transfer(7, 3);
  leader.settle();
  leader.transfer(8, 3);
  leader.transfer(9, 0);
  leader.transfer(10, 2);
  const { rejected } = leader.settle();
  const detail = String(rejected[0]?.detail);
  assertEquals(rejected, [{ token: 10, reason: "failedPrecondition", code: "transferInProgress", detail }]);
  golden("other-transfer", detail);
  leader.receiveDurably(3, voteRequest(3, 1, 2, true));
  const ready = leader.receiveDurably(3, appendRequest({ term: 3, prevLogIndex: 1, prevLogTerm: 2 }));
  assertEquals(ready.transferred, [7, 8, 9].map((token) => ({ token, leader: 3 })));
});

Deno.test("a transfer reports the next leader, even if that is not the target", () => {
  const leader = settledLeader();
  leader.transfer(7, 3);
  leader.settle();
  const ready = leader.receiveDurably(2, appendRequest({ term: 5, prevLogIndex: 1, prevLogTerm: 2 }));
  assertEquals(ready.transferred, [{ token: 7, leader: 2 }]);
});

Deno.test("a transfer reports the old leader if it is re-elected", () => {
  const leader = settledLeader();
  leader.transfer(7, 3);
  leader.settle();
  leader.receiveDurably(3, voteRequest(3, 1, 2, true));
  assertEquals(leader.view.role, "follower");
  leader.waitForWake();
  leader.settle();
  leader.receiveDurably(2, preVoteResponse(3, 4));
  const ready = leader.receiveDurably(2, voteResponse(4));
  assertEquals([leader.view.role, ready.transferred], ["leader", [{ token: 7, leader: 1 }]]);
});

// ----------------------------------------------------------------------------------- transfer target

/** Node 3, which has just received a heartbeat from leader 1 in term 2. */
function follower(): TestServer {
  const server = new TestServer(3, VOTERS, { entries: logOf(1), hardState: { currentTerm: 2, votedFor: 1 } });
  server.receiveDurably(1, appendRequest({ term: 2, prevLogIndex: 1, prevLogTerm: 1, leaderCommit: 1 }));
  return server;
}

Deno.test("TimeoutNow skips PreVote and sets isTransfer on the vote requests", () => {
  const server = follower();
  const ready = server.receive(1, TIMEOUT_NOW);
  assertEquals(findEvents(ready, "role").map(({ to, reason }) => [to, reason]), [[
    "candidate",
    createRoleReason("transfer", 1),
  ]]);
  assertEquals(findSent(ready, "RequestVoteRequest"), [], "its own vote is not durable yet");
  const requests = findSent(server.settle(), "RequestVoteRequest");
  assertEquals(requests, [1, 2].map((to) => ({ to, message: voteRequest(3, 1, 1, true) })));
});

Deno.test("followers and the leader grant a transfer vote although the leader is alive", () => {
  const voter = follower();
  const granted = voter.receiveDurably(2, voteRequest(3, 1, 1, true));
  assertEquals(granted.messages, toEach([2], voteResponse(3)));
  const leader = settledLeader();
  const ready = leader.receiveDurably(3, voteRequest(3, 1, 2, true));
  assertEquals([ready.messages, leader.view.role], [toEach([3], voteResponse(3)), "follower"]);
});

Deno.test("a transfer vote is still rejected for an outdated log, a second candidate or an unknown node", () => {
  const leader = createLeader(VOTERS, 2, logOf(1, 1));
  const rejected = (voter: TestServer, from: NodeId, request = voteRequest(3, 1, 1, true)) =>
    findSent(voter.receiveDurably(from, request), "RequestVoteResponse").map(({ message }) =>
      message.rejection
    );
  assertEquals(rejected(leader, 3), ["logBehind"]);
  const voter = follower();
  assertEquals(rejected(voter, 2), ["none"]);
  assertEquals(rejected(voter, 1), ["alreadyVoted"]);
  const other = follower();
  assertEquals([rejected(other, 9), other.view.currentTerm], [["leaderAlive"], 2]);
});

Deno.test("ordinary votes and pre-votes are rejected while the leader is alive", () => {
  const voter = follower();
  assertEquals(
    [voteRequest(3, 9, 2), preVoteRequest(3, 9, 2)].map((request) => {
      const [response] = voter.receiveDurably(2, request).messages;
      assert(
        response?.message.type === "PreVoteResponse" || response?.message.type === "RequestVoteResponse",
      );
      return response.message.rejection;
    }),
    ["leaderAlive", "leaderAlive"],
  );
  assertEquals(voter.view.currentTerm, 2);
});

Deno.test("TimeoutNow is ignored in a stale term, and by leaders and candidates", () => {
  const server = follower();
  server.receiveDurably(2, appendRequest({ term: 4, prevLogIndex: 1, prevLogTerm: 1 }));
  const candidate = follower();
  candidate.receiveDurably(1, TIMEOUT_NOW);
  const before = candidate.view.currentTerm;
  for (const [one, from] of [[server, 1], [candidate, 1], [settledLeader(), 2]] as const) {
    golden(
      "not-from-leader",
      findEvents(one.receiveDurably(from, TIMEOUT_NOW), "ignored").map((event) => event.reason),
    );
  }
  assertEquals([server.view.role, candidate.view.currentTerm], ["follower", before]);
});

Deno.test("TimeoutNow is accepted only from the current leader", () => {
  const server = new TestServer(3, VOTERS, {
    entries: logOf(1),
    hardState: { currentTerm: 2, votedFor: 0 },
  });
  const reasons = (from: number) =>
    findEvents(server.receiveDurably(from, TIMEOUT_NOW), "ignored").map(({ reason }) => reason);
  golden("not-from-leader", reasons(1));
  server.receiveDurably(1, appendRequest({ term: 2, prevLogIndex: 1, prevLogTerm: 1 }));
  golden("not-from-leader", reasons(2));
  assertEquals([server.view.role, server.view.leader, server.view.currentTerm], ["follower", 1, 2]);
  assertEquals(reasons(1), []);
  assertEquals(server.view.role, "candidate");
});

// ------------------------------------------------------------------------------------------- cluster

Deno.test("a transfer waits for no timer and loses no entries", () => {
  const cluster = new RaftCluster(5);
  const leader = cluster.elect(1);
  cluster.heartbeat(1);
  cluster.commit(1, 1);
  leader.transfer(7, 4);
  const transferred: Ready["transferred"][number][] = [];
  for (let rounds = 0; rounds < 10; rounds++) {
    for (const server of cluster.alive) {
      const ready = server.settle();
      transferred.push(...ready.transferred);
      cluster.send(server.id, ready.messages);
    }
    for (const packet of cluster.packets.splice(0)) cluster.deliver(packet);
  }
  assertEquals([cluster.leaders, transferred], [[4], [{ token: 7, leader: 4 }]]);
  assertEquals(cluster.server(4).view.currentTerm, 2);
  cluster.commit(4, 2);
  assertEquals(cluster.server(4).view.commitIndex, 4);
});

Deno.test("a transfer survives a lost TimeoutNow, and the leader resumes if the target is down", () => {
  const cluster = new RaftCluster(3);
  const leader = cluster.elect(1);
  cluster.heartbeat(1);
  leader.transfer(7, 2);
  leader.settle(); // drop its messages
  cluster.heartbeat(1);
  assertEquals(cluster.leaders, [2]);

  const second = cluster.server(2);
  cluster.heartbeat(2);
  cluster.crash(3);
  second.transfer(8, 3);
  cluster.wait(2 * ELECTION_MAX_MS);
  cluster.commit(2, 9);
  assertEquals([cluster.leaders, second.view.currentTerm], [[2], 2]);
});

Deno.test("a pending transfer gets a result if the leader is removed in the meantime", () => {
  const leader = settledLeader();
  leader.changeMembers(1, deregister(1));
  leader.settle();
  leader.transfer(7, 2);
  assertEquals([leader.settle().rejected, formatMemberIds(leader.view.configuration)], [[], "2 3"]);
  const readies = [acknowledge(leader, 2), acknowledge(leader, 3)];
  assertEquals(leader.view.role, "follower");
  leader.wait(2 * ELECTION_MAX_MS);
  readies.push(leader.settle());
  // The next leader never contacts the removed node.
  const results = readies.flatMap(({ transferred, rejected }) => [...transferred, ...rejected]);
  assertEquals(results.map(({ token }) => token), [7]);
});
