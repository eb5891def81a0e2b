import { assert, assertEquals } from "@std/assert";
import { toEventPlatform } from "../../../src/client/transport/event_platform.ts";
import { type LeaderRequest, LeaderSearch } from "../../../src/client/routing/leader_search.ts";
import { FakeTime } from "../../support/client/fake_time.ts";

const SERVER = { host: "a", port: 1 };

function createRequest(deadlineMs = 5_000, signal?: AbortSignal): LeaderRequest {
  return { limits: { deadlineMs, signal } };
}

/** Starts a backoff and records whether the request has resumed. */
function paused(
  search: LeaderSearch,
  request: LeaderRequest,
  pauseMs: number,
  maxMs: number,
): { resumed: boolean } {
  const state = { resumed: false };
  search.pause(request, pauseMs, maxMs, () => state.resumed = true);
  return state;
}

Deno.test("LeaderSearch lets one request probe while the others wait", async () => {
  const time = new FakeTime();
  const search = new LeaderSearch(toEventPlatform(time));
  const prober = createRequest();
  const other = createRequest();
  const first = paused(search, prober, 10, 5_000);
  const second = paused(search, other, 10, 5_000);
  assert(search.isInProgress);
  await time.pass(10);
  assertEquals([first.resumed, second.resumed], [true, false]);
  search.found(SERVER);
  await time.pass(0);
  assert(second.resumed);
  assertEquals(search.leader, SERVER);
  assert(!search.isInProgress);
});

Deno.test("LeaderSearch promotes a waiting request when the prober fails", async () => {
  const time = new FakeTime();
  const search = new LeaderSearch(toEventPlatform(time));
  const prober = createRequest();
  const other = createRequest();
  paused(search, prober, 10, 5_000);
  const second = paused(search, other, 10, 5_000);
  search.onRequestDone(prober);
  await time.pass(0);
  assert(second.resumed);
  const again = paused(search, other, 10, 5_000);
  await time.pass(10);
  assert(again.resumed, "the new prober waits only for its own backoff");
});

Deno.test("LeaderSearch respects each request's maximum wait", async () => {
  const time = new FakeTime();
  const search = new LeaderSearch(toEventPlatform(time));
  const first = paused(search, createRequest(), 50, 20);
  const second = paused(search, createRequest(), 50, 30);
  await time.pass(20);
  assertEquals([first.resumed, second.resumed], [true, false]);
  await time.pass(10);
  assert(second.resumed);
});

Deno.test("LeaderSearch applies only a request's own backoff when the leader is known", async () => {
  const time = new FakeTime();
  const search = new LeaderSearch(toEventPlatform(time));
  search.found(SERVER);
  const busy = [paused(search, createRequest(), 10, 5_000), paused(search, createRequest(), 10, 5_000)];
  assert(!search.isInProgress);
  await time.pass(10);
  assert(busy.every(({ resumed }) => resumed));
});

Deno.test("LeaderSearch keeps the cached leader when another server fails", () => {
  const search = new LeaderSearch(toEventPlatform(new FakeTime()));
  search.found(SERVER);
  search.lost({ host: "b", port: 1 });
  assertEquals(search.leader, SERVER);
  search.lost({ ...SERVER });
  assertEquals(search.leader, undefined);
});

Deno.test("LeaderSearch hands a timed-out search to the request with the latest deadline and wakes aborted ones", async () => {
  const time = new FakeTime();
  const search = new LeaderSearch(toEventPlatform(time));
  const prober = createRequest(100);
  const successor = createRequest(900);
  const waits = [
    prober,
    createRequest(200),
    successor,
    createRequest(300),
    createRequest(999, AbortSignal.abort()),
  ]
    .map((request) => paused(search, request, 10, request.limits.deadlineMs));
  await time.pass(10);
  await time.pass(90);
  search.onRequestDone(prober);
  await time.pass(0);
  assertEquals(waits.map(({ resumed }) => resumed), [true, false, true, false, true]);
  search.onRequestDone(successor);
  await time.pass(0);
  assert(
    waits.every(({ resumed }) => resumed),
    "a prober that finishes before its deadline wakes all waiters",
  );
});
