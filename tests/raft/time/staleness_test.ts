/** The staleness bound that a server reports for its state. */
import { assertEquals } from "@std/assert";
import type { AppendEntriesRequest } from "../../../packraft/mod.ts";
import {
  acknowledge,
  createLeader,
  createSettledLeader,
  HEARTBEAT_MS,
  TestServer,
} from "../../support/raft/harness.ts";
import { appendRequest, appendResponse, command, findSent } from "../../support/raft/messages.ts";

const VOTERS = [1, 2, 3];
const FIVE = [1, 2, 3, 4, 5];
/** An arbitrary follower clock reading. */
const READ_AT = 7_000;

/** The leader's next heartbeat. */
function beat(leader: TestServer): { to: number; message: AppendEntriesRequest }[] {
  leader.wait(HEARTBEAT_MS);
  return findSent(leader.settle(), "AppendEntriesRequest");
}

/** The clock reading that the next heartbeat echoes to each follower. */
function echoedReadings(leader: TestServer): number[] {
  return beat(leader).map(({ message }) => message.currentAtMs);
}

/** Acknowledges `readRound` (by default the latest) with `from`'s clock reading. */
function respond(leader: TestServer, from: number, clockMs: number, readRound?: number): void {
  const { roleState, lastLogIndex, currentTerm } = leader.view;
  const round = readRound ?? (roleState.name === "leader" ? roleState.reads.round : 0);
  const has = { matchIndex: lastLogIndex, prevLogIndex: lastLogIndex };
  leader.receiveDurably(from, appendResponse({ term: currentTerm, ...has, readRound: round, clockMs }));
}

Deno.test("with three nodes, leader and follower are a quorum, so the next heartbeat echoes the reading", () => {
  const leader = createSettledLeader(VOTERS, 2);
  assertEquals(echoedReadings(leader), [0, 0]);
  respond(leader, 2, READ_AT);
  assertEquals(echoedReadings(leader), [READ_AT, 0]);
  respond(leader, 2, READ_AT + 30);
  respond(leader, 3, 5);
  assertEquals(echoedReadings(leader), [READ_AT + 30, 5]);
});

Deno.test("with five nodes, a third must acknowledge a round started after the reading arrived", () => {
  const leader = createSettledLeader(FIVE, 2);
  beat(leader);
  respond(leader, 2, READ_AT);
  respond(leader, 3, 5); // an earlier round
  assertEquals(echoedReadings(leader), [0, 0, 0, 0], "no quorum has confirmed the readings");
  respond(leader, 4, 9);
  assertEquals(echoedReadings(leader), [READ_AT, 5, 0, 0]);
});

Deno.test("newer readings do not replace one that awaits confirmation", () => {
  const leader = createSettledLeader(FIVE, 2);
  respond(leader, 2, READ_AT);
  for (let beats = 1; beats <= 3; beats++) {
    beat(leader);
    respond(leader, 2, READ_AT + beats);
  }
  respond(leader, 3, 5, 1); // only the first of these rounds
  assertEquals(echoedReadings(leader)[0], READ_AT);
});

Deno.test("a leader without a quorum echoes no readings, and its own state ages", () => {
  const leader = createSettledLeader(FIVE, 2);
  beat(leader);
  respond(leader, 3, 5);
  respond(leader, 4, 5);
  leader.wait(0);
  assertEquals(leader.view.ageMs, 0);
  respond(leader, 2, READ_AT);
  for (let beats = 1; beats <= 3; beats++) assertEquals(echoedReadings(leader)[0], 0);
  assertEquals(leader.view.ageMs, 3 * HEARTBEAT_MS);
});

Deno.test("a learner's reading is echoed, but the learner does not count towards the quorum", () => {
  const leader = createSettledLeader(VOTERS, 2);
  leader.changeMembers(1, {
    kind: "register",
    id: 4,
    address: { host: "127.0.0.1", peerPort: 8_004, clientPort: 9_004 },
  });
  leader.settle();
  acknowledge(leader, 2);
  beat(leader);
  const { roleState } = leader.view;
  const round = roleState.name === "leader" ? roleState.reads.round : 0;
  leader.receiveDurably(4, appendResponse({ term: 2, matchIndex: 0, readRound: round, clockMs: READ_AT }));
  const toFour = () => beat(leader).findLast(({ to }) => to === 4)?.message.currentAtMs;
  assertEquals(toFour(), 0, "no other voter has confirmed the leader");
  acknowledge(leader, 3);
  assertEquals(toFour(), READ_AT);
});

Deno.test("a new leader echoes no readings until it commits an entry in its term", () => {
  const leader = createLeader(VOTERS, 2, [command(1, 1)]);
  leader.receiveDurably(2, appendResponse({ term: 2, matchIndex: 1, prevLogIndex: 1, clockMs: READ_AT }));
  assertEquals(echoedReadings(leader), [0, 0]);
  respond(leader, 3, 5);
  assertEquals(echoedReadings(leader), [READ_AT, 5]);
});

/** A follower whose reported clock starts at 100. */
function follower(): TestServer {
  const server = new TestServer(2, VOTERS, { clockOrigin: 100 });
  server.receiveDurably(1, appendRequest({ term: 1, entries: [command(1, 1)], leaderCommit: 1 }));
  return server;
}

const AFTER_ENTRY_1 = { term: 1, prevLogIndex: 1, prevLogTerm: 1 };

Deno.test("age is measured from the clock reading, not from its echo", () => {
  const server = follower();
  assertEquals(server.view.ageMs, undefined);
  server.wait(40);
  server.receiveDurably(1, appendRequest({ ...AFTER_ENTRY_1, leaderCommit: 1, currentAtMs: 110 }));
  assertEquals(server.view.ageMs, 30);
  server.receiveDurably(1, appendRequest({ ...AFTER_ENTRY_1, leaderCommit: 1, currentAtMs: 105 }));
  assertEquals(server.view.ageMs, 30, "a reordered echo does not increase the age");
});

Deno.test("echoed readings from before startup or from the future are ignored", () => {
  const server = follower();
  server.wait(40);
  for (const currentAtMs of [99, 141, 2 ** 52]) {
    server.receiveDurably(1, appendRequest({ ...AFTER_ENTRY_1, leaderCommit: 1, currentAtMs }));
    assertEquals(server.view.ageMs, undefined, `${currentAtMs}`);
  }
});

Deno.test("the age drops once the echoed commit index is applied, even if newer echoes keep arriving", () => {
  const server = follower();
  server.wait(40);
  server.receive(1, appendRequest({ ...AFTER_ENTRY_1, leaderCommit: 2, currentAtMs: 120 }));
  server.receive(1, appendRequest({ ...AFTER_ENTRY_1, leaderCommit: 9, currentAtMs: 140 }));
  assertEquals(server.view.ageMs, undefined);
  server.receiveDurably(1, appendRequest({ ...AFTER_ENTRY_1, entries: [command(2, 1)], leaderCommit: 9 }));
  assertEquals(server.view.ageMs, 20);
});

Deno.test("age uses the monotonic clock, since the election clock may pause or step back", () => {
  const server = follower();
  server.receiveDurably(1, appendRequest({ ...AFTER_ENTRY_1, leaderCommit: 1, currentAtMs: 100 }));
  server.step({ kind: "time", nowMs: 0, monotonicMs: 3_600_000 });
  assertEquals([server.view.ageMs, server.view.nowMs], [3_600_000, 0]);
  server.step({ kind: "time", nowMs: -500, monotonicMs: 3_600_001 });
  assertEquals(server.view.ageMs, 3_600_001);
});
