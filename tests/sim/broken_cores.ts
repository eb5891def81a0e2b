/**
 * Cores with a bug that is in no list: what the simulator says of them was not arranged beforehand.
 */
import type { Mutant } from "../../src/sim/mutant.ts";
import { type RunOptions, type RunResult, runSeed } from "../../src/sim/run.ts";
import { shrink } from "../../src/sim/report/shrink.ts";

/** Off by one: one node less than a majority commits. */
export const SMALL_QUORUM: Mutant = {
  name: "small-quorum",
  summary: "an entry is committed when one node less than a majority has it",
  origin: "this test",
  rules: { quorumIndex: (matchIndexes, quorum) => [...matchIndexes].sort((a, b) => b - a)[quorum - 2] ?? 0 },
  settings: { nodes: 5 },
};

/** Off by one: harmless until a leader is lost at the wrong moment. */
export const LENIENT_VOTERS: Mutant = {
  name: "lenient-voters",
  summary: "a candidate may lack the last entry of the voter",
  origin: "this test",
  rules: { isUpToDate: (candidate, own) => candidate.lastLogIndex + 1 >= own.lastLogIndex },
  // Without an ambush, so that the failure needs faults of the plan.
  settings: { nodes: 3, spares: 0, ambush: 0, faults: { kill: 20, partition: 20, powerCut: 10 } },
};

interface Failing {
  readonly options: RunOptions;
  readonly result: RunResult;
}

const MAX_SEEDS = 300;
// A run is the same each time, and takes long: the tests of one file share it.
const failures = new Map<Mutant, Failing>();
const shrunk = new Map<Mutant, ReturnType<typeof shrink>>();

/** The first seed on which the bug shows. */
export function firstFailure(mutant: Mutant): Failing {
  const found = failures.get(mutant) ?? findFailure(mutant);
  failures.set(mutant, found);
  return found;
}

/** That failure, made small. */
export function smallFailure(mutant: Mutant): ReturnType<typeof shrink> {
  const { options, result } = firstFailure(mutant);
  const small = shrunk.get(mutant) ?? shrink(options, result);
  shrunk.set(mutant, small);
  return small;
}

function findFailure(mutant: Mutant): Failing {
  for (let seed = 1; seed <= MAX_SEEDS; seed++) {
    const options = { seed, mutant };
    const result = runSeed(options);
    if (result.failure !== undefined) return { options, result };
  }
  throw new Error(`${mutant.name} was not noticed within ${MAX_SEEDS} seeds`);
}
