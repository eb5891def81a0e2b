/** Mutants that are not in the built-in list, so the simulator's reports are not tuned for them. */
import type { InvariantName } from "../../sim/checkers/invariants.ts";
import type { Mutant } from "../../sim/mutant.ts";
import { type RunOptions, type RunResult, runSeed } from "../../sim/run.ts";
import { shrink, type ShrinkResult } from "../../sim/report/shrink.ts";
import { NO_ASYNC_CLIENTS } from "../../sim/settings.ts";

interface TestMutant extends Mutant {
  /** The violation to search for. A bug can violate several invariants, depending on the history. */
  readonly violates: InvariantName;
}

/** Off by one: commits with one node fewer than a quorum. */
export const SMALL_QUORUM: TestMutant = {
  name: "small-quorum",
  summary: "commits an entry with one node fewer than a quorum",
  origin: "this test",
  violates: "committed-on-quorum",
  rules: { quorumIndex: (matchIndexes, quorum) => [...matchIndexes].sort((a, b) => b - a)[quorum - 2] ?? 0 },
  settings: { nodes: 5 },
};

/** Off by one: harmless until a leader is lost at the wrong moment. */
export const LENIENT_VOTERS: TestMutant = {
  name: "lenient-voters",
  summary: "grants a vote to a candidate that lacks the voter's last entry",
  origin: "this test",
  violates: "leader-completeness",
  rules: { isUpToDate: (candidate, own) => candidate.lastLogIndex + 1 >= own.lastLogIndex },
  // Leader isolation is off, so that the failure depends on faults in the plan. A short run shrinks in seconds.
  settings: {
    ...NO_ASYNC_CLIENTS,
    safetyMs: 4_000,
    nodes: 3,
    spares: 0,
    leaderIsolation: 0,
    faults: { kill: 20, partition: 20, powerCut: 10 },
  },
};

interface Failing {
  readonly options: RunOptions;
  readonly result: RunResult;
}

const MAX_SEEDS = 300;
// Runs are deterministic and slow, so cache them.
const failures = new Map<Mutant, Failing>();
const shrunk = new Map<Mutant, ShrinkResult>();

/** The first run that violates `mutant.violates`. */
export async function firstFailure(mutant: TestMutant): Promise<Failing> {
  const found = failures.get(mutant) ?? await findFailure(mutant);
  failures.set(mutant, found);
  return found;
}

/** The result of shrinking `firstFailure(mutant)`. */
export async function shrunkFailure(mutant: TestMutant): Promise<ShrinkResult> {
  const { options, result } = await firstFailure(mutant);
  const small = shrunk.get(mutant) ?? await shrink(options, result);
  shrunk.set(mutant, small);
  return small;
}

async function findFailure(mutant: TestMutant): Promise<Failing> {
  for (let seed = 1; seed <= MAX_SEEDS; seed++) {
    const options = { seed, mutant };
    const result = await runSeed(options);
    if (result.failure?.invariant === mutant.violates) return { options, result };
  }
  throw new Error(`${mutant.name} did not violate ${mutant.violates} within ${MAX_SEEDS} seeds`);
}
