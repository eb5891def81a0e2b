/**
 * Runs many seeds and totals their faults and operations, to show what the campaign exercised.
 *
 * @module
 */
import type { Mutant } from "./mutant.ts";
import type { Failure, RunResult } from "./run.ts";

/** The determinism check repeats one run in this many, starting with the first. */
const RUNS_PER_REPEAT = 50;

/** Runs one seed: as a random run or in a scenario. */
export type Runner = (
  seed: number,
  options: { readonly recordTrace: boolean },
) => RunResult | Promise<RunResult>;

export interface FailedSeed {
  readonly seed: number;
  readonly failure: Failure;
}

/** The parts of a run's result that a campaign uses. */
export type Outcome = Pick<
  RunResult,
  "seed" | "failure" | "simulatedMs" | "events" | "faults" | "operations" | "fencedWrites"
>;

export class CampaignTotals {
  seeds = 0;
  simulatedMs = 0;
  events = 0;
  readonly failed: FailedSeed[] = [];
  readonly faults: Record<string, number> = {};
  readonly operations = { ok: 0, unknown: 0, retries: 0 };
  readonly fencedWrites = { accepted: 0, rejected: 0 };

  add({ seed, failure, simulatedMs, events, faults, operations, fencedWrites }: Outcome): void {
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
    this.fencedWrites.accepted += fencedWrites.accepted;
    this.fencedWrites.rejected += fencedWrites.rejected;
  }
}

/** Lazily runs `count` seeds starting at `firstSeed`. */
export async function* campaign(firstSeed: number, count: number, run: Runner): AsyncGenerator<RunResult> {
  for (let i = 0; i < count; i++) {
    const result = await run(firstSeed + i, { recordTrace: false });
    yield i % RUNS_PER_REPEAT === 0 ? checkDeterminism(result, run) : result;
  }
}

/**
 * Repeats a run and returns `first`, marked as a determinism failure if the two runs differ. That failure
 * overrides any other, since no seed can then be reproduced.
 */
async function checkDeterminism(first: RunResult, run: Runner): Promise<RunResult> {
  const again = await run(first.seed, { recordTrace: false });
  if (again.traceHash === first.traceHash && again.failure?.detail === first.failure?.detail) return first;
  const detail =
    `the traces of two runs of seed ${first.seed} differ: ${first.traceHash}, ${again.traceHash}`;
  return { ...first, failure: { invariant: "determinism", detail, atMs: first.simulatedMs } };
}

export interface MutantResult {
  readonly mutant: Mutant;
  /** The seed that killed the mutant; undefined if it survived. */
  readonly killed: FailedSeed | undefined;
  /** How many seeds were run, the last one included. */
  readonly seeds: number;
}

/** Runs seeds 1 to `maxSeeds` until one kills the mutant. */
export async function runUntilKilled(mutant: Mutant, maxSeeds: number, run: Runner): Promise<MutantResult> {
  for (let seed = 1; seed <= maxSeeds; seed++) {
    const { failure } = await run(seed, { recordTrace: false });
    if (failure !== undefined) return { mutant, killed: { seed, failure }, seeds: seed };
  }
  return { mutant, killed: undefined, seeds: maxSeeds };
}
