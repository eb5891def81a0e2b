/** A follower that applies more slowly than its leader writes. */
import { assert, assertEquals, assertLess } from "@std/assert";
import { Backlog } from "../../src/replica/backlog.ts";
import { command, preVoteRequest, voteRequest } from "../raft/messages.ts";
import { Fixture } from "./fixture.ts";
import { appendRequest } from "./options.ts";

const MEBIBYTE = new Uint8Array(1024 * 1024);
const WINDOW = 16;

/** Node 2 leads, and has entries of 1 MiB without end. Node 1 applies one of them in each turn, which takes 20 ms. */
class SlowFollower extends Fixture {
  sentUpTo = 0;
  matchIndex = 0;
  leaderCommit = 0;

  constructor() {
    super([1, 2, 3]);
    this.isTurnLong = true;
    this.msPerCommand = 20;
  }

  get backlog(): number {
    return this.sentUpTo - this.replica.view().lastApplied;
  }

  /** The leader fills the window in each turn. Returns for how many turns it waited for an acknowledgement at most. */
  feed(turnCount: number, commits: "without it" | "with it", window = WINDOW): number {
    let [waited, longest] = [0, 0];
    for (let turn = 0; turn < turnCount; turn++) {
      this.leaderCommit = Math.max(this.leaderCommit + (commits === "with it" ? 0 : WINDOW), this.matchIndex);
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
    for (const answer of this.receive(2, appendRequest({ ...fields, entries }))) {
      if (answer.type === "AppendEntriesResponse") this.matchIndex = answer.matchIndex;
    }
    assert(
      this.matchIndex <= this.replica.view().log.durableIndex,
      "it acknowledged what it has not written",
    );
  }
}

function stayingBehind(): SlowFollower {
  const follower = new SlowFollower();
  assertEquals(follower.feed(12, "without it", 2), 0, "a burst delays no write");
  return follower;
}

function withUnwrittenEntries(): SlowFollower {
  const follower = stayingBehind();
  while (follower.feed(1, "without it") === 0) assertLess(follower.backlog, 100);
  return follower;
}

Deno.test("a slow follower that nobody needs holds 32 MiB and a few windows", () => {
  const follower = stayingBehind();
  follower.feed(300, "without it");
  assertLess(follower.backlog, 32 + 3 * WINDOW);
  assertEquals(follower.replica.view().lastApplied, 312, "it applied in every turn");
});

Deno.test("a slow follower that is needed acknowledges within 100 ms, until it holds 192 MiB", () => {
  const follower = stayingBehind();
  assertEquals(follower.feed(60, "with it") * follower.msPerCommand, 100);
  follower.feed(300, "with it");
  assertLess(follower.backlog, 192 + 3 * WINDOW);
});

Deno.test("the limit of 192 MiB holds for a burst too: a quicker follower takes in more windows during one", () => {
  const follower = new SlowFollower();
  follower.msPerCommand = 3;
  follower.feed(100, "with it");
  assertLess(follower.backlog, 192 + 3 * WINDOW);
});

/** How many MiB a backlog has when a write first waits for more than 100 ms, while node 2 leads in term 1. */
function limitWith(stateMebibytes: number, commits?: { from: number; term: number }): number {
  const backlog = new Backlog({ approximateBytes: stateMebibytes * MEBIBYTE.length });
  let count = 0;
  while (!backlog.comesFirst) {
    backlog.noteReceived([{ ...command(++count, 1), data: MEBIBYTE }]);
    backlog.noteWritten();
    backlog.noteApplied([], 250);
    if (commits === undefined) continue;
    const request = appendRequest({ term: commits.term, leaderCommit: count });
    backlog.noteMessage(commits.from, request, { leader: 2, currentTerm: 1 });
  }
  return count;
}

Deno.test("the limits of a backlog grow with the state", () => {
  assertEquals([limitWith(0), limitWith(100)], [192, 392]);
  assertEquals([0, 100].map((size) => limitWith(size, { from: 2, term: 1 })), [32, 132]);
});

Deno.test("only the commits of the present leader show that a follower is not needed", () => {
  assertEquals([limitWith(0, { from: 3, term: 1 }), limitWith(0, { from: 2, term: 0 })], [192, 192]);
});

Deno.test("a follower that works off a backlog acknowledges single writes at once", () => {
  const follower = withUnwrittenEntries();
  follower.feed(10, "with it", 1);
  assertEquals([follower.feed(10, "with it", 1), follower.backlog > 10], [0, true]);
});

Deno.test("entries that wait for the disk are written without another message", () => {
  const follower = withUnwrittenEntries();
  while (follower.replica.nextWakeMs() <= 0) follower.replica.flush();
  assertEquals(follower.replica.view().log.durableIndex, follower.sentUpTo);
});

for (
  const [what, ask, answer] of [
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
    ask(follower);
    assertEquals(follower.sent.at(-1)?.message.type, answer);
  });
}

Deno.test("a write without entries does not wait for a backlog, so a repeated append is answered at once", () => {
  const follower = withUnwrittenEntries();
  const { replica } = follower;
  while (follower.matchIndex < follower.sentUpTo) follower.send(0);
  // After a second, the follower records what is committed since its last write.
  follower.leaderCommit = follower.sentUpTo;
  replica.isResting = true;
  for (let nowMs = 0; nowMs <= 1_100; nowMs += 5) {
    replica.advance(nowMs);
    follower.send(0);
  }
  follower.sentUpTo--;
  follower.send(1);
  assertEquals(follower.sent.map(({ message }) => message.type), ["AppendEntriesResponse"]);
});

Deno.test("a write without entries lets no more entries in, so bursts with pauses are bounded too", () => {
  const follower = stayingBehind();
  const { replica } = follower;
  let nowMs = 0;
  for (let burst = 0; burst < 20; burst++) {
    follower.send(WINDOW);
    while (follower.matchIndex < follower.sentUpTo) follower.send(0);
    follower.leaderCommit = follower.sentUpTo;
    replica.isResting = true;
    for (const untilMs = nowMs + 1_100; nowMs < untilMs; follower.send(0)) replica.advance(nowMs += 5);
    replica.isResting = false;
  }
  assertLess(follower.backlog, 192 + 3 * WINDOW);
});

Deno.test("a follower with a backlog lets one election timeout pass before it stands", () => {
  const follower = stayingBehind();
  follower.feed(30, "without it");
  let nowMs = 0;
  while (follower.replica.view().role === "follower") {
    follower.replica.advance(nowMs += 5);
    follower.replica.flush();
  }
  assertEquals([nowMs, follower.backlog > 0], [2 * 50, true]);
});

Deno.test("a candidate is refused at once, and that lets no more entries in", () => {
  const follower = withUnwrittenEntries();
  assertEquals(follower.receive(3, preVoteRequest(2)).map(({ type }) => type), ["PreVoteResponse"]);
  assertLess(follower.replica.view().log.durableIndex, follower.sentUpTo);
});

Deno.test("a follower whose turns are longer than a heartbeat notices that its leader is dead, and would vote", () => {
  const follower = stayingBehind();
  follower.standStill(0);
  follower.feed(30, "without it");
  for (let turn = 0; turn < 8; turn++) follower.standStill(0);
  const answer = follower.receive(3, preVoteRequest(2, 999, 1)).at(-1);
  assertEquals([answer?.type === "PreVoteResponse" && answer.refusal, follower.backlog > 0], ["none", true]);
});

Deno.test("a pre-vote that is granted does not wait for a backlog: the entries before it are written", () => {
  const follower = withUnwrittenEntries();
  const { replica, sentUpTo } = follower;
  for (let nowMs = 5; nowMs <= 55; nowMs += 5) replica.advance(nowMs);
  assertLess(replica.view().log.durableIndex, sentUpTo);
  const answer = follower.receive(3, preVoteRequest(2, 999, 1)).at(-1);
  assertEquals(answer?.type === "PreVoteResponse" && answer.refusal, "none");
  assertEquals(replica.view().log.durableIndex, sentUpTo);
});
