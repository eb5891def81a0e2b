/** How old a server says that its state may be (src/raft/time/staleness.ts). */
import { assertEquals } from "@std/assert";
import type { AppendEntriesRequest } from "../../../packraft/mod.ts";
import { acknowledge, HEARTBEAT_MS, leaderOf, settledLeaderOf, TestServer } from "../harness.ts";
import { appendRequest, appendResponse, command, sentOf } from "../messages.ts";

const VOTERS = [1, 2, 3];
const FIVE = [1, 2, 3, 4, 5];
/** What the clocks of others show. */
const READ_AT = 7_000;

/** The leader's next heartbeat. */
function beat(leader: TestServer): { to: number; message: AppendEntriesRequest }[] {
  leader.wait(HEARTBEAT_MS);
  return sentOf(leader.settle(), "AppendEntriesRequest");
}

/** Which reading of its clock each follower gets back with the next heartbeat. */
function returned(leader: TestServer): number[] {
  return beat(leader).map(({ message }) => message.currentAtMs);
}

/** `from` follows in the newest round, or in `readRound`, and tells what its clock shows. */
function answer(leader: TestServer, from: number, clockMs: number, readRound?: number): void {
  const { part, lastLogIndex, currentTerm } = leader.view;
  const round = readRound ?? (part.name === "leader" ? part.reads.round : 0);
  const has = { matchIndex: lastLogIndex, prevLogIndex: lastLogIndex };
  leader.receiveDurably(from, appendResponse({ term: currentTerm, ...has, readRound: round, clockMs }));
}

Deno.test("of three servers the leader and the one who asks are a majority: the next message has the answer", () => {
  const leader = settledLeaderOf(VOTERS, 2);
  assertEquals(returned(leader), [0, 0]);
  answer(leader, 2, READ_AT);
  assertEquals(returned(leader), [READ_AT, 0]);
  answer(leader, 2, READ_AT + 30);
  answer(leader, 3, 5);
  assertEquals(returned(leader), [READ_AT + 30, 5]);
});

Deno.test("of five, another one has to answer a round that began after the question came", () => {
  const leader = settledLeaderOf(FIVE, 2);
  beat(leader);
  answer(leader, 2, READ_AT);
  answer(leader, 3, 5); // a round that began before
  assertEquals(returned(leader), [0, 0, 0, 0], "nobody but these two is known to have followed since");
  answer(leader, 4, 9);
  assertEquals(returned(leader), [READ_AT, 5, 0, 0]);
});

Deno.test("newer questions do not take the place of the one that waits for its round", () => {
  const leader = settledLeaderOf(FIVE, 2);
  answer(leader, 2, READ_AT);
  for (let beats = 1; beats <= 3; beats++) {
    beat(leader);
    answer(leader, 2, READ_AT + beats);
  }
  answer(leader, 3, 5, 1); // only the first of these rounds
  assertEquals(returned(leader)[0], READ_AT);
});

Deno.test("a leader that nobody follows any more gives nothing back, and its own state ages", () => {
  const leader = settledLeaderOf(FIVE, 2);
  beat(leader);
  answer(leader, 3, 5);
  answer(leader, 4, 5);
  leader.wait(0);
  assertEquals(leader.view.ageMs, 0);
  answer(leader, 2, READ_AT);
  for (let beats = 1; beats <= 3; beats++) assertEquals(returned(leader)[0], 0);
  assertEquals(leader.view.ageMs, 3 * HEARTBEAT_MS);
});

Deno.test("a learner's word does not count, and it is told its age like any other", () => {
  const leader = settledLeaderOf(VOTERS, 2);
  leader.changeMembers(1, {
    kind: "register",
    id: 4,
    address: { host: "127.0.0.1", peerPort: 8_004, clientPort: 9_004 },
  });
  leader.settle();
  acknowledge(leader, 2);
  beat(leader);
  const { part } = leader.view;
  const round = part.name === "leader" ? part.reads.round : 0;
  leader.receiveDurably(4, appendResponse({ term: 2, matchIndex: 0, readRound: round, clockMs: READ_AT }));
  const toFour = () => beat(leader).findLast(({ to }) => to === 4)?.message.currentAtMs;
  assertEquals(toFour(), 0, "of the voters only the leader is known to have followed");
  acknowledge(leader, 3);
  assertEquals(toFour(), READ_AT);
});

Deno.test("a new leader tells no age before an entry of its own term is committed", () => {
  const leader = leaderOf(VOTERS, 2, [command(1, 1)]);
  leader.receiveDurably(2, appendResponse({ term: 2, matchIndex: 1, prevLogIndex: 1, clockMs: READ_AT }));
  assertEquals(returned(leader), [0, 0]);
  answer(leader, 3, 5);
  assertEquals(returned(leader), [READ_AT, 5]);
});

/** A follower whose clock, as the others see it, shows 100 at its start. */
function follower(): TestServer {
  const server = new TestServer(2, VOTERS, { clockOrigin: 100 });
  server.receiveDurably(1, appendRequest({ term: 1, entries: [command(1, 1)], leaderCommit: 1 }));
  return server;
}

const AFTER_ENTRY_1 = { term: 1, prevLogIndex: 1, prevLogTerm: 1 };

Deno.test("a state is as old as the question, not as its answer", () => {
  const server = follower();
  assertEquals(server.view.ageMs, undefined);
  server.wait(40);
  server.receiveDurably(1, appendRequest({ ...AFTER_ENTRY_1, leaderCommit: 1, currentAtMs: 110 }));
  assertEquals(server.view.ageMs, 30);
  server.receiveDurably(1, appendRequest({ ...AFTER_ENTRY_1, leaderCommit: 1, currentAtMs: 105 }));
  assertEquals(server.view.ageMs, 30, "an answer that was overtaken makes it no older");
});

Deno.test("answers to questions that this life of a server has not asked say nothing", () => {
  const server = follower();
  server.wait(40);
  for (const currentAtMs of [99, 141, 2 ** 52]) {
    server.receiveDurably(1, appendRequest({ ...AFTER_ENTRY_1, leaderCommit: 1, currentAtMs }));
    assertEquals(server.view.ageMs, undefined, `${currentAtMs}`);
  }
});

Deno.test("a state becomes younger only when all is applied that was committed then, and busy leaders do not keep it from that", () => {
  const server = follower();
  server.wait(40);
  server.receive(1, appendRequest({ ...AFTER_ENTRY_1, leaderCommit: 2, currentAtMs: 120 }));
  server.receive(1, appendRequest({ ...AFTER_ENTRY_1, leaderCommit: 9, currentAtMs: 140 }));
  assertEquals(server.view.ageMs, undefined);
  server.receiveDurably(1, appendRequest({ ...AFTER_ENTRY_1, entries: [command(2, 1)], leaderCommit: 9 }));
  assertEquals(server.view.ageMs, 20);
});

Deno.test("ages go by the clock that runs on: that of elections may stand still, or go back", () => {
  const server = follower();
  server.receiveDurably(1, appendRequest({ ...AFTER_ENTRY_1, leaderCommit: 1, currentAtMs: 100 }));
  server.step({ kind: "time", nowMs: 0, steadyMs: 3_600_000 });
  assertEquals([server.view.ageMs, server.view.nowMs], [3_600_000, 0]);
  server.step({ kind: "time", nowMs: -500, steadyMs: 3_600_001 });
  assertEquals(server.view.ageMs, 3_600_001);
});
