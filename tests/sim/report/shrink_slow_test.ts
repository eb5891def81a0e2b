/** Shrinking of failing runs. */
import { assert, assertEquals, assertLess, assertStringIncludes } from "@std/assert";
import { runSeed } from "../../../sim/run.ts";
import type { World } from "../../../sim/world.ts";
import { shrink, shrinkSteps } from "../../../sim/report/shrink.ts";
import { firstFailure, LENIENT_VOTERS, shrunkFailure, SMALL_QUORUM } from "../test_mutants.ts";
import { slowTest } from "../../support/slow.ts";

slowTest("shrink() removes all faults if the bug needs none", async () => {
  assertEquals((await firstFailure(SMALL_QUORUM)).result.failure?.invariant, "committed-on-quorum");
  const { result: small } = await shrunkFailure(SMALL_QUORUM);
  assertEquals(small.failure?.invariant, "committed-on-quorum");
  assertEquals(small.plan, []);
  assertEquals(small.settings.clients, 1);
});

slowTest("shrink() keeps exactly the faults that the failure needs", async () => {
  const { result } = await firstFailure(LENIENT_VOTERS);
  assertEquals(result.failure?.invariant, "leader-completeness");
  const { options: small, result: shrunk } = await shrunkFailure(LENIENT_VOTERS);
  assertEquals(shrunk.failure?.invariant, "leader-completeness");
  assert(shrunk.plan.length > 0, "the failure needs at least one fault");
  assertLess(shrunk.plan.length, result.plan.length);
  for (const left of shrunk.plan) {
    const without = await runSeed({ ...small, plan: shrunk.plan.filter((action) => action !== left) });
    assert(without.failure?.invariant !== "leader-completeness", `${left.fault.kind} is not needed`);
  }
});

slowTest("shrink() reduces the failure of a lease client to that client", async () => {
  // The planted bug: one client's timers fire four times too late, so it cannot keep a lease alive.
  const onCreate = (world: World) => {
    const createProcess = world.process.bind(world);
    world.process = (name, options) => {
      const process = createProcess(name, options);
      const after = process.after.bind(process);
      if (name === "client 151") process.after = (delayMs, run) => after(4 * delayMs, run);
      return process;
    };
  };
  const options = {
    seed: 1,
    onCreate,
    override: { coordinationClients: 3, libraryClients: 1, safetyMs: 2_000 },
  };
  const failed = await runSeed(options);
  assertEquals(failed.failure?.invariant, "availability");
  const { result: { failure, plan, settings } } = await shrink(options, failed);
  assertEquals(failure?.invariant, "availability");
  assertStringIncludes(failure?.detail ?? "", "keep a lease");
  assertLess(plan.length, failed.plan.length);
  assertEquals([settings.coordinationClients, settings.libraryClients], [1, 0]);
});

slowTest("shrink() returns options that reproduce the failure, and a recorded trace", async () => {
  const shrunk = await shrunkFailure(LENIENT_VOTERS);
  const again = await runSeed(shrunk.options);
  assertEquals(again.failure, shrunk.result.failure);
  assertEquals(again.traceHash, shrunk.result.traceHash);
  assert(shrunk.result.lines.length > 0);
});

slowTest("shrink() is deterministic", async () => {
  const { options, result } = await firstFailure(LENIENT_VOTERS);
  const a = await shrunkFailure(LENIENT_VOTERS);
  const b = await shrink(options, result);
  assertEquals(a.result.traceHash, b.result.traceHash);
  assertEquals([a.runs, a.result.plan], [b.runs, b.result.plan]);
});

slowTest("shrink() returns its best result when it reaches maxRuns", async () => {
  const { options, result } = await firstFailure(LENIENT_VOTERS);
  const { runs, result: shrunk } = await shrink(options, result, { maxRuns: 3, maxEvents: Infinity });
  assertEquals(runs, 4); // includes the final recording run
  assertEquals(shrunk.failure?.invariant, "leader-completeness");
});

slowTest("shrinkSteps() reports progress after each run and stops on request", async () => {
  const { options, result } = await firstFailure(LENIENT_VOTERS);
  const steps = shrinkSteps(options, result);
  const first = await steps.next();
  assert(first.done !== true);
  assertEquals([first.value.runs, first.value.faultsLeft <= result.plan.length], [1, true]);
  const second = await steps.next();
  assert(second.done !== true);
  const end = await steps.next("stop");
  assert(end.done === true);
  assertEquals(end.value.runs, 3); // includes the final recording run
  assertEquals(end.value.result.failure?.invariant, "leader-completeness");
  assert(end.value.result.lines.length > 0);
});
