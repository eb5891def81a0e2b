/** Runs the named scenarios on more seeds than `scenarios_test.ts` does, and repeats one seed to compare the runs. */
import { assertEquals } from "@std/assert";
import { runScenario, SCENARIOS } from "../../sim/scenarios/mod.ts";
import { slowTest } from "../support/slow.ts";

const REPEATED_SEED = 3;

for (const seed of [2, REPEATED_SEED]) {
  const isRepeated = seed === REPEATED_SEED;
  slowTest(`all scenarios pass on seed ${seed}${isRepeated ? ", and are deterministic" : ""}`, () => {
    const failed = SCENARIOS.filter((scenario) => {
      const { failure, traceHash } = runScenario(scenario, seed);
      if (isRepeated) assertEquals(runScenario(scenario, seed).traceHash, traceHash, scenario.name);
      return failure !== undefined;
    });
    assertEquals(failed.map(({ name }) => `deno task sim --scenario ${name} --seed ${seed}`), []);
  });
}
