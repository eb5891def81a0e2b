/** A local process stall must not be mistaken for a peer failure. */
import { assertEquals } from "@std/assert";
import { Fixture } from "../support/replica/fixture.ts";
import { acknowledgement, appendRequest } from "../support/replica/options.ts";

const VOTERS = [1, 2, 3];
/** Longer than any election timeout of the fixture. */
const STALL_MS = 5_000;

function roleOf({ replica }: Fixture): string {
  return replica.view().role;
}

Deno.test("a leader does not step down after a stall, since responses may be queued", () => {
  const fixture = new Fixture(VOTERS);
  fixture.leadSettled();
  fixture.stall(STALL_MS);
  assertEquals(roleOf(fixture), "leader");
  fixture.receive(2, acknowledgement(1, 1, { readRound: 1 }));
  fixture.wait(50);
  assertEquals(roleOf(fixture), "leader");
});

Deno.test("a leader steps down if no response arrives within an election timeout after a stall", () => {
  const fixture = new Fixture(VOTERS);
  fixture.leadSettled();
  fixture.stall(STALL_MS);
  fixture.wait(150);
  assertEquals(roleOf(fixture) === "leader", false);
});

Deno.test("a leader keeps sending heartbeats through a socket backlog, but not indefinitely", () => {
  const fixture = new Fixture(VOTERS);
  fixture.leadSettled();
  for (let delayMs = 10; delayMs <= 4_000 && fixture.replica.isLeader; delayMs += 10) {
    fixture.sent.length = 0;
    fixture.replica.recordInputDelay(delayMs);
    fixture.wait(10);
    if (delayMs > 800) continue;
    assertEquals([roleOf(fixture), fixture.sent.length], ["leader", 2], `after ${delayMs} ms`);
  }
  assertEquals(roleOf(fixture), "follower");
});

Deno.test("a socket backlog does not lengthen the election timeout while responses arrive", () => {
  const fixture = new Fixture(VOTERS);
  fixture.leadSettled();
  const { electionTimeoutMs } = fixture.replica.view();
  fixture.wait(10);
  fixture.replica.recordInputDelay(STALL_MS);
  assertEquals(fixture.replica.view().electionTimeoutMs, electionTimeoutMs);
});

Deno.test("a follower does not campaign after a stall, since heartbeats may be queued", () => {
  const fixture = new Fixture(VOTERS);
  fixture.receive(2, appendRequest({ term: 1 }));
  fixture.stall(STALL_MS);
  assertEquals(roleOf(fixture), "follower");
  fixture.receive(2, appendRequest({ term: 1 }));
  fixture.wait(40);
  assertEquals(roleOf(fixture), "follower");
});

Deno.test("a follower campaigns after a second stall without leader contact", () => {
  const fixture = new Fixture(VOTERS);
  fixture.receive(2, appendRequest({ term: 1 }));
  fixture.stall(STALL_MS);
  fixture.stall(STALL_MS);
  assertEquals(roleOf(fixture), "preCandidate");
});

Deno.test("a follower rejects pre-votes immediately after a stall", () => {
  const fixture = new Fixture(VOTERS);
  fixture.receive(2, appendRequest({ term: 1 }));
  fixture.stall(STALL_MS);
  const [response] = fixture.receive(3, { type: "PreVoteRequest", term: 2, lastLogIndex: 9, lastLogTerm: 1 });
  assertEquals(response?.type === "PreVoteResponse" && response.rejection, "leaderAlive");
});

Deno.test("a follower with an apply backlog responds to heartbeats between batches", () => {
  const fixture = new Fixture(VOTERS);
  fixture.isIterationLong = true;
  const count = 2_000;
  const entries = Array.from({ length: count }, (_, at) => (
    { index: at + 1, term: 1, kind: "noop", data: new Uint8Array() } as const
  ));
  fixture.receive(2, appendRequest({ term: 1, entries, leaderCommit: count }));
  const appliedUpTo: number[] = [];
  while (fixture.replica.view().lastApplied < count) {
    appliedUpTo.push(fixture.replica.view().lastApplied);
    assertEquals(fixture.replica.nextWakeMs() <= fixture.nowMs, true, "it requests an immediate wakeup");
    const heartbeat = appendRequest({ term: 1, prevLogIndex: count, prevLogTerm: 1, leaderCommit: count });
    assertEquals(fixture.receive(2, heartbeat).map(({ type }) => type), ["AppendEntriesResponse"]);
  }
  assertEquals(appliedUpTo.length > 1, true, `${appliedUpTo}`);
});

Deno.test("a follower keeps up when each iteration delivers many entries", () => {
  const fixture = new Fixture(VOTERS);
  const perIteration = 10_000;
  for (let after = 0; after < 3 * perIteration; after += perIteration) {
    const entries = Array.from({ length: perIteration }, (_, at) => (
      { index: after + at + 1, term: 1, kind: "noop", data: new Uint8Array() } as const
    ));
    const before = { prevLogIndex: after, prevLogTerm: Math.min(after, 1) };
    fixture.receive(2, appendRequest({ term: 1, ...before, entries, leaderCommit: after }));
    assertEquals(fixture.replica.view().lastApplied, after);
  }
});
