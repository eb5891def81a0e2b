/** Backpressure from a follower that applies more slowly than its leader writes. */
import { assert, assertEquals, assertLess } from "@std/assert";
import { Backlog } from "../../src/replica/backlog.ts";
import { command, preVoteRequest, voteRequest } from "../support/raft/messages.ts";
import { Fixture } from "../support/replica/fixture.ts";
import { appendRequest } from "../support/replica/options.ts";
import { slowTest } from "../support/slow.ts";

const MEBIBYTE = new Uint8Array(1024 * 1024);
const WINDOW = 16;

/** Leader 2 sends an endless stream of 1 MiB entries. Node 1 applies one per iteration, in 20 ms. */
class SlowFollower extends Fixture {
  sentUpTo = 0;
  matchIndex = 0;
  leaderCommit = 0;

  constructor() {
    super([1, 2, 3]);
    this.isIterationLong = true;
    this.msPerCommand = 20;
  }

  get backlog(): number {
    return this.sentUpTo - this.replica.view().lastApplied;
  }

  /** Fills the window on each iteration. Returns the longest wait for an acknowledgement, in iterations. */
  feed(iterations: number, commits: "outsideQuorum" | "inQuorum", window = WINDOW): number {
    let waited = 0;
    let longest = 0;
    for (let iteration = 0; iteration < iterations; iteration++) {
      this.leaderCommit = Math.max(
        this.leaderCommit + (commits === "inQuorum" ? 0 : WINDOW),
        this.matchIndex,
      );
      const before = this.matchIndex;
      this.send(Math.max(0, before + window - this.sentUpTo));
      waited = this.matchIndex > before ? 0 : waited + 1;
      longest = Math.max(longest, waited);
    }
    return longest;
  }

  send(count: number, term = 1): void {
    const { sentUpTo: prevLogIndex, leaderCommit } = this;
    const entries = Array.from({ length: count }, () => ({ ...command(++this.sentUpTo, 1), data: MEBIBYTE }));
    const fields = { term, prevLogIndex, prevLogTerm: Math.min(prevLogIndex, 1), leaderCommit, readRound: 1 };
    for (const response of this.receive(2, appendRequest({ ...fields, entries }))) {
      if (response.type === "AppendEntriesResponse") this.matchIndex = response.matchIndex;
    }
    assert(
      this.matchIndex <= this.replica.view().log.durableIndex,
      "acknowledged entries that are not durable",
    );
  }
}

function laggingFollower(): SlowFollower {
  const follower = new SlowFollower();
  assertEquals(follower.feed(12, "outsideQuorum", 2), 0, "a burst must not delay writes");
  return follower;
}

function withUnwrittenEntries(): SlowFollower {
  const follower = laggingFollower();
  while (follower.feed(1, "outsideQuorum") === 0) assertLess(follower.backlog, 100);
  return follower;
}

slowTest("a slow follower outside the quorum buffers at most 32 MiB plus a few windows", () => {
  const follower = laggingFollower();
  follower.feed(300, "outsideQuorum");
  assertLess(follower.backlog, 32 + 3 * WINDOW);
  assertEquals(follower.replica.view().lastApplied, 312, "it applies on every iteration");
});

slowTest("a slow follower needed for the quorum acknowledges within 100 ms until it buffers 192 MiB", () => {
  const follower = laggingFollower();
  assertEquals(follower.feed(60, "inQuorum") * follower.msPerCommand, 100);
  follower.feed(300, "inQuorum");
  assertLess(follower.backlog, 192 + 3 * WINDOW);
});

Deno.test("the 192 MiB limit also applies during a burst", () => {
  const follower = new SlowFollower();
  follower.msPerCommand = 3;
  follower.feed(100, "inQuorum");
  assertLess(follower.backlog, 192 + 3 * WINDOW);
});

/** The backlog in MiB at which a write is first delayed beyond 100 ms. Node 2 leads term 1. */
function limitWith(
  stateMebibytes: number,
  commits?: { from: number; term: number },
  budgetMebibytes = Infinity,
): number {
  const backlog = new Backlog(
    { approximateBytes: stateMebibytes * MEBIBYTE.length },
    () => budgetMebibytes * MEBIBYTE.length,
  );
  let count = 0;
  while (!backlog.shouldDelayWrite) {
    backlog.onReceived([{ ...command(++count, 1), data: MEBIBYTE }]);
    backlog.onWritten();
    backlog.onApplied([], 250);
    if (commits === undefined) continue;
    const request = appendRequest({ term: commits.term, leaderCommit: count });
    backlog.onMessage(commits.from, request, { leader: 2, currentTerm: 1 });
  }
  return count;
}

Deno.test("backlog limits grow with the state size", () => {
  assertEquals([limitWith(0), limitWith(100)], [192, 392]);
  assertEquals([0, 100].map((size) => limitWith(size, { from: 2, term: 1 })), [32, 132]);
});

Deno.test("the memory budget of a small host lowers the hard limit", () => {
  assertEquals(limitWith(10, undefined, 24), 24);
});

Deno.test("only the current leader's commits show that a follower is outside the quorum", () => {
  assertEquals([limitWith(0, { from: 3, term: 1 }), limitWith(0, { from: 2, term: 0 })], [192, 192]);
});

Deno.test("a follower draining its backlog acknowledges single writes immediately", () => {
  const follower = withUnwrittenEntries();
  follower.feed(10, "inQuorum", 1);
  assertEquals([follower.feed(10, "inQuorum", 1), follower.backlog > 10], [0, true]);
});

Deno.test("delayed entries are written without waiting for another message", () => {
  const follower = withUnwrittenEntries();
  while (follower.replica.nextWakeMs() <= 0) follower.replica.flush();
  assertEquals(follower.replica.view().log.durableIndex, follower.sentUpTo);
});

for (
  const [what, deliver, response] of [
    ["a heartbeat", (follower: SlowFollower) => follower.send(0), "AppendEntriesResponse"],
    ["a new leader", (follower: SlowFollower) => follower.send(0, 2), "AppendEntriesResponse"],
    [
      "a candidate",
      (follower: SlowFollower) => follower.receive(3, voteRequest(2, 999, 1, true)),
      "RequestVoteResponse",
    ],
  ] as const
) {
  Deno.test(`${what} does not wait for a follower's backlog`, () => {
    const follower = withUnwrittenEntries();
    deliver(follower);
    assertEquals(follower.sent.at(-1)?.message.type, response);
  });
}

Deno.test("a disk write without entries is not delayed, so a duplicate append is acknowledged immediately", () => {
  const follower = withUnwrittenEntries();
  const { replica } = follower;
  while (follower.matchIndex < follower.sentUpTo) follower.send(0);
  // The follower persists its commit index after one second.
  follower.leaderCommit = follower.sentUpTo;
  replica.isApplyPaused = true;
  for (let nowMs = 0; nowMs <= 1_100; nowMs += 5) {
    replica.advance(nowMs);
    follower.send(0);
  }
  follower.sentUpTo--;
  follower.send(1);
  assertEquals(follower.sent.map(({ message }) => message.type), ["AppendEntriesResponse"]);
});

Deno.test("a disk write without entries does not lift backpressure, so intermittent bursts are bounded", () => {
  const follower = laggingFollower();
  const { replica } = follower;
  let nowMs = 0;
  for (let burst = 0; burst < 20; burst++) {
    follower.send(WINDOW);
    while (follower.matchIndex < follower.sentUpTo) follower.send(0);
    follower.leaderCommit = follower.sentUpTo;
    replica.isApplyPaused = true;
    for (const untilMs = nowMs + 1_100; nowMs < untilMs; follower.send(0)) replica.advance(nowMs += 5);
    replica.isApplyPaused = false;
  }
  assertLess(follower.backlog, 192 + 3 * WINDOW);
});

Deno.test("a follower with a backlog waits an extra election timeout before campaigning", () => {
  const follower = laggingFollower();
  follower.feed(30, "outsideQuorum");
  let nowMs = 0;
  while (follower.replica.view().role === "follower") {
    follower.replica.advance(nowMs += 5);
    follower.replica.flush();
  }
  assertEquals([nowMs, follower.backlog > 0], [2 * 50, true]);
});

Deno.test("a pre-vote is rejected immediately without lifting backpressure", () => {
  const follower = withUnwrittenEntries();
  assertEquals(follower.receive(3, preVoteRequest(2)).map(({ type }) => type), ["PreVoteResponse"]);
  assertLess(follower.replica.view().log.durableIndex, follower.sentUpTo);
});

Deno.test("a follower with long iterations still detects a dead leader and grants pre-votes", () => {
  const follower = laggingFollower();
  follower.stall(0);
  follower.feed(30, "outsideQuorum");
  for (let iteration = 0; iteration < 8; iteration++) follower.stall(0);
  const response = follower.receive(3, preVoteRequest(2, 999, 1)).at(-1);
  assertEquals(
    [response?.type === "PreVoteResponse" && response.rejection, follower.backlog > 0],
    ["none", true],
  );
});

Deno.test("granting a pre-vote writes the delayed entries instead of waiting for the backlog", () => {
  const follower = withUnwrittenEntries();
  const { replica, sentUpTo } = follower;
  for (let nowMs = 5; nowMs <= 55; nowMs += 5) replica.advance(nowMs);
  assertLess(replica.view().log.durableIndex, sentUpTo);
  const response = follower.receive(3, preVoteRequest(2, 999, 1)).at(-1);
  assertEquals(response?.type === "PreVoteResponse" && response.rejection, "none");
  assertEquals(replica.view().log.durableIndex, sentUpTo);
});
