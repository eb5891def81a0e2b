/**
 * Selects the kind of run for a seed, so that the command line and the playground reproduce the same one.
 *
 * @module
 */
import { Random } from "./platform/mod.ts";
import { runScenario, type Scenario, type ScenarioRunOptions } from "./dsl/scenario.ts";
import { generateStorm } from "./faults/storm.ts";
import type { Mutant } from "./mutant.ts";
import { type RunOptions, type RunResult, runSeed } from "./run.ts";
import { SLOW_RUNS } from "./slow/runs.ts";

const SLOW_RUN_RATIO = 0.2;

/** Everything besides the seed that determines a run. */
export interface Variant {
  readonly nodes: number | undefined;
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
  const scenario = selectScenario(variant, seed);
  if (scenario !== undefined) return runScenario(scenario, seed, all);
  return runSeed(all);
}

/**
 * The scenario that a seed runs, or undefined for a random run. If the variant specifies nothing, some seeds
 * run one of the `SLOW_RUNS` scenarios.
 */
export function selectScenario(variant: Variant, seed: number): Scenario | undefined {
  const { scenario, mutant, nodes, hasStorm } = variant;
  if ((scenario ?? mutant ?? nodes) !== undefined || hasStorm) return scenario;
  const random = new Random(seed, "slow run");
  return random.chance(SLOW_RUN_RATIO) ? random.pick(SLOW_RUNS) : undefined;
}

export function toRunOptions({ mutant, nodes, hasStorm }: Variant, seed: number): RunOptions {
  return {
    seed,
    ...(mutant === undefined ? {} : { mutant }),
    override: { ...(hasStorm ? generateStorm(seed) : {}), ...(nodes === undefined ? {} : { nodes }) },
  };
}
