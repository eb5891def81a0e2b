/** Time in which the process did not run: it says nothing about the others. */
import { assertEquals } from "@std/assert";
import { Fixture } from "./fixture.ts";
import { acknowledgement, appendRequest } from "./options.ts";

const VOTERS = [1, 2, 3];
/** Longer than any election timeout of the fixture. */
const STANDSTILL_MS = 5_000;

function roleOf({ replica }: Fixture): string {
  return replica.view().role;
}

Deno.test("a leader that stood still leads on: its followers' answers wait to be read", () => {
  const fixture = new Fixture(VOTERS);
  fixture.leadSettled();
  fixture.standStill(STANDSTILL_MS);
  assertEquals(roleOf(fixture), "leader");
  fixture.receive(2, acknowledgement(1, 1, { readRound: 1 }));
  fixture.wait(50);
  assertEquals(roleOf(fixture), "leader");
});

Deno.test("a leader that stood still, and then hears from nobody, steps down after an election timeout", () => {
  const fixture = new Fixture(VOTERS);
  fixture.leadSettled();
  fixture.standStill(STANDSTILL_MS);
  fixture.wait(150);
  assertEquals(roleOf(fixture) === "leader", false);
});

Deno.test("a follower that stood still reads first what its leader sent meanwhile", () => {
  const fixture = new Fixture(VOTERS);
  fixture.receive(2, appendRequest({ term: 1 }));
  fixture.standStill(STANDSTILL_MS);
  assertEquals(roleOf(fixture), "follower");
  fixture.receive(2, appendRequest({ term: 1 }));
  fixture.wait(40);
  assertEquals(roleOf(fixture), "follower");
});

Deno.test("a follower that always stands still waits for its leader once, and then asks for votes", () => {
  const fixture = new Fixture(VOTERS);
  fixture.receive(2, appendRequest({ term: 1 }));
  fixture.standStill(STANDSTILL_MS);
  fixture.standStill(STANDSTILL_MS);
  assertEquals(roleOf(fixture), "preCandidate");
});

Deno.test("a follower that stood still votes for nobody before it has read what its leader sent", () => {
  const fixture = new Fixture(VOTERS);
  fixture.receive(2, appendRequest({ term: 1 }));
  fixture.standStill(STANDSTILL_MS);
  const [answer] = fixture.receive(3, { type: "PreVoteRequest", term: 2, lastLogIndex: 9, lastLogTerm: 1 });
  assertEquals(answer?.type === "PreVoteResponse" && answer.refusal, "leaderAlive");
});

Deno.test("a follower that has much to apply answers its leader between the pieces", () => {
  const fixture = new Fixture(VOTERS);
  fixture.isTurnLong = true;
  const count = 2_000;
  const entries = Array.from({ length: count }, (_, at) => (
    { index: at + 1, term: 1, kind: "noop", data: new Uint8Array() } as const
  ));
  fixture.receive(2, appendRequest({ term: 1, entries, leaderCommit: count }));
  const appliedUpTo: number[] = [];
  while (fixture.replica.view().lastApplied < count) {
    appliedUpTo.push(fixture.replica.view().lastApplied);
    assertEquals(fixture.replica.nextWakeMs() <= fixture.nowMs, true, "it wants its next turn at once");
    const heartbeat = appendRequest({ term: 1, prevLogIndex: count, prevLogTerm: 1, leaderCommit: count });
    assertEquals(fixture.receive(2, heartbeat).map(({ type }) => type), ["AppendEntriesResponse"]);
  }
  assertEquals(appliedUpTo.length > 1, true, `${appliedUpTo}`);
});

Deno.test("a follower that has few turns, each with many entries, applies them as fast as they come", () => {
  const fixture = new Fixture(VOTERS);
  const perTurn = 10_000;
  for (let after = 0; after < 3 * perTurn; after += perTurn) {
    const entries = Array.from({ length: perTurn }, (_, at) => (
      { index: after + at + 1, term: 1, kind: "noop", data: new Uint8Array() } as const
    ));
    const before = { prevLogIndex: after, prevLogTerm: Math.min(after, 1) };
    fixture.receive(2, appendRequest({ term: 1, ...before, entries, leaderCommit: after }));
    assertEquals(fixture.replica.view().lastApplied, after);
  }
});
