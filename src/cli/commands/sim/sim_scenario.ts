/**
 * Tells a simulated scenario as a story. The scenario can have a known bug put back.
 *
 * @module
 */
import type { Scenario } from "../../../sim/dsl/scenario.ts";
import { columnsOf } from "../../../sim/report/columns.ts";
import type { Failure, RunResult } from "../../../sim/run.ts";
import { runScenario } from "../../../sim/scenarios/mod.ts";
import { type Lesson, sentencesOfTrace, storyOf } from "../../../sim/report/report.ts";
import type { CliIo } from "../../terminal/io.ts";
import type { SimOptions } from "./sim_options.ts";

/** The width if there is no terminal. */
const USUAL_WIDTH = 100;

/** Runs the chosen scenario on the first seed. */
export function play(scenario: Scenario, { firstSeed, mutant }: SimOptions): RunResult {
  // A run with a bug continues after the first broken promise, to show the consequences.
  const options = mutant === undefined ? {} : { mutant, goesOn: true };
  return runScenario(scenario, firstSeed, { ...options, records: true });
}

/** The report on the run for people. */
export function playReport(scenario: Scenario, result: RunResult, options: SimOptions, io: CliIo): string {
  const { mutant } = options;
  const more = [
    options.isInColumns ? "" : "side by side: --columns",
    options.tracePath === undefined ? "every message: --trace FILE" : "",
    result.failure === undefined ? "on many seeds: --seeds 100" : "",
  ].filter((hint) => hint !== "");
  return [
    ...(mutant === undefined ? [] : [`bug ${mutant.name}: ${mutant.summary} (${mutant.origin})`]),
    `scenario ${scenario.name}: ${scenario.says} (${scenario.source})`,
    "",
    ...tellingOf(result, result.failure, options, io, scenario),
    ...(result.failure === undefined ? ["So it is: every promise has held."] : []),
    "",
    `More: ${more.join("; ")}`,
    "",
  ].join("\n");
}

/** A recorded run as a story, or as a table with a column for each node. */
export function tellingOf(
  result: RunResult,
  failure: Failure | undefined,
  { isInColumns }: SimOptions,
  io: CliIo,
  lesson?: Lesson,
): string[] {
  if (!isInColumns) return storyOf(result, failure, lesson);
  return columnsOf(result, failure, io.columns ?? USUAL_WIDTH, lesson);
}

/** Saves all events of a recorded run. */
export function saveTrace(path: string, { lines, traceHash }: RunResult, io: CliIo): void {
  const text = [...sentencesOfTrace(lines), `trace hash ${traceHash}`].join("\n") + "\n";
  if (path === "-") io.out(text);
  else io.save(path, new TextEncoder().encode(text));
}
