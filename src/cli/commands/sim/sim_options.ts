/**
 * The options of `drafty sim`, read from its arguments. Errors name the wrong value and what would be right.
 *
 * @module
 */
import { exhibitOf, type Mutant, type Scenario } from "../../../sim/mod.ts";
import { MUTANTS } from "../../../sim/mutants/mod.ts";
import { scenarioNamed, SCENARIOS } from "../../../sim/scenarios/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { suggestion, UsageError } from "../../errors.ts";
import { wholeNumber } from "../../values.ts";

const DEFAULT_SEEDS = 100;
/** How many seeds to try for a bug before it counts as a survivor. */
export const HUNT_SEEDS = 1_000;
const MAX_SEEDS = 10_000_000;
const MAX_NODES = 7;
const MAX_JOBS = 256;

export interface SimOptions {
  readonly firstSeed: number;
  readonly seeds: number;
  /** How many processes share the seeds. */
  readonly jobs: number;
  readonly nodes: number | undefined;
  /** Whether the programs use all of `RpcClient`, with its promises. */
  readonly hasLibrary: boolean;
  /** Whether a few kinds of faults strike far more often. */
  readonly hasStorm: boolean;
  readonly scenario: Scenario | undefined;
  readonly mutant: Mutant | undefined;
  /** The scenario to tell as a story. It runs on the first seed, before all other runs. */
  readonly told: Scenario | undefined;
  readonly tracePath: string | undefined;
  readonly isInColumns: boolean;
  readonly isJson: boolean;
  /** Whether each seed gets a line of JSON, and the sum none. */
  readonly tellsEach: boolean;
}

/** `drawSeed` returns the first seed if the arguments name none. */
export async function simOptionsOf(given: Arguments, drawSeed: () => number): Promise<SimOptions> {
  const bug = given.values.get("bug");
  const name = given.values.get("scenario");
  const nodes = numberOf(given, "nodes", 1, MAX_NODES);
  if (name !== undefined && nodes !== undefined) {
    throw new UsageError("--nodes does not go with --scenario, which has its own number; leave --nodes out");
  }
  const hasLibrary = given.flags.has("library");
  if (hasLibrary && (name ?? bug) !== undefined) {
    throw new UsageError(
      "--library does not go with --scenario or --bug, which have their own clients; leave it out",
    );
  }
  const hasStorm = given.flags.has("storm");
  if (hasStorm && (name ?? bug) !== undefined) {
    throw new UsageError(
      "--storm does not go with --scenario or --bug, which have their own faults; leave it out",
    );
  }
  const mutant = bug === undefined ? undefined : await mutantOf(bug);
  // A bug that only one scenario shows is run in that scenario.
  const scenarioName = name ?? mutant?.scenario;
  const scenario = scenarioName === undefined ? undefined : await scenarioOf(scenarioName);
  const tellsEach = given.flags.has("each");
  const clash = ["trace", "jobs", "columns"].find((name) => given.values.has(name) || given.flags.has(name));
  if (tellsEach && clash !== undefined) {
    throw new UsageError(`--${clash} does not go with --each; leave one out`);
  }
  const givenSeeds = numberOf(given, "seeds", 1, MAX_SEEDS);
  const seed = numberOf(given, "seed", 0, Number.MAX_SAFE_INTEGER - (givenSeeds ?? 1));
  const seeds = givenSeeds ??
    (mutant !== undefined && name === undefined && seed === undefined
      ? HUNT_SEEDS
      : seed === undefined
      ? DEFAULT_SEEDS
      : 1);
  const told = given.values.has("seeds") || tellsEach || nodes !== undefined
    ? undefined
    : name !== undefined
    ? scenario
    : mutant !== undefined && seed === undefined
    ? scenarioNamed(exhibitOf(mutant).scenario)
    : undefined;
  const tracePath = given.values.get("trace");
  if (tracePath !== undefined && seeds > 1 && mutant === undefined && told === undefined) {
    throw new UsageError("--trace writes the trace of one run; name it with --seed, and leave --seeds out");
  }
  if (tracePath === "-" && given.flags.has("json")) {
    throw new UsageError("--trace - and --json both take standard output; leave --json out, or name a file");
  }
  const jobs = numberOf(given, "jobs", 1, MAX_JOBS);
  if (jobs !== undefined && mutant !== undefined) {
    throw new UsageError(
      "--jobs shares many seeds, and --bug ends at the first that shows it; leave --jobs out",
    );
  }
  if (jobs !== undefined && (told !== undefined || tracePath !== undefined)) {
    throw new UsageError(
      "--jobs shares many seeds, and this is about one; leave --jobs out, or give --seeds",
    );
  }
  // A known bug or a story uses the same seed every time, so that everybody sees the same.
  const firstSeed = seed ?? (mutant === undefined && told === undefined ? drawSeed() : 1);
  return {
    firstSeed,
    seeds,
    jobs: Math.min(jobs ?? 1, seeds),
    nodes,
    hasLibrary,
    hasStorm,
    scenario,
    mutant,
    told,
    tracePath,
    isInColumns: given.flags.has("columns"),
    isJson: given.flags.has("json"),
    tellsEach,
  };
}

/** The arguments that, with its seed, give the same run again. */
export function argumentsOfRun({ nodes, mutant, scenario, hasStorm, hasLibrary }: SimOptions): string[] {
  return [
    ...(nodes === undefined ? [] : ["--nodes", `${nodes}`]),
    ...(scenario === undefined ? [] : ["--scenario", scenario.name]),
    ...(mutant === undefined ? [] : ["--bug", mutant.name]),
    ...(hasStorm ? ["--storm"] : []),
    ...(hasLibrary ? ["--library"] : []),
  ];
}

async function mutantOf(name: string): Promise<Mutant> {
  const mutant = MUTANTS.find((mutant) => mutant.name === name);
  if (mutant !== undefined) return mutant;
  const near = await suggestion(name, MUTANTS.map((mutant) => mutant.name));
  throw new UsageError(`--bug ${name} is not known${near || "; --bug list shows all"}`);
}

async function scenarioOf(name: string): Promise<Scenario> {
  const scenario = SCENARIOS.find((scenario) => scenario.name === name);
  if (scenario === undefined) {
    const near = await suggestion(name, SCENARIOS.map((scenario) => scenario.name));
    throw new UsageError(`--scenario ${name} is not known${near || "; --scenario list shows all"}`);
  }
  return scenario;
}

function numberOf(given: Arguments, option: string, min: number, max: number): number | undefined {
  const text = given.values.get(option);
  return text === undefined ? undefined : wholeNumber(option, text, min, max);
}
