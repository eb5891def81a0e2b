import { assertEquals, assertNotEquals } from "@std/assert";
import { getThrottleKey } from "../../src/node/node.ts";

Deno.test("getThrottleKey() groups vote rejections by node and reason, regardless of term", () => {
  const rejection = { kind: "voteRejected", to: 3, term: 7, preVote: true, reason: "leaderAlive" } as const;
  assertEquals(getThrottleKey(rejection), getThrottleKey({ ...rejection, term: 8 }));
  assertNotEquals(getThrottleKey(rejection), getThrottleKey({ ...rejection, to: 2 }));
  assertNotEquals(getThrottleKey(rejection), getThrottleKey({ ...rejection, preVote: false }));
});

Deno.test("getThrottleKey() never throttles role changes", () => {
  const event = {
    kind: "role",
    from: "follower",
    to: "leader",
    term: 1,
    reason: { code: "elected", text: "2 of 3 votes" },
  } as const;
  assertEquals(getThrottleKey(event), undefined);
});
