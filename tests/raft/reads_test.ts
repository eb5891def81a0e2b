import { assert, assertEquals } from "@std/assert";
import type { Entry, Ready } from "../../src/raft/mod.ts";
import { RaftCluster } from "./cluster.ts";
import {
  createLeader,
  createSettledLeader,
  ELECTION_MAX_MS,
  ELECTION_MIN_MS,
  HEARTBEAT_MS,
  TestServer,
} from "../support/raft/harness.ts";
import {
  appendRequest,
  appendResponse,
  assertOnlyIgnored,
  assertReady,
  findSent,
  logOf,
  toEach,
} from "../support/raft/messages.ts";
import { goldenFile } from "../support/golden.ts";
import expected from "./testdata/reads.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const VOTERS = [1, 2, 3];
const FIVE = [1, 2, 3, 4, 5];

/** A leader of term 2 that has committed and applied its no-op, the last entry of its log. */
function settledLeader(voters: readonly number[], entries: readonly Entry[] = []): TestServer {
  return createSettledLeader(voters, 2, entries);
}

/** The distinct read rounds in the AppendEntries requests sent. */
function sentRounds(ready: Ready): number[] {
  return [...new Set(findSent(ready, "AppendEntriesRequest").map(({ message }) => message.readRound))];
}

function roundAck(readRound: number, matchIndex = 1) {
  return appendResponse({ term: 2, matchIndex, prevLogIndex: matchIndex, readRound });
}

Deno.test("thesis §6.4 a read starts a heartbeat round and is served once a quorum acknowledges it", () => {
  const leader = settledLeader(FIVE);
  leader.read(70);
  assertReady(leader.take(), {
    messages: toEach(
      [2, 3, 4, 5],
      appendRequest({ term: 2, prevLogIndex: 1, prevLogTerm: 2, leaderCommit: 1, readRound: 1 }),
    ),
  });
  assertReady(leader.receive(2, roundAck(1)), {});
  assertReady(leader.receive(3, roundAck(1)), { reads: [70] });
  assertReady(leader.receive(4, roundAck(1)), {});
});

Deno.test("thesis §6.4 duplicate acknowledgements count once", () => {
  const leader = settledLeader(FIVE);
  leader.read(70);
  leader.take();
  for (let copies = 0; copies < 4; copies++) assertReady(leader.receive(2, roundAck(1)), {});
});

Deno.test("§8 a new leader serves no read before an entry of its own term is committed", () => {
  const leader = createLeader(VOTERS, 2, logOf(1, 1));
  leader.read(70);
  assertReady(leader.take(), {}); // no round starts until the commit index is known
  leader.wait(HEARTBEAT_MS);
  assertEquals(sentRounds(leader.settle()), [1]);
  const ready = leader.receive(2, appendResponse({ term: 2, matchIndex: 3, prevLogIndex: 2 }));
  assertEquals([leader.view.commitIndex, ready.reads, sentRounds(ready)], [3, [], [2]]);
  leader.receive(2, roundAck(2, 3));
  assertEquals(leader.reads, [], "confirmed, but the read index is not applied");
  leader.finishApply();
  assertEquals(leader.take().reads, [70]);
});

Deno.test("thesis §6.4 a read waits until its read index is applied", () => {
  const leader = settledLeader(VOTERS);
  leader.propose(1);
  leader.settle();
  leader.receive(2, roundAck(0, 2)); // commits entry 2 without applying it
  leader.read(70);
  leader.take();
  assertReady(leader.receive(2, roundAck(1, 2)), {});
  leader.finishApply();
  assertReady(leader.take(), { reads: [70] });
});

Deno.test("thesis §6.4 a read does not wait for later commits", () => {
  const leader = settledLeader(VOTERS);
  leader.read(70);
  leader.propose(1);
  leader.settle();
  leader.receive(2, roundAck(0, 2));
  assertEquals([leader.view.commitIndex, leader.view.lastApplied], [2, 1]);
  assertEquals(leader.receive(3, roundAck(1)).reads, [70]);
});

Deno.test("thesis §6.4 a response to an earlier round does not confirm a read", () => {
  const leader = settledLeader(VOTERS);
  leader.read(70);
  leader.take();
  leader.receive(2, roundAck(1));
  assertEquals(leader.reads, [70]);
  leader.read(71);
  assertEquals(sentRounds(leader.take()), [2]);
  for (const from of [2, 3]) assertReady(leader.receive(from, roundAck(1)), {}); // delayed or repeated
  assertReady(leader.receive(3, roundAck(2)), { reads: [71] });
});

Deno.test("thesis §6.4 a heartbeat sent before a read arrived does not confirm it", () => {
  const leader = settledLeader(VOTERS);
  leader.wait(HEARTBEAT_MS);
  leader.take();
  leader.read(70);
  leader.take();
  for (const from of [2, 3]) assertReady(leader.receive(from, roundAck(0)), {});
});

Deno.test("thesis §6.4 reads that arrive during a round are batched into the next", () => {
  const leader = settledLeader(VOTERS);
  leader.read(70);
  leader.read(71);
  assertEquals(sentRounds(leader.take()), [1]);
  leader.read(72);
  leader.read(73);
  assertReady(leader.take(), {});
  const ready = leader.receive(2, roundAck(1));
  assertEquals([ready.reads, sentRounds(ready)], [[70, 71], [2]]);
  assertEquals(leader.receive(3, roundAck(2)).reads, [72, 73]);
});

Deno.test("thesis §6.4 a response to a later round also confirms earlier reads", () => {
  const leader = settledLeader(FIVE);
  leader.read(70);
  leader.take();
  leader.receive(2, roundAck(1));
  leader.wait(HEARTBEAT_MS);
  assertEquals(sentRounds(leader.take()), [2], "the next heartbeat starts a new round");
  assertEquals(leader.receive(5, roundAck(2)).reads, [70]);
});

Deno.test("thesis §6.4 a log mismatch response still confirms leadership", () => {
  const leader = settledLeader(VOTERS, logOf(1, 1));
  leader.read(70);
  leader.take();
  const rejection = { success: false, prevLogIndex: 3, conflictTerm: 1, conflictIndex: 2, readRound: 1 };
  assertEquals(leader.receive(3, appendResponse({ term: 2, ...rejection })).reads, [70]);
});

Deno.test("thesis §6.4 a response with another term or an unknown round does not confirm a read", () => {
  const leader = settledLeader(VOTERS);
  leader.read(70);
  leader.take();
  assertReady(
    leader.receive(2, appendResponse({ term: 2, requestTerm: 1, matchIndex: 1, readRound: 1 })),
    {},
  );
  golden("unknown-read-round", assertOnlyIgnored(leader.receive(2, roundAck(9)), 2, "AppendEntriesResponse"));
});

Deno.test("thesis §6.4 the read round piggybacks on requests with entries", () => {
  const leader = settledLeader(VOTERS);
  leader.read(70);
  leader.take();
  leader.propose(1);
  assertEquals(sentRounds(leader.take()), [1]);
  assertEquals(leader.receive(3, roundAck(1, 1)).reads, [70]);
});

Deno.test("thesis §6.4 a deposed leader rejects pending reads at every stage", () => {
  const leader = settledLeader(VOTERS);
  leader.propose(1);
  leader.settle();
  leader.receive(2, roundAck(0, 2));
  leader.read(70); // will be confirmed but not applied
  leader.take();
  leader.receive(2, roundAck(1, 2));
  leader.read(71); // will be awaiting confirmation
  leader.take();
  leader.read(72); // will be queued for the next round
  const ready = leader.receive(3, appendRequest({ term: 3 }));
  assertEquals(ready.rejected, [72, 71, 70].map((token) => ({ token, reason: "leadershipLost" })));
  leader.finishApply();
  leader.receive(3, roundAck(2, 2));
  assertEquals([leader.settle().reads, leader.reads], [[], []]);
});

Deno.test("thesis §6.4 a non-leader rejects reads immediately", () => {
  const server = new TestServer(1, VOTERS);
  server.read(70);
  assertReady(server.take(), { rejected: [{ token: 70, reason: "notLeader" }] });
  server.waitForWake();
  server.take();
  server.read(71);
  assertReady(server.take(), { rejected: [{ token: 71, reason: "notLeader" }] });
});

Deno.test("thesis §6.4 a single node serves a read once the commit index is applied", () => {
  const server = new TestServer(1, [1]);
  server.wait(0);
  server.settle();
  server.read(70);
  assertReady(server.take(), { reads: [70] });
  server.propose(1);
  server.take();
  server.finishWrite();
  server.read(71);
  assertEquals(server.take().reads, [], "the command is committed and not applied yet");
  server.finishApply();
  assertReady(server.take(), { reads: [71] });
});

Deno.test("§8 a partitioned stale leader never serves a read, and eventually rejects it", () => {
  const cluster = new RaftCluster(5);
  const old = cluster.elect(1);
  cluster.heartbeat(1);
  cluster.partition([1, 2], [3, 4, 5]);
  for (const id of [4, 5]) cluster.server(id).wait(ELECTION_MIN_MS);
  cluster.server(3).waitForWake();
  cluster.run();
  cluster.commit(3, 1, "new");
  assertEquals(cluster.leaders, [1, 3]);
  old.read(70);
  cluster.run();
  cluster.heartbeat(1);
  assertEquals(old.reads, [], "nodes 1 and 2 are not a quorum");
  cluster.server(3).read(71);
  cluster.run();
  assertEquals(cluster.server(3).reads, [71]);
  old.wait(ELECTION_MAX_MS + HEARTBEAT_MS);
  assertEquals(old.settle().rejected, [{ token: 70, reason: "leadershipLost" }]);
});

Deno.test("thesis §6.4 a batch of reads costs no disk write and one round trip per follower", () => {
  const cluster = new RaftCluster(3);
  const leader = cluster.elect(1);
  cluster.heartbeat(1);
  cluster.delivered.clear();
  const written = leader.disk.entries.length;
  for (let token = 1; token <= 100; token++) leader.read(token);
  cluster.run();
  assertEquals(leader.reads.length, 100);
  assertEquals(leader.disk.entries.length, written);
  assertEquals(Object.fromEntries(cluster.delivered), { AppendEntriesRequest: 2, AppendEntriesResponse: 2 });
});

Deno.test("thesis §6.4 continuous reads do not starve heartbeats or CheckQuorum", () => {
  const cluster = new RaftCluster(3);
  const leader = cluster.elect(1);
  cluster.heartbeat(1);
  for (const id of [2, 3]) cluster.crash(id);
  for (let token = 1; leader.view.role === "leader"; token++) {
    assert(token < ELECTION_MAX_MS + 2 * HEARTBEAT_MS, "still the leader without a quorum");
    leader.read(token);
    leader.wait(1);
    leader.settle();
  }
  assertEquals(leader.reads, []);
});

Deno.test("thesis §6.4 a follower echoes the round on a log mismatch, but not to a stale leader", () => {
  const server = new TestServer(1, VOTERS, {
    entries: logOf(1),
    hardState: { currentTerm: 2, votedFor: 0 },
  });
  const rounds = [2, 1].map((term) => {
    const request = appendRequest({ term, prevLogIndex: 9, prevLogTerm: 1, readRound: 5 });
    return findSent(server.receiveDurably(2, request), "AppendEntriesResponse")
      .map(({ message }) => [message.success, message.readRound]);
  });
  assertEquals(rounds, [[[false, 5]], [[false, 0]]]);
});

Deno.test("thesis §6.4 a read's round does not wait for the fsync of a concurrent command", () => {
  const leader = settledLeader(VOTERS);
  leader.read(70);
  leader.propose(1);
  const sent = findSent(leader.take(), "AppendEntriesRequest");
  assertEquals(sent.map(({ to, message }) => [to, message.readRound, message.entries.length]), [
    [2, 1, 0],
    [3, 1, 0],
    [2, 1, 1],
    [3, 1, 1],
  ]);
});

Deno.test("thesis §6.4 a delayed response does not lower a follower's acknowledged round", () => {
  const leader = settledLeader(FIVE);
  leader.read(70);
  leader.take();
  for (const from of [2, 3]) leader.receive(from, roundAck(1));
  leader.read(71);
  leader.take();
  leader.receive(4, roundAck(2));
  leader.receive(4, roundAck(1));
  assertReady(leader.receive(5, roundAck(2)), { reads: [71] });
});

Deno.test("thesis §6.4 a server in a later term does not confirm a round", () => {
  const server = new TestServer(2, VOTERS, { hardState: { currentTerm: 5, votedFor: 0 } });
  const ready = server.receive(1, appendRequest({ term: 4, readRound: 7 }));
  assertEquals(
    findSent(ready, "AppendEntriesResponse").map(({ message }) => [message.term, message.readRound]),
    [
      [5, 0],
    ],
  );
});
