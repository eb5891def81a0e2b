/** Numbers that no cluster can have come to (src/raft/integrity/range_checks.ts). */
import { assert, assertEquals } from "@std/assert";
import type { PeerMessage } from "../../../src/raft/mod.ts";
import { isBelievable, LAST_NUMBER } from "../../../src/raft/integrity/range_checks.ts";
import { sentenceOfEvent } from "../../../src/observability/log/message_format.ts";
import { TestCluster } from "../cluster.ts";
import { Forgetful } from "../forgetful.ts";
import { ELECTION_MAX_MS, leaderOf, membersOf, TestServer } from "../harness.ts";
import {
  appendRequest,
  appendResponse,
  assertOnlyIgnored,
  eventsOf,
  logOf,
  noop,
  preVoteRequest,
  preVoteResponse,
  voteRequest,
  voteResponse,
} from "../messages.ts";
import { goldenFile } from "../../../tools/golden.ts";
import expected from "./testdata/range_checks.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const VOTERS = [1, 2, 3];
const POISON = LAST_NUMBER - 2;

Deno.test("isBelievable() lets every jump pass that a healthy cluster makes, from any number on", () => {
  const recovery = 2 ** 32;
  assert(isBelievable(1_000_000, 0), "a node with an empty directory");
  assert(isBelievable(65_535 * recovery, 0), "one that joins a cluster that was recovered 65,535 times");
  assert(
    isBelievable(10_000_000_000, 12),
    "one that was away for a hundred years of three elections a second",
  );
  for (const own of [0, 2 ** 47, 2 ** 48, 2 ** 48 + recovery, 2 ** 52]) {
    assert(isBelievable(own + 1, own) && isBelievable(own + recovery - 1, own), `${own}`);
  }
  assert(isBelievable(LAST_NUMBER, LAST_NUMBER - 1), "the last term can be come to, by counting");
});

Deno.test("flipped bits, however many, never carry a number to where a node with an empty directory would not hear of it", () => {
  let number = 5;
  for (let flips = 0; flips < 200; flips++) {
    const larger = Array.from({ length: 53 }, (_, bit) => 2 ** bit)
      .filter((power) => Math.floor(number / power) % 2 === 0)
      .map((power) => number + power)
      .filter((flipped) => isBelievable(flipped, number));
    number = Math.max(number, ...larger);
    assert(isBelievable(number, 0), `${number} after ${flips} flips`);
  }
  assert(number < LAST_NUMBER / 30, "almost all numbers are left");
});

/** One of each kind, with a number that is absurd in each field that has one. */
const ABSURD: readonly [PeerMessage, string][] = [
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

for (const [message, field] of ABSURD) {
  Deno.test(`an absurd ${message.type} changes nothing, and is told with what it was compared: ${field}`, () => {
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

Deno.test("a node that may have forgotten something is not led astray by an absurd answer, and takes the next", () => {
  const node = new Forgetful("new");
  node.beginLife(2, POISON, 5);
  node.beginLife(2, 4, POISON);
  node.answer(2, 4, "whole", { configurations: [{ ...membersOf(VOTERS), index: POISON, term: 1 }] });
  assertEquals([node.view.role, node.view.configuration.index], ["rejoining", 0]);
  node.beginLife(2, 4, 5);
  assertEquals([node.view.role, node.view.currentTerm, node.view.life], ["follower", 4, 5]);
});

Deno.test("a cluster in which one node's term was damaged goes on without it, and each side says what it sees", () => {
  const cluster = new TestCluster(
    3,
    (id) => id === 3 ? { hardState: { currentTerm: POISON, votedFor: 0 } } : {},
  );
  cluster.elect(1);
  cluster.wait(3_000);
  const [leader = 0] = cluster.leaders.filter((id) => id !== 3);
  cluster.commit(leader, 1);
  assertEquals(cluster.server(leader).view.commitIndex, cluster.server(leader).view.lastLogIndex);
  assert([1, 2].every((id) => cluster.server(id).view.currentTerm < 10));
  const told = cluster.eventsOf("notBelieved");
  assertEquals(told.map(([by, event]) => [by, event.by]), [[3, leader]], "once, though it hears heartbeats");
  assert(
    cluster.eventsOf("ignored").some(([by, { from, reason }]) =>
      by !== 3 && from === 3 && reason.includes(`${cluster.server(3).view.currentTerm}`)
    ),
  );
});

Deno.test("at the last term a server stands for no election, says so once, and fails in nothing", () => {
  const server = new TestServer(1, VOTERS, { hardState: { currentTerm: LAST_NUMBER, votedFor: 0 } });
  const events = [];
  for (let timeouts = 0; timeouts < 3; timeouts++) {
    server.waitForWake();
    events.push(...server.settle().events);
  }
  assertEquals(events, [{ kind: "atEnd", what: "term" }]);
  golden("last-term", sentenceOfEvent({ kind: "atEnd", what: "term" }));
  server.receiveDurably(2, appendRequest({ term: LAST_NUMBER, entries: [noop(1, 1)], leaderCommit: 1 }));
  const ready = server.receiveDurably(2, { type: "TimeoutNowRequest", term: LAST_NUMBER });
  golden("cannot-campaign", eventsOf(ready, "ignored").map(({ reason }) => reason));
  assertEquals([server.view.role, server.view.currentTerm], ["follower", LAST_NUMBER]);
});

Deno.test("the term before the last can still be won, and that leader leads on", () => {
  const leader = leaderOf(VOTERS, LAST_NUMBER, logOf(1));
  leader.propose(1);
  assertEquals(leader.settle().accepted.length, 1);
  leader.receiveDurably(2, appendResponse({ term: LAST_NUMBER, matchIndex: 3, prevLogIndex: 2 }));
  assertEquals(leader.view.commitIndex, 3);
});

Deno.test("a node whose cluster was moved while it was at the last term has no term to come back in, and says so", () => {
  const node = new Forgetful("copied", { hardState: { currentTerm: LAST_NUMBER - 1, votedFor: 0 } });
  node.wait(ELECTION_MAX_MS);
  node.answer(2, LAST_NUMBER, "copied");
  node.answer(3, LAST_NUMBER, "copied");
  assertEquals(node.view.role, "rejoining");
  assertEquals(node.events.filter(({ kind }) => kind === "atEnd"), [{ kind: "atEnd", what: "term" }]);
});
