import { assert, assertEquals } from "@std/assert";
import { eventPlatformOf } from "../../../src/client/transport/event_platform.ts";
import { LeaderSearch, type Seeker } from "../../../src/client/routing/leader_search.ts";
import { FakeTime } from "../fake_time.ts";

const SERVER = { host: "a", port: 1 };

function seeker(deadlineMs = 5_000, signal?: AbortSignal): Seeker {
  return { limits: { deadlineMs, signal } };
}

/** Lets a request pause and notes when it goes on. */
function paused(search: LeaderSearch, request: Seeker, pauseMs: number, maxMs: number): { isOver: boolean } {
  const state = { isOver: false };
  search.pause(request, pauseMs, maxMs, () => state.isOver = true);
  return state;
}

Deno.test("LeaderSearch lets one request look and the others wait for what it finds", async () => {
  const time = new FakeTime();
  const search = new LeaderSearch(eventPlatformOf(time));
  const [scout, other] = [seeker(), seeker()];
  const first = paused(search, scout, 10, 5_000);
  const second = paused(search, other, 10, 5_000);
  assert(search.isUnderWay);
  await time.pass(10);
  assertEquals([first.isOver, second.isOver], [true, false]);
  search.found(SERVER);
  await time.pass(0);
  assert(second.isOver);
  assertEquals(search.leader, SERVER);
  assert(!search.isUnderWay);
});

Deno.test("LeaderSearch lets another request look when the first has failed", async () => {
  const time = new FakeTime();
  const search = new LeaderSearch(eventPlatformOf(time));
  const [scout, other] = [seeker(), seeker()];
  paused(search, scout, 10, 5_000);
  const second = paused(search, other, 10, 5_000);
  search.ended(scout);
  await time.pass(0);
  assert(second.isOver);
  const again = paused(search, other, 10, 5_000);
  await time.pass(10);
  assert(again.isOver, "it looks now, so it waits for its own pause only");
});

Deno.test("LeaderSearch lets nobody wait longer than it may", async () => {
  const time = new FakeTime();
  const search = new LeaderSearch(eventPlatformOf(time));
  const first = paused(search, seeker(), 50, 20);
  const second = paused(search, seeker(), 50, 30);
  await time.pass(20);
  assertEquals([first.isOver, second.isOver], [true, false]);
  await time.pass(10);
  assert(second.isOver);
});

Deno.test("LeaderSearch makes a request wait for its own pause only while the leader is known", async () => {
  const time = new FakeTime();
  const search = new LeaderSearch(eventPlatformOf(time));
  search.found(SERVER);
  const busy = [paused(search, seeker(), 10, 5_000), paused(search, seeker(), 10, 5_000)];
  assert(!search.isUnderWay);
  await time.pass(10);
  assert(busy.every(({ isOver }) => isOver));
});

Deno.test("LeaderSearch forgets a leader only by its own failure", () => {
  const search = new LeaderSearch(eventPlatformOf(new FakeTime()));
  search.found(SERVER);
  search.lost({ host: "b", port: 1 });
  assertEquals(search.leader, SERVER);
  search.lost({ ...SERVER });
  assertEquals(search.leader, undefined);
});

Deno.test("LeaderSearch hands a search that was given up to the request with the most time, and ends aborted ones", async () => {
  const time = new FakeTime();
  const search = new LeaderSearch(eventPlatformOf(time));
  const [scout, successor] = [seeker(100), seeker(900)];
  const waits = [scout, seeker(200), successor, seeker(300), seeker(999, AbortSignal.abort())]
    .map((request) => paused(search, request, 10, request.limits.deadlineMs));
  await time.pass(100);
  search.ended(scout);
  await time.pass(0);
  assertEquals(waits.map(({ isOver }) => isOver), [true, false, true, false, true]);
  search.ended(successor);
  await time.pass(0);
  assert(waits.every(({ isOver }) => isOver), "it had time left, so it has met what all should learn");
});
