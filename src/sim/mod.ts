/**
 * The deterministic simulator: runs, campaigns and reports.
 *
 * @module
 */
export {
  campaign,
  type FailedSeed,
  hunt,
  type MutantVerdict,
  type Outcome,
  type Runner,
  Tally,
} from "./campaign.ts";
export type { Scenario } from "./dsl/scenario.ts";
export { stormOf } from "./faults/storm.ts";
export { exhibitOf } from "./mutants/known_bugs.ts";
export { runMutant } from "./mutants/run.ts";
export { columnsOf } from "./report/columns.ts";
export { type Lesson, sentencesOfTrace, storyOf, titleOf } from "./report/report.ts";
export { shrinking, type Shrunk } from "./report/shrink.ts";
export { type Failure, type RunOptions, type RunResult, runSeed } from "./run.ts";
export { runWithLibrary } from "./workload/library_run.ts";
export type { Mutant } from "./mutant.ts";
