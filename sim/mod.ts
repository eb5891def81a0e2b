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
export { type InvariantName, INVARIANTS } from "./checkers/invariants.ts";
export { ScenarioContext } from "./dsl/context.ts";
export { type Scenario, SETTINGS } from "./dsl/scenario.ts";
export type { Host } from "./host.ts";
export type { Operation } from "./linearizability/history.ts";
export { checkLinearizability, describeViolation } from "./linearizability/linearizability.ts";
export { findKnownBug } from "./mutants/known_bugs.ts";
export { runMutant } from "./mutants/run.ts";
export { formatReport, formatTrace, invariantTitle } from "./report/report.ts";
export { type ShrinkResult, shrinkSteps } from "./report/shrink.ts";
export { catchFailure, type Failure, type RunOptions, type RunResult } from "./run.ts";
export { runVariant, selectScenario, toRunOptions, type Variant } from "./variant.ts";
export { FIGURE_7_LOGS } from "./scenarios/replication.ts";
export type { Settings } from "./settings.ts";
export type { SimClient } from "./workload/client.ts";
export { decodePackets } from "./workload/raw_client.ts";
export { World } from "./world.ts";
export type { Mutant } from "./mutant.ts";
