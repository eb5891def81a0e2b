/**
 * The deterministic simulator: runs, campaigns and reports.
 *
 * @module
 */
export {
  campaign,
  CampaignTotals,
  type FailedSeed,
  type MutantResult,
  type Outcome,
  type Runner,
  runUntilKilled,
} from "./campaign.ts";
export type { Scenario } from "./dsl/scenario.ts";
export { generateStorm } from "./faults/storm.ts";
export { findKnownBug } from "./mutants/known_bugs.ts";
export { runMutant } from "./mutants/run.ts";
export { formatColumns } from "./report/columns.ts";
export { formatReport, formatTrace, invariantTitle, type TestedProperty } from "./report/report.ts";
export { type ShrinkResult, shrinkSteps } from "./report/shrink.ts";
export { type Failure, type RunOptions, type RunResult, runSeed } from "./run.ts";
export { runWithLibrary } from "./workload/library_run.ts";
export type { Mutant } from "./mutant.ts";
