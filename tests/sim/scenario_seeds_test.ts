/** The named scenarios hold on more seeds than the one of `scenarios_test.ts`. */
import { assertEquals } from "@std/assert";
import { runScenario, SCENARIOS } from "../../src/sim/scenarios/mod.ts";
import { slowTest } from "../../tools/slow_test.ts";

for (const seed of [2, 3]) {
  slowTest(`all scenarios hold on seed ${seed}`, () => {
    const failed = SCENARIOS.filter((scenario) => runScenario(scenario, seed).failure !== undefined);
    assertEquals(failed.map(({ name }) => `drafty sim --scenario ${name} --seed ${seed}`), []);
  });
}
