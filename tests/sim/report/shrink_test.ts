/**
 * A failing run made small.
 */
import { assert, assertEquals, assertLess } from "@std/assert";
import { runSeed } from "../../../src/sim/run.ts";
import { shrink, shrinking } from "../../../src/sim/report/shrink.ts";
import { firstFailure, LENIENT_VOTERS, SMALL_QUORUM, smallFailure } from "../broken_cores.ts";
import { slowTest } from "../../../tools/slow_test.ts";

slowTest("shrink() leaves no fault where a bug needs none", () => {
  assertEquals(firstFailure(SMALL_QUORUM).result.failure?.invariant, "committed-on-quorum");
  const { result: small } = smallFailure(SMALL_QUORUM);
  assertEquals(small.failure?.invariant, "committed-on-quorum");
  assertEquals(small.plan, []);
  assertEquals(small.settings.clients, 1);
});

slowTest("shrink() keeps exactly the faults that a failure takes", () => {
  const { result } = firstFailure(LENIENT_VOTERS);
  assertEquals(result.failure?.invariant, "leader-completeness");
  const { options: small, result: shrunk } = smallFailure(LENIENT_VOTERS);
  assertEquals(shrunk.failure?.invariant, "leader-completeness");
  assertLess(shrunk.plan.length, result.plan.length);
  for (const left of shrunk.plan) {
    const without = runSeed({ ...small, plan: shrunk.plan.filter((action) => action !== left) });
    assert(without.failure?.invariant !== "leader-completeness", `${left.fault.kind} is not needed`);
  }
});

slowTest("shrink() gives options that fail in the same way again, and its trace as sentences", () => {
  const shrunk = smallFailure(LENIENT_VOTERS);
  const again = runSeed(shrunk.options);
  assertEquals(again.failure, shrunk.result.failure);
  assertEquals(again.traceHash, shrunk.result.traceHash);
  assert(shrunk.result.lines.length > 0);
});

slowTest("shrink() gives the same on every call", () => {
  const { options, result } = firstFailure(LENIENT_VOTERS);
  const [a, b] = [smallFailure(LENIENT_VOTERS), shrink(options, result)];
  assertEquals(a.result.traceHash, b.result.traceHash);
  assertEquals([a.runs, a.result.plan], [b.runs, b.result.plan]);
});

slowTest("shrink() ends at its limit of runs, with what it has by then", () => {
  const { options, result } = firstFailure(LENIENT_VOTERS);
  const { runs, result: shrunk } = shrink(options, result, { maxRuns: 3, maxEvents: Infinity });
  assertEquals(runs, 4); // and the one that records
  assertEquals(shrunk.failure?.invariant, "leader-completeness");
});

slowTest("shrinking() tells after each run how far it is, and ends at once when that is enough", () => {
  const { options, result } = firstFailure(LENIENT_VOTERS);
  const steps = shrinking(options, result);
  const first = steps.next();
  assert(first.done !== true);
  assertEquals([first.value.runs, first.value.faultsLeft <= result.plan.length], [1, true]);
  const second = steps.next();
  assert(second.done !== true);
  const end = steps.next("enough");
  assert(end.done === true);
  assertEquals(end.value.runs, 3); // and the one that records
  assertEquals(end.value.result.failure?.invariant, "leader-completeness");
  assert(end.value.result.lines.length > 0);
});
