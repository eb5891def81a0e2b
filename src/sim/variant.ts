/**
 * Selects the kind of run for a seed, so that the command line and the playground reproduce the same one.
 *
 * @module
 */
import { runScenario, type Scenario, type ScenarioRunOptions } from "./dsl/scenario.ts";
import { generateStorm } from "./faults/storm.ts";
import type { Mutant } from "./mutant.ts";
import { type RunOptions, type RunResult, runSeed } from "./run.ts";
import { runWithLibrary } from "./workload/library_run.ts";

/** Everything besides the seed that determines a run. */
export interface Variant {
  readonly nodes: number | undefined;
  /** Whether simulated clients use the async `RpcClient` API. */
  readonly hasLibrary: boolean;
  /** Whether to inject a few kinds of fault at a much higher rate. */
  readonly hasStorm: boolean;
  readonly scenario: Scenario | undefined;
  readonly mutant: Mutant | undefined;
}

export function runVariant(
  variant: Variant,
  seed: number,
  options: Omit<ScenarioRunOptions, "mutant">,
): RunResult | Promise<RunResult> {
  const all = { ...toRunOptions(variant, seed), ...options };
  if (variant.scenario !== undefined) return runScenario(variant.scenario, seed, all);
  return variant.hasLibrary ? runWithLibrary(all) : runSeed(all);
}

export function toRunOptions({ mutant, nodes, hasStorm }: Variant, seed: number): RunOptions {
  return {
    seed,
    ...(mutant === undefined ? {} : { mutant }),
    override: { ...(hasStorm ? generateStorm(seed) : {}), ...(nodes === undefined ? {} : { nodes }) },
  };
}
