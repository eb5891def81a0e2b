import { assertEquals } from "@std/assert";
import { ForeignNodes } from "../../src/replica/foreign_nodes.ts";

const MEMORY_MS = 1_000;

/** Node 1's conclusion after each other voter in turn identifies as part of a foreign cluster. */
function detectWrongCluster(voters: number[], gapMs = 0): boolean[] {
  const foreignNodes = new ForeignNodes(MEMORY_MS);
  return voters.slice(1).map((node) =>
    foreignNodes.recordForeign(node, { voters, hasLeader: false }, node * gapMs)
  );
}

Deno.test("a node is in the wrong cluster only if a strict majority of its voters is foreign", () => {
  assertEquals(detectWrongCluster([1, 2]), [false]);
  assertEquals(detectWrongCluster([1, 2, 3]), [false, true]);
  assertEquals(detectWrongCluster([1, 2, 3, 4]), [false, false, true]);
});

Deno.test("a foreign node is forgotten after a period without contact", () => {
  assertEquals(detectWrongCluster([1, 2, 3], MEMORY_MS), [false, true]);
  assertEquals(detectWrongCluster([1, 2, 3], MEMORY_MS + 1), [false, false]);
});
