/** Runs the named scenarios on more seeds than `scenarios_test.ts` does. */
import { assertEquals } from "@std/assert";
import { runScenario, SCENARIOS } from "../../sim/scenarios/mod.ts";
import { slowTest } from "../support/slow.ts";

for (const seed of [2, 3]) {
  slowTest(`all scenarios pass on seed ${seed}`, () => {
    const failed = SCENARIOS.filter((scenario) => runScenario(scenario, seed).failure !== undefined);
    assertEquals(failed.map(({ name }) => `deno task sim --scenario ${name} --seed ${seed}`), []);
  });
}
