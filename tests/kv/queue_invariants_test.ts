/** The queues' assertions, which must never stop a node. */
import { assertEquals, assertThrows } from "@std/assert";
// The query gives a copy of the module that no other test has enabled.
import { assertInTests, defined, enableQueueAssertions } from "../../src/kv/queues/invariants.ts?copy";

Deno.test("a violated invariant throws only once assertions are enabled", () => {
  assertInTests(() => false, "it holds");
  assertEquals(defined<number>(undefined, "it exists"), undefined);
  enableQueueAssertions();
  assertThrows(() => assertInTests(() => false, "it holds"), Error, "queue invariant violated: it holds");
  assertThrows(() => defined(undefined, "it exists"), Error, "queue invariant violated: it exists");
  assertEquals(defined(0, "it exists"), 0);
});
