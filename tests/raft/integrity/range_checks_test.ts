/** Range checks on the terms, indexes and rounds in peer messages. */
import { assert, assertEquals } from "@std/assert";
import type { PeerMessage } from "../../../src/raft/mod.ts";
import { isPlausible, MAX_COUNTER } from "../../../src/raft/integrity/range_checks.ts";
import { formatReplicaEvent } from "../../../src/observability/log/message_format.ts";
import { RaftCluster } from "../cluster.ts";
import { RejoinFixture } from "../rejoin/fixture.ts";
import {
  createLeader,
  ELECTION_MAX_MS,
  initialConfiguration,
  TestServer,
} from "../../support/raft/harness.ts";
import {
  appendRequest,
  appendResponse,
  assertOnlyIgnored,
  findEvents,
  logOf,
  noop,
  preVoteRequest,
  preVoteResponse,
  voteRequest,
  voteResponse,
} from "../../support/raft/messages.ts";
import { goldenFile } from "../../support/golden.ts";
import expected from "./testdata/range_checks.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const VOTERS = [1, 2, 3];
const POISON = MAX_COUNTER - 2;

Deno.test("isPlausible() accepts every jump that a healthy cluster can make", () => {
  const recovery = 2 ** 32;
  assert(isPlausible(1_000_000, 0), "a node with an empty directory");
  assert(isPlausible(65_535 * recovery, 0), "a node joining a cluster that was recovered 65,535 times");
  assert(
    isPlausible(10_000_000_000, 12),
    "a node that missed 100 years of three elections per second",
  );
  for (const own of [0, 2 ** 47, 2 ** 48, 2 ** 48 + recovery, 2 ** 52]) {
    assert(isPlausible(own + 1, own) && isPlausible(own + recovery - 1, own), `${own}`);
  }
  assert(isPlausible(MAX_COUNTER, MAX_COUNTER - 1), "the maximum term is reachable by incrementing");
});

Deno.test("accumulated bit flips never push a counter beyond what an empty node accepts", () => {
  let number = 5;
  for (let flips = 0; flips < 200; flips++) {
    const larger = Array.from({ length: 53 }, (_, bit) => 2 ** bit)
      .filter((power) => Math.floor(number / power) % 2 === 0)
      .map((power) => number + power)
      .filter((flipped) => isPlausible(flipped, number));
    number = Math.max(number, ...larger);
    assert(isPlausible(number, 0), `${number} after ${flips} flips`);
  }
  assert(number < MAX_COUNTER / 30, "most of the counter range remains");
});

/** Messages paired with the name of their out-of-range field. */
const OUT_OF_RANGE: readonly [PeerMessage, string][] = [
  [appendRequest({ term: POISON }), "term"],
  [appendResponse({ term: POISON, requestTerm: 4 }), "term"],
  [voteRequest(POISON, 9, 9), "term"],
  [voteResponse(POISON), "term"],
  [preVoteRequest(POISON, 9, 9), "term"],
  [preVoteResponse(POISON, 5), "term"],
  [{ type: "TimeoutNowRequest", term: POISON }, "term"],
  [voteRequest(5, POISON, 4), "lastLogIndex"],
  [
    appendRequest({ term: 4, leaderCommit: POISON }),
    "leaderCommit",
  ],
  [appendRequest({ term: 4, readRound: POISON }), "readRound"],
];

for (const [message, field] of OUT_OF_RANGE) {
  Deno.test(`${message.type} with an out-of-range ${field} is ignored and reported`, () => {
    const server = new TestServer(1, VOTERS, {
      entries: logOf(1, 2, 2),
      hardState: { currentTerm: 4, votedFor: 2 },
    });
    server.receiveDurably(2, appendRequest({ term: 4, prevLogIndex: 3, prevLogTerm: 2, leaderCommit: 2 }));
    const ready = server.receiveDurably(2, message);
    golden(field, assertOnlyIgnored(ready, 2, message.type));
    assertEquals([server.view.currentTerm, server.view.leader, server.view.commitIndex], [4, 2, 2]);
  });
}

Deno.test("a rejoining node ignores out-of-range responses and accepts the next valid one", () => {
  const node = new RejoinFixture("empty");
  node.admit(2, POISON, 5);
  node.admit(2, 4, POISON);
  node.respond(2, 4, "intact", {
    configurations: [{ ...initialConfiguration(VOTERS), index: POISON, term: 1 }],
  });
  assertEquals([node.view.role, node.view.configuration.index], ["rejoining", 0]);
  node.admit(2, 4, 5);
  assertEquals([node.view.role, node.view.currentTerm, node.view.incarnation], ["follower", 4, 5]);
});

Deno.test("a cluster continues without a node whose term is corrupt, and both sides report it", () => {
  const cluster = new RaftCluster(
    3,
    (id) => id === 3 ? { hardState: { currentTerm: POISON, votedFor: 0 } } : {},
  );
  cluster.elect(1);
  cluster.wait(3_000);
  const [leader = 0] = cluster.leaders.filter((id) => id !== 3);
  cluster.commit(leader, 1);
  assertEquals(cluster.server(leader).view.commitIndex, cluster.server(leader).view.lastLogIndex);
  assert([1, 2].every((id) => cluster.server(id).view.currentTerm < 10));
  const events = cluster.findEvents("termOutOfRange");
  assertEquals(
    events.map(([by, event]) => [by, event.by]),
    [[3, leader]],
    "reported once, not per heartbeat",
  );
  assert(
    cluster.findEvents("ignored").some(([by, { from, reason }]) =>
      by !== 3 && from === 3 && reason.includes(`${cluster.server(3).view.currentTerm}`)
    ),
  );
});

Deno.test("at the maximum term a server stops campaigning, reports it once and keeps running", () => {
  const server = new TestServer(1, VOTERS, { hardState: { currentTerm: MAX_COUNTER, votedFor: 0 } });
  const events = [];
  for (let timeouts = 0; timeouts < 3; timeouts++) {
    server.waitForWake();
    events.push(...server.settle().events);
  }
  assertEquals(events, [{ kind: "counterExhausted", what: "term" }]);
  golden("last-term", formatReplicaEvent({ kind: "counterExhausted", what: "term" }));
  server.receiveDurably(2, appendRequest({ term: MAX_COUNTER, entries: [noop(1, 1)], leaderCommit: 1 }));
  const ready = server.receiveDurably(2, { type: "TimeoutNowRequest", term: MAX_COUNTER });
  golden("cannot-campaign", findEvents(ready, "ignored").map(({ reason }) => reason));
  assertEquals([server.view.role, server.view.currentTerm], ["follower", MAX_COUNTER]);
});

Deno.test("a leader elected in the maximum term can commit", () => {
  const leader = createLeader(VOTERS, MAX_COUNTER, logOf(1));
  leader.propose(1);
  assertEquals(leader.settle().accepted.length, 1);
  leader.receiveDurably(2, appendResponse({ term: MAX_COUNTER, matchIndex: 3, prevLogIndex: 2 }));
  assertEquals(leader.view.commitIndex, 3);
});

Deno.test("a node of a cluster restored at the maximum term reports that it cannot rejoin", () => {
  const node = new RejoinFixture("restored", { hardState: { currentTerm: MAX_COUNTER - 1, votedFor: 0 } });
  node.wait(ELECTION_MAX_MS);
  node.respond(2, MAX_COUNTER, "restored");
  node.respond(3, MAX_COUNTER, "restored");
  assertEquals(node.view.role, "rejoining");
  assertEquals(node.events.filter(({ kind }) => kind === "counterExhausted"), [{
    kind: "counterExhausted",
    what: "term",
  }]);
});
