/**
 * Many seeds, one after the other, and what they add up to: faults and operations are counted, to show that they did
 * happen.
 *
 * @module
 */
import type { Mutant } from "./mutant.ts";
import type { Failure, RunResult } from "./run.ts";

/** At this interval a run is repeated, beginning with the first. Both times must give the same result. */
const RUNS_PER_REPEAT = 50;

/** Runs one seed: by itself, in a scenario, or through the promises of the client. */
export type Runner<Result = RunResult | Promise<RunResult>> = (
  seed: number,
  options: { readonly records: boolean },
) => Result;

/** A seed and the promise that it saw broken. */
export interface FailedSeed {
  readonly seed: number;
  readonly failure: Failure;
}

/** The parts of a run's result that a campaign uses. */
export type Outcome = Pick<
  RunResult,
  "seed" | "failure" | "simulatedMs" | "events" | "faults" | "operations"
>;

/** The sums of a campaign. */
export class Tally {
  seeds = 0;
  simulatedMs = 0;
  events = 0;
  readonly failed: FailedSeed[] = [];
  readonly faults: Record<string, number> = {};
  readonly operations = { ok: 0, unknown: 0, retries: 0 };

  add({ seed, failure, simulatedMs, events, faults, operations }: Outcome): void {
    this.seeds++;
    this.simulatedMs += simulatedMs;
    this.events += events;
    if (failure !== undefined) this.failed.push({ seed, failure });
    for (const [kind, count] of Object.entries(faults)) {
      this.faults[kind] = (this.faults[kind] ?? 0) + count;
    }
    this.operations.ok += operations.ok;
    this.operations.unknown += operations.unknown;
    this.operations.retries += operations.retries;
  }
}

/** Runs `count` seeds from `firstSeed` on. Runs as far as the results are taken. */
export async function* campaign(firstSeed: number, count: number, run: Runner): AsyncGenerator<RunResult> {
  for (let i = 0; i < count; i++) {
    const result = await run(firstSeed + i, { records: false });
    yield i % RUNS_PER_REPEAT === 0 ? repeated(result, run) : result;
  }
}

/** Repeats a run. A difference is a failure of its own, and the worst: no other seed can be trusted. */
async function repeated(first: RunResult, run: Runner): Promise<RunResult> {
  const again = await run(first.seed, { records: false });
  if (again.traceHash === first.traceHash && again.failure?.detail === first.failure?.detail) return first;
  const detail =
    `the traces of two runs of seed ${first.seed} differ: ${first.traceHash}, ${again.traceHash}`;
  return { ...first, failure: { invariant: "determinism", detail, atMs: first.simulatedMs } };
}

/** How a mutant fared. */
export interface MutantVerdict {
  readonly mutant: Mutant;
  /** The seed that killed it and the promise that it broke; undefined for a survivor. */
  readonly killed: FailedSeed | undefined;
  /** How many seeds were run, the last one included. */
  readonly seeds: number;
}

/** Runs a mutant on seeds from 1 until it is noticed, `maxSeeds` at most. */
export function hunt(mutant: Mutant, maxSeeds: number, run: Runner<RunResult>): MutantVerdict {
  for (let seed = 1; seed <= maxSeeds; seed++) {
    const { failure } = run(seed, { records: false });
    if (failure !== undefined) return { mutant, killed: { seed, failure }, seeds: seed };
  }
  return { mutant, killed: undefined, seeds: maxSeeds };
}
