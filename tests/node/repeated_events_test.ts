import { assertEquals, assertNotEquals } from "@std/assert";
import { repeatedKindOf } from "../../src/node/node.ts";

Deno.test("repeatedKindOf() takes refusals of one node for the same reason for one kind, whatever the term", () => {
  const refusal = { kind: "voteRefused", to: 3, term: 7, preVote: true, reason: "leaderAlive" } as const;
  assertEquals(repeatedKindOf(refusal), repeatedKindOf({ ...refusal, term: 8 }));
  assertNotEquals(repeatedKindOf(refusal), repeatedKindOf({ ...refusal, to: 2 }));
  assertNotEquals(repeatedKindOf(refusal), repeatedKindOf({ ...refusal, preVote: false }));
});

Deno.test("repeatedKindOf() lets what happens to the node itself be said each time", () => {
  const event = { kind: "role", from: "follower", to: "leader", term: 1, reason: "2 of 3 votes" } as const;
  assertEquals(repeatedKindOf(event), undefined);
});
