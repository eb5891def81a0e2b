import { assertEquals } from "@std/assert";
import { Strangers } from "../../src/replica/foreign_nodes.ts";

const MEMORY_MS = 1_000;

/** What node 1 concludes each time, when strangers speak as all other voters, one after the other. */
function verdicts(voters: number[], gapMs = 0): boolean[] {
  const strangers = new Strangers(MEMORY_MS);
  return voters.slice(1).map((node) =>
    strangers.heardStranger(node, { voters, hasLeader: false }, node * gapMs)
  );
}

Deno.test("a node is in the wrong place when most of its voters are strangers, and not when half are", () => {
  assertEquals(verdicts([1, 2]), [false]);
  assertEquals(verdicts([1, 2, 3]), [false, true]);
  assertEquals(verdicts([1, 2, 3, 4]), [false, false, true]);
});

Deno.test("a stranger that has been silent for long counts no more", () => {
  assertEquals(verdicts([1, 2, 3], MEMORY_MS), [false, true]);
  assertEquals(verdicts([1, 2, 3], MEMORY_MS + 1), [false, false]);
});
