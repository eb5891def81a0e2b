/** Log timestamps depend on no single clock and never overstate elapsed time. */
import { assertEquals } from "@std/assert";
import { decodeTimestamp, encodeTimestamp, type Timestamp } from "../../../packraft/mod.ts";
import { createLeader, ELECTION_MAX_MS, type TestServer } from "../../support/raft/harness.ts";
import {
  appendRequest,
  appendResponse,
  command,
  preVoteResponse,
  voteResponse,
} from "../../support/raft/messages.ts";

const NOON_MS = Date.UTC(2026, 0, 1, 12);
const YEARS_MS = 30 * 365 * 86_400_000;
const OPTIONS = { encodeTimestamp };

function loggedTimestamps(server: TestServer): (Timestamp | undefined)[] {
  return server.log.map(({ headers }) => headers === undefined ? undefined : decodeTimestamp(headers));
}

function propose(server: TestServer, count = 1): void {
  const data = new Uint8Array();
  const proposals = Array.from({ length: count }, (_, token) => ({ token, data }));
  server.step({ kind: "propose", proposals });
  server.settle();
}

Deno.test("the first entry of a batch carries the elapsed time, which is never counted twice", () => {
  const leader = createLeader([1], 1, [], OPTIONS);
  for (const [ms, count] of [[20, 3], [0, 1], [0.5, 1], [0.5, 1], [7.9, 1], [0.2, 1]] as const) {
    leader.wait(ms);
    propose(leader, count);
  }
  const passed = loggedTimestamps(leader).map((stamp) => stamp?.passedMs);
  assertEquals(passed, [0, 20, undefined, undefined, undefined, undefined, 1, 7, 1]);
});

for (
  const { name, skewsMs, expectedSkewMs } of [
    { name: "all clocks are correct", skewsMs: [0, 0, 0], expectedSkewMs: 0 },
    { name: "the clocks are an hour apart", skewsMs: [-3_600_000, 3_600_000, 0], expectedSkewMs: 0 },
    { name: "the leader's clock is ahead", skewsMs: [YEARS_MS, 0, 50], expectedSkewMs: 50 },
    { name: "a follower's clock is ahead", skewsMs: [0, 50, YEARS_MS], expectedSkewMs: 50 },
    { name: "the leader's clock is behind", skewsMs: [-YEARS_MS, 0, 50], expectedSkewMs: 0 },
    {
      name: "a majority is wrong, which is undetectable",
      skewsMs: [YEARS_MS, 0, YEARS_MS],
      expectedSkewMs: YEARS_MS,
    },
  ]
) {
  Deno.test(`a leader logs the time that a majority of clocks has reached: ${name}`, () => {
    const leader = createLeader([1, 2, 3], 1, [], OPTIONS);
    const [own = 0, ...others] = skewsMs;
    leader.step({ kind: "time", nowMs: leader.nowMs, wallMs: NOON_MS + own });
    others.forEach((ms, at) =>
      leader.step({
        kind: "message",
        from: at + 2,
        wallMs: NOON_MS + ms,
        message: appendResponse({ term: 1 }),
      })
    );
    leader.nowMs += 10;
    leader.step({ kind: "time", nowMs: leader.nowMs, wallMs: NOON_MS + own + 10 });
    propose(leader);
    assertEquals(loggedTimestamps(leader).at(-1), { timeMs: NOON_MS + expectedSkewMs + 10, passedMs: 10 });
  });
}

Deno.test("an expired clock sample does not count towards the majority", () => {
  const leader = createLeader([1, 2, 3], 1, [], OPTIONS);
  const startMs = leader.nowMs;
  const trueMs = () => NOON_MS + leader.nowMs - startMs;
  const reportClock = (from: number, skewMs: number) =>
    leader.step({
      kind: "message",
      from,
      wallMs: trueMs() + skewMs,
      message: appendResponse({ term: 1 }),
    });
  reportClock(3, YEARS_MS);
  while (leader.nowMs - startMs <= 2 * ELECTION_MAX_MS) {
    reportClock(2, 0);
    leader.nowMs += 10;
    leader.step({ kind: "time", nowMs: leader.nowMs, wallMs: trueMs() });
  }
  reportClock(2, YEARS_MS);
  propose(leader);
  assertEquals(loggedTimestamps(leader).at(-1)?.timeMs, trueMs());
});

Deno.test("the slowest clock of a bare majority sets the time, until a third node responds", () => {
  const leader = createLeader([1, 2, 3], 1, [], OPTIONS);
  leader.step({ kind: "time", nowMs: leader.nowMs, wallMs: NOON_MS });
  const loggedMs = [[3, NOON_MS - 600_000], [2, NOON_MS]].map(([from = 0, wallMs]) => {
    leader.step({ kind: "message", from, wallMs, message: appendResponse({ term: 1 }) });
    leader.nowMs += 10;
    leader.step({ kind: "time", nowMs: leader.nowMs, wallMs: NOON_MS + 20 });
    propose(leader);
    return Math.round((loggedTimestamps(leader).at(-1)!.timeMs - NOON_MS) / 1_000);
  });
  assertEquals(loggedMs, [-600, 0]);
});

Deno.test("no wall-clock time is logged without samples from a majority", () => {
  const leader = createLeader([1, 2, 3], 1, [], OPTIONS);
  leader.nowMs += 10;
  leader.step({ kind: "time", nowMs: leader.nowMs, wallMs: NOON_MS });
  propose(leader);
  assertEquals(loggedTimestamps(leader).at(-1), { timeMs: 0, passedMs: 10 });
});

Deno.test("elapsed time uses the slower of two clocks and excludes stalls beyond the election timeout", () => {
  const leader = createLeader([1], 1, [], OPTIONS);
  const from = leader.nowMs;
  leader.step({ kind: "time", nowMs: from + 100, monotonicMs: from + 5_000 }); // the wall clock was set
  leader.step({ kind: "time", nowMs: from + 9_000, monotonicMs: from + 5_030 }); // the election clock jumped
  leader.step({ kind: "time", nowMs: from + 9_100, monotonicMs: from + 5_130, stalledMs: 93 });
  leader.step({ kind: "time", nowMs: from + 10_100, monotonicMs: from + 6_130, stalledMs: 993 });
  propose(leader);
  assertEquals(loggedTimestamps(leader).at(-1)?.passedMs, 100 + 30 + 100 + 7);
});

Deno.test("a new leader counts time up to its last leader contact, excluding the leaderless gap", () => {
  const follower = createLeader([1, 2, 3], 1, [], OPTIONS); // a former leader
  follower.wait(40);
  follower.receiveDurably(
    2,
    appendRequest({ term: 2, prevLogIndex: 1, prevLogTerm: 1, entries: [command(2, 2)] }),
  );
  for (let i = 0; i < 5; i++) {
    follower.wait(50);
    follower.receiveDurably(2, appendRequest({ term: 2, prevLogIndex: 2, prevLogTerm: 2 }));
  }
  follower.wait(ELECTION_MAX_MS);
  follower.receiveDurably(3, preVoteResponse(2, 3));
  follower.wait(20);
  follower.receiveDurably(3, voteResponse(3));
  assertEquals(follower.view.role, "leader");
  follower.wait(15);
  propose(follower);
  assertEquals(loggedTimestamps(follower).slice(2).map((stamp) => stamp?.passedMs), [250, 15]);
});

Deno.test("a re-elected leader counts time up to its last quorum contact", () => {
  const leader = createLeader([1, 2, 3], 1, [], OPTIONS);
  leader.wait(60);
  leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 1 }));
  leader.wait(30);
  leader.receiveDurably(3, preVoteResponse(7, 8)); // reveals term 7
  leader.wait(ELECTION_MAX_MS);
  leader.receiveDurably(3, preVoteResponse(7, 8));
  leader.receiveDurably(3, voteResponse(8));
  assertEquals([leader.view.role, loggedTimestamps(leader).at(-1)?.passedMs], ["leader", 60]);
});

Deno.test("logTime appends a timestamped no-op, on the leader only", () => {
  const leader = createLeader([1, 2, 3], 1, [], OPTIONS);
  leader.wait(30);
  leader.step({ kind: "logTime" });
  leader.settle();
  assertEquals([leader.log.at(-1)?.kind, loggedTimestamps(leader).at(-1)?.passedMs], ["noop", 30]);
  leader.receiveDurably(2, appendRequest({ term: 2 }));
  const { lastLogIndex } = leader.view;
  leader.step({ kind: "logTime" });
  assertEquals(leader.view.lastLogIndex, lastLogIndex);
});

Deno.test("entries carry the wall-clock time while elapsed time is paused", () => {
  const leader = createLeader([1], 1, [], OPTIONS);
  leader.nowMs += 100;
  leader.step({ kind: "time", nowMs: leader.nowMs, wallMs: NOON_MS, applyWaitMs: 10 * ELECTION_MAX_MS });
  propose(leader);
  assertEquals(loggedTimestamps(leader).at(-1), { timeMs: NOON_MS, passedMs: 0 });
});

/** A leader of three whose clocks all show noon. */
function createLeaderAtNoon() {
  const leader = createLeader([1, 2, 3], 1, [], OPTIONS);
  const startMs = leader.nowMs;
  const advance = (ms: number, stalledMs = 0) => {
    leader.nowMs += ms;
    leader.step({ kind: "time", nowMs: leader.nowMs, wallMs: NOON_MS + leader.nowMs - startMs, stalledMs });
  };
  const receiveReadings = (wallMs: number) => {
    for (const from of [2, 3]) {
      leader.step({ kind: "message", from, wallMs, message: appendResponse({ term: 1 }) });
    }
  };
  const logTimeMs = () => {
    propose(leader);
    return loggedTimestamps(leader).at(-1)?.timeMs;
  };
  advance(0);
  receiveReadings(NOON_MS);
  return { leader, advance, receiveReadings, logTimeMs };
}

Deno.test("after a stall, a leader logs the current time, even if older readings were waiting for it", () => {
  const { advance, receiveReadings, logTimeMs } = createLeaderAtNoon();
  advance(5_000, 5_000);
  assertEquals(logTimeMs(), NOON_MS + 5_000);
  advance(1);
  receiveReadings(NOON_MS + 10);
  assertEquals(logTimeMs(), NOON_MS + 5_001);
});

Deno.test("a jump of one of the leader's clocks does not move its estimate of the others", () => {
  const { leader, logTimeMs } = createLeaderAtNoon();
  const fromMs = leader.nowMs;
  leader.step({ kind: "time", nowMs: fromMs + 10, monotonicMs: fromMs + YEARS_MS });
  leader.step({ kind: "time", nowMs: fromMs + 100, monotonicMs: fromMs + YEARS_MS + 10 });
  assertEquals(logTimeMs(), NOON_MS + 20);
});

Deno.test("the logged time follows clocks that are set back", () => {
  const { advance, receiveReadings, logTimeMs } = createLeaderAtNoon();
  advance(10);
  receiveReadings(NOON_MS - 60_000);
  assertEquals(logTimeMs(), NOON_MS - 60_000);
});

Deno.test("a step back that looks like a delay is followed once the earlier readings expire", () => {
  const { advance, receiveReadings, logTimeMs } = createLeaderAtNoon();
  let passedMs = 0;
  while (passedMs <= 2 * ELECTION_MAX_MS) {
    advance(50);
    passedMs += 50;
    receiveReadings(NOON_MS + passedMs - 30);
  }
  assertEquals(logTimeMs(), NOON_MS + passedMs - 30);
});

Deno.test("while the clocks of a bare majority differ, every entry records by how much", () => {
  const leader = createLeader([1, 2, 3], 1, [], OPTIONS);
  leader.step({ kind: "time", nowMs: leader.nowMs, wallMs: NOON_MS });
  const logged = [[3, NOON_MS - 600_000], [2, NOON_MS]].map(([from = 0, wallMs]) => {
    leader.step({ kind: "message", from, wallMs, message: appendResponse({ term: 1 }) });
    propose(leader, 2);
    return loggedTimestamps(leader).slice(-2).map((stamp) => stamp?.uncertaintyMs);
  });
  assertEquals(logged, [[600_000, 600_000], [undefined, undefined]]);
});
