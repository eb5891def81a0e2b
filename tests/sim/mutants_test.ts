/**
 * Every known bug put back: the simulator must notice.
 */
import { assert, assertEquals, assertGreaterOrEqual } from "@std/assert";
import { hunt } from "../../src/sim/campaign.ts";
import { mutantNamed, MUTANTS } from "../../src/sim/mutants/mod.ts";
import { runMutant } from "../../src/sim/mutants/run.ts";
import { runSeed } from "../../src/sim/run.ts";
import { slowTest } from "../../tools/slow_test.ts";

const MAX_SEEDS = 200;

Deno.test("MUTANTS has at least 25 bugs, each with its own name, what is wrong and where it was found", () => {
  assertGreaterOrEqual(MUTANTS.length, 25);
  assertEquals(new Set(MUTANTS.map(({ name }) => name)).size, MUTANTS.length);
  for (const { name, summary, origin } of MUTANTS) {
    assert(/^[a-z]+(-[a-z]+)*$/.test(name), name);
    assert(summary.length > 10 && origin.length > 3, name);
  }
});

Deno.test("mutantNamed() finds a bug by its name", () => {
  assertEquals(mutantNamed("votes-twice")?.name, "votes-twice");
  assertEquals(mutantNamed("votes-thrice"), undefined);
});

for (const mutant of MUTANTS) {
  slowTest(`runSeed() notices the bug ${mutant.name}: ${mutant.summary}`, () => {
    const { killed } = hunt(mutant, MAX_SEEDS, (seed, { records }) => runMutant(mutant, seed, records));
    assert(killed !== undefined, `survives ${MAX_SEEDS} seeds`);
  });
}

slowTest("runSeed() finds nothing under the settings of the mutants when no bug is put back", () => {
  // Equal settings make equal runs.
  const distinct = new Map(MUTANTS.map((mutant) => [JSON.stringify(mutant.settings), mutant]));
  for (const { name, settings } of distinct.values()) {
    if (settings === undefined) continue;
    const { failure } = runSeed({ seed: 1, override: settings });
    assertEquals(failure, undefined, `with the settings of ${name}: drafty sim --seed 1`);
  }
});
