/** What a leader tells state machines of time: by no single clock, and never more than has passed. */
import { assertEquals } from "@std/assert";
import { encodeTimeStamp, type TimeStamp, timeStampIn } from "../../../packraft/mod.ts";
import { ELECTION_MAX_MS, leaderOf, type TestServer } from "../harness.ts";
import { appendRequest, appendResponse, command, preVoteResponse, voteResponse } from "../messages.ts";

const NOON_MS = Date.UTC(2026, 0, 1, 12);
const YEARS_MS = 30 * 365 * 86_400_000;
const OPTIONS = { encodeTimeStamp };

/** What the entries of a log tell of time. */
function stampsOf(server: TestServer): (TimeStamp | undefined)[] {
  return server.log.map(({ headers }) => headers === undefined ? undefined : timeStampIn(headers));
}

function propose(server: TestServer, count = 1): void {
  const data = new Uint8Array();
  const proposals = Array.from({ length: count }, (_, token) => ({ token, data }));
  server.step({ kind: "propose", proposals });
  server.settle();
}

Deno.test("the first entry of a batch tells how much time has passed, and no time is told twice", () => {
  const leader = leaderOf([1], 1, [], OPTIONS);
  for (const [ms, count] of [[20, 3], [0, 1], [0.5, 1], [0.5, 1], [7.9, 1], [0.2, 1]] as const) {
    leader.wait(ms);
    propose(leader, count);
  }
  const passed = stampsOf(leader).map((stamp) => stamp?.passedMs);
  assertEquals(passed, [0, 20, undefined, undefined, undefined, undefined, 1, 7, 1]);
});

for (
  const { name, wrongBy, told } of [
    { name: "when all are right", wrongBy: [0, 0, 0], told: 0 },
    { name: "when they are an hour apart", wrongBy: [-3_600_000, 3_600_000, 0], told: 0 },
    { name: "when the leader is in the future", wrongBy: [YEARS_MS, 0, 50], told: 50 },
    { name: "when another is", wrongBy: [0, 50, YEARS_MS], told: 50 },
    { name: "when the leader is in the past", wrongBy: [-YEARS_MS, 0, 50], told: 0 },
    {
      name: "when a majority is wrong, which nobody can know",
      wrongBy: [YEARS_MS, 0, YEARS_MS],
      told: YEARS_MS,
    },
  ]
) {
  Deno.test(`a leader tells the time that a majority of the clocks has reached: ${name}`, () => {
    const leader = leaderOf([1, 2, 3], 1, [], OPTIONS);
    const [own = 0, ...others] = wrongBy;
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
    assertEquals(stampsOf(leader).at(-1), { timeMs: NOON_MS + told + 10, passedMs: 10 });
  });
}

Deno.test("a clock that was wrong long ago makes no majority with one that is wrong now", () => {
  const leader = leaderOf([1, 2, 3], 1, [], OPTIONS);
  const beganMs = leader.nowMs;
  const trueMs = () => NOON_MS + leader.nowMs - beganMs;
  const hear = (from: number, wrongByMs: number) =>
    leader.step({
      kind: "message",
      from,
      wallMs: trueMs() + wrongByMs,
      message: appendResponse({ term: 1 }),
    });
  hear(3, YEARS_MS);
  while (leader.nowMs - beganMs <= 2 * ELECTION_MAX_MS) {
    hear(2, 0);
    leader.nowMs += 10;
    leader.step({ kind: "time", nowMs: leader.nowMs, wallMs: trueMs() });
  }
  hear(2, YEARS_MS);
  propose(leader);
  assertEquals(stampsOf(leader).at(-1)?.timeMs, trueMs());
});

Deno.test("no time of day is told while too few have told theirs", () => {
  const leader = leaderOf([1, 2, 3], 1, [], OPTIONS);
  leader.nowMs += 10;
  leader.step({ kind: "time", nowMs: leader.nowMs, wallMs: NOON_MS });
  propose(leader);
  assertEquals(stampsOf(leader).at(-1), { timeMs: 0, passedMs: 10 });
});

Deno.test("time counts by whichever clock says less, and not while the process stands still", () => {
  const leader = leaderOf([1], 1, [], OPTIONS);
  const from = leader.nowMs;
  leader.step({ kind: "time", nowMs: from + 100, steadyMs: from + 5_000 }); // the time of day was set
  leader.step({ kind: "time", nowMs: from + 9_000, steadyMs: from + 5_030 }); // the other has jumped
  leader.step({ kind: "time", nowMs: from + 9_100, steadyMs: from + 5_130, stoodStillMs: 93 });
  propose(leader);
  assertEquals(stampsOf(leader).at(-1)?.passedMs, 100 + 30 + 7);
});

Deno.test("a new leader adds the time up to when it last heard its leader, and none in which nobody led", () => {
  const follower = leaderOf([1, 2, 3], 1, [], OPTIONS); // and has led itself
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
  assertEquals(stampsOf(follower).slice(2).map((stamp) => stamp?.passedMs), [250, 15]);
});

Deno.test("a leader that was deposed and leads again counts up to when a majority last answered", () => {
  const leader = leaderOf([1, 2, 3], 1, [], OPTIONS);
  leader.wait(60);
  leader.receiveDurably(2, appendResponse({ term: 1, matchIndex: 1 }));
  leader.wait(30);
  leader.receiveDurably(3, preVoteResponse(7, 8)); // somebody is in term 7
  leader.wait(ELECTION_MAX_MS);
  leader.receiveDurably(3, preVoteResponse(7, 8));
  leader.receiveDurably(3, voteResponse(8));
  assertEquals([leader.view.role, stampsOf(leader).at(-1)?.passedMs], ["leader", 60]);
});

Deno.test("when something is due a leader logs the time by itself, and nobody else does", () => {
  const leader = leaderOf([1, 2, 3], 1, [], OPTIONS);
  leader.wait(30);
  leader.step({ kind: "logTime" });
  leader.settle();
  assertEquals([leader.log.at(-1)?.kind, stampsOf(leader).at(-1)?.passedMs], ["noop", 30]);
  leader.receiveDurably(2, appendRequest({ term: 2 }));
  const { lastLogIndex } = leader.view;
  leader.step({ kind: "logTime" });
  assertEquals(leader.view.lastLogIndex, lastLogIndex);
});
