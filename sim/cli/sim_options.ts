/**
 * Parses the options of `deno task sim`.
 *
 * @module
 */
import { type Arguments, flag, option } from "../../src/cli/arguments.ts";
import { suggestion, UsageError } from "../../src/cli/errors.ts";
import { integer } from "../../src/cli/values.ts";
import { findKnownBug, type Mutant, type Scenario, type Variant } from "../mod.ts";
import { MUTANTS } from "../mutants/mod.ts";
import { findScenario, SCENARIOS } from "../scenarios/mod.ts";

const DEFAULT_SEEDS = 100;
/** Seeds to try before a mutant counts as a survivor. */
export const MUTANT_SEARCH_SEEDS = 1_000;
const MAX_SEEDS = 10_000_000;
const MAX_NODES = 7;
const MAX_JOBS = 256;

export const SIM_OPTIONS = {
  seed: option(
    "S",
    "first seed, or the only one without --seeds (default: random)",
    integer(0, Number.MAX_SAFE_INTEGER - MAX_SEEDS),
  ),
  seeds: option("N", "number of seeds to run (default: 100)", integer(1, MAX_SEEDS)),
  jobs: option("N", "number of parallel processes", integer(1, MAX_JOBS)),
  nodes: option("N", "cluster size, 1 to 7 (default: 3 or 5, depending on the seed)", integer(1, MAX_NODES)),
  scenario: option("NAME", "run a scripted scenario; --scenario list shows all"),
  bug: option("NAME", "inject a known bug; --bug list shows all"),
  storm: flag("inject a few kinds of fault up to 200 times a minute"),
  trace: option("FILE", "write a full trace of the reported run; - for standard output"),
  mutants: flag("inject each known bug in turn and show which invariant catches it"),
  json: flag("print one JSON object"),
  each: flag("print one line of JSON as each seed finishes"),
};
export type SimArguments = Arguments<typeof SIM_OPTIONS>;

export interface SimOptions extends Variant {
  readonly firstSeed: number;
  readonly seeds: number;
  /** The number of parallel processes. */
  readonly jobs: number;
  /** The scenario to report in full. It runs on the first seed, before any search. */
  readonly reportedScenario: Scenario | undefined;
  readonly tracePath: string | undefined;
  readonly isJson: boolean;
  /** Print one line of JSON per seed instead of a summary. */
  readonly printEach: boolean;
}

/**
 * Validates the arguments of `deno task sim` and applies the defaults. `drawSeed` supplies a random first
 * seed if one is needed.
 */
export async function parseSimOptions(args: SimArguments, drawSeed: () => number): Promise<SimOptions> {
  const bug = args.bug;
  const name = args.scenario;
  const nodes = args.nodes;
  if (name !== undefined && nodes !== undefined) {
    throw new UsageError("--nodes cannot be used with --scenario, which sets the cluster size");
  }
  const hasStorm = args.storm === true;
  if (hasStorm && (name ?? bug) !== undefined) {
    throw new UsageError(
      "--storm cannot be used with --scenario or --bug, which define their own faults",
    );
  }
  const mutant = bug === undefined ? undefined : await requireMutant(bug);
  // Some bugs are triggered only by a specific scenario.
  const scenarioName = name ?? mutant?.scenario;
  const scenario = scenarioName === undefined ? undefined : await requireScenario(scenarioName);
  const printEach = args.each === true;
  const conflict = ["trace", "jobs"].find((name) => name in args);
  if (printEach && conflict !== undefined) {
    throw new UsageError(`--${conflict} cannot be used with --each`);
  }
  const requestedSeeds = args.seeds;
  const seed = args.seed;
  const seeds = requestedSeeds ??
    (mutant !== undefined && name === undefined && seed === undefined
      ? MUTANT_SEARCH_SEEDS
      : seed === undefined
      ? DEFAULT_SEEDS
      : 1);
  const reportedScenario = args.seeds !== undefined || printEach || nodes !== undefined
    ? undefined
    : name !== undefined
    ? scenario
    : mutant !== undefined && seed === undefined
    ? findScenario(findKnownBug(mutant).scenario)
    : undefined;
  const tracePath = args.trace;
  if (tracePath !== undefined && seeds > 1 && mutant === undefined && reportedScenario === undefined) {
    throw new UsageError("--trace requires a single run; use --seed without --seeds");
  }
  if (tracePath === "-" && args.json) {
    throw new UsageError(
      "--trace - and --json both write to standard output; omit --json or trace to a file",
    );
  }
  const jobs = args.jobs;
  if (jobs !== undefined && mutant !== undefined) {
    throw new UsageError(
      "--jobs cannot be used with --bug, which stops at the first failing seed",
    );
  }
  if (jobs !== undefined && (reportedScenario !== undefined || tracePath !== undefined)) {
    throw new UsageError(
      "--jobs requires multiple seeds; omit it or specify --seeds",
    );
  }
  // Known bugs and scenario reports default to a fixed seed for reproducible output.
  const firstSeed = seed ?? (mutant === undefined && reportedScenario === undefined ? drawSeed() : 1);
  return {
    firstSeed,
    seeds,
    jobs: Math.min(jobs ?? 1, seeds),
    nodes,
    hasStorm,
    scenario,
    mutant,
    reportedScenario,
    tracePath,
    isJson: args.json === true,
    printEach,
  };
}

/** The arguments, other than the seed, that reproduce a run. */
export function replayArguments({ nodes, mutant, scenario, hasStorm }: SimOptions): string[] {
  return [
    ...(nodes === undefined ? [] : ["--nodes", `${nodes}`]),
    ...(scenario === undefined ? [] : ["--scenario", scenario.name]),
    ...(mutant === undefined ? [] : ["--bug", mutant.name]),
    ...(hasStorm ? ["--storm"] : []),
  ];
}

async function requireMutant(name: string): Promise<Mutant> {
  const mutant = MUTANTS.find((mutant) => mutant.name === name);
  if (mutant !== undefined) return mutant;
  const match = await suggestion(name, MUTANTS.map((mutant) => mutant.name));
  throw new UsageError(`unknown bug ${name}${match || "; --bug list shows all"}`);
}

async function requireScenario(name: string): Promise<Scenario> {
  const scenario = SCENARIOS.find((scenario) => scenario.name === name);
  if (scenario === undefined) {
    const match = await suggestion(name, SCENARIOS.map((scenario) => scenario.name));
    throw new UsageError(`unknown scenario ${name}${match || "; --scenario list shows all"}`);
  }
  return scenario;
}
