import { assertEquals, assertNotEquals } from "@std/assert";
import { getThrottleKey } from "../../../src/observability/log/event_details.ts";

Deno.test("getThrottleKey() groups vote rejections by node and reason, regardless of term", () => {
  const rejection = { kind: "voteRejected", to: 3, term: 7, preVote: true, reason: "leaderAlive" } as const;
  assertEquals(getThrottleKey(rejection), getThrottleKey({ ...rejection, term: 8 }));
  assertNotEquals(getThrottleKey(rejection), getThrottleKey({ ...rejection, to: 2 }));
  assertNotEquals(getThrottleKey(rejection), getThrottleKey({ ...rejection, preVote: false }));
});

Deno.test("getThrottleKey() throttles role changes only if they repeat a pre-vote in the same term", () => {
  const event = {
    kind: "role",
    from: "follower",
    to: "leader",
    term: 1,
    reason: { code: "elected", text: "2 of 3 votes" },
  } as const;
  assertEquals(getThrottleKey(event), undefined);
  const preVote = { ...event, to: "preCandidate" } as const;
  assertNotEquals(getThrottleKey(preVote), undefined);
  assertNotEquals(getThrottleKey(preVote), getThrottleKey({ ...preVote, term: 2 }));
  assertEquals(getThrottleKey({ ...event, from: "preCandidate", to: "candidate" }), undefined);
});
