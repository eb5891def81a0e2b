/**
 * Mutation testing: random seeds must detect every known bug.
 *
 * Searching for all of them takes minutes, so `deno task test:all` searches for the classic bugs and one of each topic,
 * and `deno task stress sim-mutants` for all. `scenario_mutants_test.ts` always runs every bug, in its own scenario.
 */
import { assert, assertEquals, assertGreaterOrEqual } from "@std/assert";
import { runUntilKilled } from "../../sim/campaign.ts";
import { CLASSIC_BUGS, findMutant, MUTANT_GROUPS, MUTANTS } from "../../sim/mutants/mod.ts";
import { runMutant } from "../../sim/mutants/run.ts";
import { runSeed } from "../../sim/run.ts";
import { environmentVariable } from "../../src/cli/environment.ts";
import { slowTest } from "../support/slow.ts";

const MAX_SEEDS = 200;
const FIRST_OF_EACH_TOPIC = Object.values(MUTANT_GROUPS).map(([first]) => first);
const SAMPLE = MUTANTS.filter((mutant) =>
  CLASSIC_BUGS.includes(mutant.name) || FIRST_OF_EACH_TOPIC.includes(mutant)
);
const SEARCHED = environmentVariable("DRAFTY_ALL_MUTANTS") ? MUTANTS : SAMPLE;
/**
 * Seeds to try first, for the bugs that take long to find. A change to the simulator can make one stale, which only
 * costs time. `deno task sim --mutants` prints the current ones.
 */
const KILLING_SEEDS: Readonly<Record<string, number>> = {
  "acknowledgement-kept": 8,
  "atomic-partly-applied": 6,
  "batch-split-in-transit": 3,
  "candidate-ignores-leader": 4,
  "changes-before-own-commit": 3,
  "changes-while-changing": 3,
  "counts-old-terms": 13,
  "fixed-election-timeout": 11,
  "match-is-log-length": 7,
  "no-consistency-check": 7,
  "no-range-checks": 3,
  "old-configuration-used": 3,
  "one-session-for-a-batch": 6,
  "promoted-too-early": 3,
  "reads-compacted-revision": 3,
  "retry-with-new-id": 7,
  "sends-a-truncated-batch": 6,
  "service-renumbers-write": 3,
  "service-skips-barrier": 8,
  "snapshot-needed-one-too-late": 3,
  "staleness-unconfirmed": 5,
  "vote-needs-both": 18,
  "votes-twice": 10,
};

Deno.test("MUTANTS has at least 25 bugs, each with a unique name, a summary and an origin", () => {
  assertGreaterOrEqual(MUTANTS.length, 25);
  assertEquals(new Set(MUTANTS.map(({ name }) => name)).size, MUTANTS.length);
  for (const { name, summary, origin } of MUTANTS) {
    assert(/^[a-z]+(-[a-z]+)*$/.test(name), name);
    assert(summary.length > 10 && origin.length > 3, name);
  }
});

Deno.test("findMutant() finds a bug by its name", () => {
  assertEquals(findMutant("votes-twice")?.name, "votes-twice");
  assertEquals(findMutant("votes-thrice"), undefined);
});

for (const mutant of SEARCHED) {
  slowTest(`runSeed() detects the bug ${mutant.name}: ${mutant.summary}`, async () => {
    const knownSeed = KILLING_SEEDS[mutant.name];
    if (knownSeed !== undefined && (await runMutant(mutant, knownSeed, false)).failure !== undefined) return;
    const { killed } = await runUntilKilled(
      mutant,
      MAX_SEEDS,
      (seed, { recordTrace }) => runMutant(mutant, seed, recordTrace),
    );
    assert(killed !== undefined, `survives ${MAX_SEEDS} seeds`);
  });
}

slowTest("runSeed() passes with each mutant's settings when the bug is not injected", async () => {
  // Identical settings produce identical runs.
  const distinct = new Map(SEARCHED.map((mutant) => [JSON.stringify(mutant.settings), mutant]));
  for (const { name, summary, origin, settings } of distinct.values()) {
    if (settings === undefined) continue;
    const { failure } = await runSeed({ seed: 1, mutant: { name, summary, origin, settings } });
    assertEquals(failure, undefined, `with the settings of ${name}: deno task sim --seed 1`);
  }
});
