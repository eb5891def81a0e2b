/**
 * Runs a mutant in its scenario if it has one, otherwise in a random run with its settings.
 *
 * @module
 */
import type { Mutant } from "../mutant.ts";
import { type RunResult, runSeed } from "../run.ts";
import { findScenario, runScenario } from "../scenarios/mod.ts";

export function runMutant(
  mutant: Mutant,
  seed: number,
  recordTrace: boolean,
): RunResult | Promise<RunResult> {
  if (mutant.scenario === undefined) return runSeed({ seed, mutant, recordTrace });
  const scenario = findScenario(mutant.scenario);
  if (scenario === undefined) throw new RangeError(`unknown scenario ${mutant.scenario}`);
  return runScenario(scenario, seed, { mutant, recordTrace });
}
