/** The adaptive election timeout (src/raft/time/election_timeout.ts). */
import { assert, assertEquals } from "@std/assert";
import { ElectionTimeout } from "../../../src/raft/time/election_timeout.ts";
import {
  acknowledge,
  createSettledLeader,
  ELECTION_MAX_MS,
  HEARTBEAT_MS,
  TestServer,
} from "../../support/raft/harness.ts";
import { appendRequest, findEvents, findSent, rejoinResponse } from "../../support/raft/messages.ts";
import { RejoinFixture } from "../rejoin/fixture.ts";

const VOTERS = [1, 2, 3];
const GRANTED = { requestTerm: 1, voteGranted: true, rejection: "none", configurationIndex: 0 } as const;

/** A candidate whose vote is not durable yet. */
function candidate(): TestServer {
  const server = new TestServer(1, VOTERS);
  server.waitForWake();
  server.receive(2, { type: "PreVoteResponse", term: 0, ...GRANTED });
  return server;
}

function scale(server: TestServer): number {
  return server.view.electionTimeoutMs / ELECTION_MAX_MS;
}

Deno.test("the timeout doubles up to a cap, and shrinks to what the last calm period needed", () => {
  const timeout = new ElectionTimeout({ min: 225, max: 270 });
  for (let count = 0; count < 10; count++) timeout.lengthen(0);
  assertEquals([timeout.minMs, timeout.maxMs], [7_200, 8_640]);
  const delays = [[600, 19_000], [80, 20_000], [80, 39_000], [80, 40_000], [60_000, 100_000]] as const;
  assertEquals(delays.map(([delayMs, atMs]) => (timeout.recordDelay(delayMs, atMs), timeout.minMs)), [
    7_200,
    900,
    900,
    225,
    225,
  ]);
});

Deno.test("unanswered pre-votes do not lengthen the timeout", () => {
  const server = new TestServer(1, VOTERS);
  for (let count = 0; count < 5; count++) server.waitForWake();
  assertEquals([server.view.role, scale(server)], ["preCandidate", 1]);
});

Deno.test("an election does not time out before the candidate's own vote is durable", () => {
  const server = candidate();
  for (let count = 0; count < 5; count++) server.waitForWake();
  assertEquals([server.view.role, server.view.currentTerm], ["candidate", 1]);
});

Deno.test("the timeout doubles each time it elapses while a vote is being written", () => {
  const server = candidate();
  for (const expected of [2, 4, 8]) {
    server.wait(scale(server) * ELECTION_MAX_MS);
    assertEquals([server.view.role, scale(server)], ["candidate", expected]);
  }
});

Deno.test("an election that times out lengthens the timeout, and a late vote still wins it", () => {
  const server = candidate();
  server.settle();
  for (let count = 0; count < 2; count++) server.waitForWake();
  assertEquals([server.view.role, scale(server)], ["preCandidate", 2]);
  server.receive(2, { type: "RequestVoteResponse", candidateIncarnation: 0, term: 1, ...GRANTED });
  assertEquals([server.view.role, server.view.currentTerm], ["leader", 1]);
});

Deno.test("a sole voter that lost its disk hears from a forgotten peer whose timeout is lengthened", () => {
  const peer = new TestServer(2, [1, 2]);
  while (scale(peer) < 16) {
    peer.wait(peer.view.electionTimeoutMs);
    peer.receiveDurably(1, appendRequest({ term: 1 }));
  }
  // Cover starts both before and after the peer's election timeout.
  for (let start = 0; start < 12; start++) {
    const wiped = new RejoinFixture("empty", { voters: [1] });
    while (wiped.nowMs < 2 * ELECTION_MAX_MS) {
      wiped.wait(peer.nextWakeMs() - peer.nowMs);
      peer.waitForWake();
      for (const { message } of peer.settle().messages) wiped.receive(2, message);
    }
    assertEquals([wiped.view.role, peer.view.currentTerm], ["rejoining", 1]);
  }
});

Deno.test("a failover lengthens the timeout only if the old leader turns out to be alive", () => {
  const server = new TestServer(1, VOTERS);
  server.receiveDurably(2, appendRequest({ term: 1 }));
  server.waitForWake();
  server.receiveDurably(3, appendRequest({ term: 2 }));
  assertEquals(scale(server), 1);
  server.receiveDurably(2, appendRequest({ term: 1 }));
  assertEquals(scale(server), 2);
});

Deno.test("a steady stream of reads does not keep a transfer from timing out", () => {
  const leader = createSettledLeader(VOTERS, 1, []);
  leader.transfer(1, 3);
  let hasFailed = false;
  for (let token = 2; token < 100; token++) {
    leader.wait(HEARTBEAT_MS / 3);
    leader.read(token);
    hasFailed ||= findEvents(leader.take(), "transferFailed").length > 0;
    acknowledge(leader, 2);
  }
  assert(hasFailed);
});

Deno.test("a leader's lengthened timeout does not make a rejoining node look like a duplicate", () => {
  const leader = createSettledLeader(VOTERS, 1, []);
  for (let count = 0; count < 4; count++) {
    leader.step({ kind: "time", nowMs: leader.nowMs, stalledMs: 5_000 });
  }
  assertEquals(scale(leader), 16);
  leader.wait(4 * ELECTION_MAX_MS);
  const ready = leader.receiveDurably(3, {
    type: "RejoinRequest",
    term: 0,
    round: 7,
    responseTerm: 0,
    readRound: 0,
  });
  assertEquals(findSent(ready, "RejoinResponse").map(({ message }) => message.isDuplicate), [false]);
});

Deno.test("a new node whose first write is slow sends no request with term 0", () => {
  const node = new RejoinFixture("empty");
  node.respond(2, 0, "empty");
  const message = rejoinResponse({ term: 0, round: node.round, diskState: "empty" });
  node.server.step({ kind: "message", from: 3, message });
  const sent = Array.from({ length: 4 }, () => node.wait(ELECTION_MAX_MS)).flat();
  assertEquals(node.server.electionTimeoutMs, 2 * ELECTION_MAX_MS);
  assertEquals(
    new Set(sent.filter(({ type }) => type === "PreVoteRequest").map(({ term }) => term)),
    new Set([1]),
  );
});

Deno.test("a follower has lost its leader after ten configured timeouts, or three lengthened ones", () => {
  for (const [lateHeartbeats, timeouts] of [[0, 10], [3, 3 * 8]] as const) {
    const follower = new TestServer(1, VOTERS);
    follower.receiveDurably(2, appendRequest({ term: 1 }));
    for (let count = 0; count < lateHeartbeats; count++) {
      follower.wait(follower.view.electionTimeoutMs);
      follower.receiveDurably(2, appendRequest({ term: 1 }));
    }
    follower.wait(ELECTION_MAX_MS * 10);
    assertEquals(follower.view.hasLostLeader, false);
    follower.wait(ELECTION_MAX_MS * (timeouts - 10));
    assertEquals(follower.view.isCutOff, lateHeartbeats > 0); // it never waits for more than 5 s
    follower.wait(1);
    assertEquals([follower.view.isCutOff, follower.view.hasLostLeader], [true, true]);
  }
});
