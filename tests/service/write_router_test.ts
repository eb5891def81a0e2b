/** Which attempts a follower makes for a caller that has gone. The simulator covers the callers that stay. */
import { assertEquals } from "@std/assert";
import type { RaftView } from "../../src/raft/mod.ts";
import { createRejection, type Presence, WriteRouter } from "../../src/service/requests/mod.ts";
import { ManualClock } from "../support/manual_clock.ts";

const BYTES = new Uint8Array(16);
const WRITE = {
  type: "SubmitRequest",
  clientId: BYTES,
  sequence: 1,
  acknowledgedUpTo: 0,
  command: BYTES,
} as const;

/** Node 3, with one pending write. */
function startWrite(leader: number, initial: Partial<Presence> = {}, timeoutMs = 20_000) {
  const clock = new ManualClock();
  const view = { id: 3, leader, currentTerm: 1, configuration: { members: [{ id: 1 }, { id: 2 }] } };
  const presence = { isClosed: false, ...initial };
  const events: string[] = [];
  const router = new WriteRouter({
    platform: { now: () => clock.now(), after: clock.after.bind(clock), random: () => 0 },
    view: () => view as unknown as RaftView,
    propose: () => events.push("proposed"),
    send: (to) => events.push(`sent to ${to}`),
  });
  const limits = { deadlineMs: clock.now() + timeoutMs, signal: new AbortController().signal, presence };
  router.add(undefined, WRITE, limits, ({ type }, isInDoubt) => events.push(isInDoubt ? "in doubt" : type));
  const elect = (leader: number) => {
    Object.assign(view, { leader, currentTerm: view.currentTerm + 1 });
    router.followLeader();
  };
  return { clock, presence, events, router, elect };
}

for (const sign of ["isClosed", "hasHungUp"] as const) {
  Deno.test(`a new leader does not get the write of a caller with ${sign}`, () => {
    for (const [leader, expected] of [[0, ["ErrorResponse"]], [1, ["sent to 1", "in doubt"]]] as const) {
      const { presence, events, elect } = startWrite(leader);
      presence[sign] = true;
      elect(2);
      assertEquals(events, [...expected]);
    }
  });
}

Deno.test("a new leader does not get a write whose deadline has passed since the last sweep", () => {
  const { clock, events, elect } = startWrite(0, {}, 5);
  clock.advance(6);
  elect(1);
  assertEquals(events, ["ErrorResponse"]);
});

Deno.test("after a half-close, a write gets one attempt and its response, however slow", () => {
  const { clock, events, router } = startWrite(1, { hasHungUp: true });
  clock.advance(5_000);
  router.receive(1, { type: "ProposeResponse", id: 1, index: 1, result: BYTES });
  assertEquals(events, ["sent to 1", "SubmitResponse"]);
});

Deno.test("after a half-close, a rejected write is not retried", () => {
  const { clock, events, router } = startWrite(1, { hasHungUp: true });
  router.receive(1, { ...createRejection("busy", ""), type: "ProposeRejection", id: 1 });
  clock.advance(100);
  assertEquals(events, ["sent to 1", "ErrorResponse"]);
});

Deno.test("a write that must be undone is retried only if it may have taken effect", () => {
  for (const [leader, expected] of [[0, ["ErrorResponse"]], [1, ["sent to 1", "sent to 2"]]] as const) {
    const { presence, events, elect } = startWrite(leader, { needsOutcome: true });
    presence.isClosed = true;
    elect(2);
    assertEquals(events, [...expected]);
  }
});
