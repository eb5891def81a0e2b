/**
 * `drafty sim` runs the cluster in a simulated world, seed after seed.
 *
 * @module
 */
import {
  campaign,
  columnsOf,
  exhibitOf,
  type Failure,
  hunt,
  type Lesson,
  type MutantVerdict,
  type Outcome,
  runMutant,
  type Runner,
  type RunOptions,
  type RunResult,
  runSeed,
  runWithLibrary,
  type Scenario,
  sentencesOfTrace,
  shrinking,
  type Shrunk,
  stormOf,
  storyOf,
  Tally,
  titleOf,
} from "../../../sim/mod.ts";
import { MUTANTS } from "../../../sim/mutants/mod.ts";
import { runScenario, scenarioNamed, SCENARIOS } from "../../../sim/scenarios/mod.ts";
import type { Arguments } from "../../arguments.ts";
import { UsageError } from "../../errors.ts";
import { jsonLine } from "../../formats/json.ts";
import { selfCommand } from "../../self.ts";
import { type CliIo, ClosedPipe } from "../../terminal/io.ts";
import { linesOf } from "../../terminal/lines.ts";
import { Progress } from "../../terminal/progress.ts";
import { table } from "../../terminal/table.ts";
import { killAll } from "../lock/process_tree.ts";
import { beforeSignalsEnd } from "../serve/stop_signals.ts";
import { argumentsOfRun, HUNT_SEEDS, type SimOptions, simOptionsOf } from "./sim_options.ts";
import { failedList, failureReport, jsonOfTally, mutantTable, summaryOf } from "./sim_report.ts";
import { createYielder } from "./yielder.ts";

const EXIT_INTERRUPTED = 130;

/** The width if there is no terminal. */
const USUAL_WIDTH = 100;

const EXIT_FAILED = 1;

export function runSim(given: Arguments, io: CliIo): Promise<number> {
  // The exit code is the verdict, so a reader who has seen enough must not end the run with "done".
  return simulate(given, given.flags.has("each") ? io : { ...io, out: (text) => printIfRead(text, io) });
}

/** Returns whether anybody still reads. */
function printIfRead(text: string | Uint8Array, io: CliIo): boolean {
  try {
    io.out(text);
    return true;
  } catch (error) {
    if (error instanceof ClosedPipe) return false;
    throw error;
  }
}

async function simulate(given: Arguments, io: CliIo): Promise<number> {
  const [extra] = given.positionals;
  if (extra !== undefined) throw new UsageError(`sim takes no "${extra}"; leave it out`);
  if (given.flags.has("mutants")) return await runMutants(given, io);
  if (given.values.get("bug") === "list") return listMutants(io, given.flags.has("json"));
  if (given.values.get("scenario") === "list") return listScenarios(io, given.flags.has("json"));
  const options = await simOptionsOf(given, drawSeed);
  if (options.told !== undefined) {
    const startMs = performance.now();
    const result = play(options.told, options);
    // If the scenario does not show the bug on this seed, others are tried.
    if (options.mutant === undefined || result.failure !== undefined) {
      if (options.tracePath !== undefined) saveTrace(options.tracePath, result, io);
      if (options.isJson) io.out(jsonOfTally(tallyOf(result), performance.now() - startMs));
      else io.out(playReport(options.told, result, options, io));
      return result.failure === undefined ? 0 : EXIT_FAILED;
    }
  }
  const run = runnerOf(options);
  if (options.tellsEach) return await tellEach(options, run, io);
  if (!options.isJson) io.out(headOf(options));
  using progress = new Progress(io, { total: options.seeds, quiet: options.isJson });
  const tally = new Tally();
  const startMs = performance.now();
  const note = (outcome: Outcome) => {
    tally.add(outcome);
    showProgress(progress, tally, performance.now() - startMs);
  };
  const traced = await (options.jobs > 1 ? runAllShared : runAll)(options, run, tally, note);
  const wallMs = performance.now() - startMs;
  progress.stop();
  if (options.tracePath !== undefined && traced === undefined) {
    saveTrace(options.tracePath, await run(options.firstSeed, { records: true }), io);
  }
  // People who look at a bug want its story, and not the cost of the search.
  if (options.mutant === undefined && !options.isJson) io.out(summaryOf(tally, wallMs, io.isColourful));
  const isTold = !options.isJson || options.tracePath !== undefined;
  const failures = isTold ? await failuresOf(options, tally, traced, run, io) : "";
  io.out(options.isJson ? jsonOfTally(tally, wallMs) : failures);
  return tally.failed.length > 0 ? EXIT_FAILED : 0;
}

/** Runs the seeds in this process. Returns the first result with a failure. */
async function runAll(
  { firstSeed, seeds, mutant }: SimOptions,
  run: Runner,
  _tally: Tally,
  note: (outcome: Outcome) => void,
): Promise<RunResult | undefined> {
  const breathe = createYielder();
  let traced: RunResult | undefined;
  for await (const result of campaign(firstSeed, seeds, run)) {
    note(result);
    if (result.failure !== undefined) traced ??= result;
    // One failure is enough to show a bug.
    if (mutant !== undefined && result.failure !== undefined) break;
    await breathe();
  }
  return traced;
}

/** The same in several processes. The first seed that failed runs again here, for its story. */
async function runAllShared(
  options: SimOptions,
  run: Runner,
  { failed }: Tally,
  note: (outcome: Outcome) => void,
): Promise<RunResult | undefined> {
  await runShared(options, note);
  failed.sort((a, b) => a.seed - b.seed);
  const [first] = failed;
  return first === undefined ? undefined : run(first.seed, { records: false });
}

async function tellEach({ firstSeed, seeds }: SimOptions, run: Runner, io: CliIo): Promise<number> {
  const breathe = createYielder();
  let exitCode = 0;
  for await (const result of campaign(firstSeed, seeds, run)) {
    const { seed, failure, simulatedMs, events, faults, operations } = result;
    if (failure !== undefined) exitCode = EXIT_FAILED;
    // A process of a campaign ends with its reader.
    if (!printIfRead(jsonLine({ seed, failure, simulatedMs, events, faults, operations }), io)) break;
    await breathe();
  }
  return exitCode;
}

function headOf(options: SimOptions): string {
  const { firstSeed, seeds, nodes, mutant, scenario } = options;
  const lines = [
    seeds === 1
      ? `seed ${firstSeed}`
      : `${mutant === undefined ? "" : "up to "}${seeds} seeds from ${firstSeed}`,
  ];
  if (nodes !== undefined) lines[0] += `, ${nodes} ${nodes === 1 ? "node" : "nodes"}`;
  if (options.hasStorm) lines[0] += seeds === 1 ? ", in a storm" : ", in storms";
  if (options.hasLibrary) lines[0] += ", through the promises of the client";
  if (mutant !== undefined) lines.push(`bug ${mutant.name}: ${mutant.summary} (${mutant.origin})`);
  if (scenario !== undefined) {
    lines.push(`scenario ${scenario.name}: ${scenario.says} (${scenario.source})`);
  }
  return lines.join("\n") + "\n\n";
}

function runnerOf(options: SimOptions): Runner {
  const { scenario, mutant } = options;
  if (options.hasLibrary) {
    return (seed, { records }) => runWithLibrary({ ...runOptionsOf(options, seed), records });
  }
  if (scenario === undefined) {
    return (seed, { records }) => runSeed({ ...runOptionsOf(options, seed), records });
  }
  return (seed, { records }) =>
    runScenario(scenario, seed, { records, ...(mutant === undefined ? {} : { mutant }) });
}

function runOptionsOf({ mutant, nodes, hasStorm }: SimOptions, seed: number): RunOptions {
  return {
    seed,
    ...(mutant === undefined ? {} : { mutant }),
    override: { ...(hasStorm ? stormOf(seed) : {}), ...(nodes === undefined ? {} : { nodes }) },
  };
}

/** Shows the first failure in full, and each other one in a line. */
async function failuresOf(
  options: SimOptions,
  tally: Tally,
  first: RunResult | undefined,
  run: Runner,
  io: CliIo,
): Promise<string> {
  const [failed, ...others] = tally.failed;
  if (failed === undefined || first === undefined) {
    return options.mutant === undefined ? "" : `bug ${options.mutant.name} was not noticed\n`;
  }
  // A scenario is short already, and a run that does not repeat cannot be made smaller. Shrinking cannot wait for promises.
  const isShrinkable = options.scenario === undefined && !options.hasLibrary &&
    failed.failure.invariant !== "determinism";
  const { result, runs } = isShrinkable
    ? await shrunk(runOptionsOf(options, failed.seed), first, io, options.isJson)
    : { result: await run(failed.seed, { records: true }), runs: 0 };
  if (options.tracePath !== undefined) saveTrace(options.tracePath, result, io);
  const replay = (seed: number) => replayOf(options, seed);
  const story = tellingOf(result, result.failure ?? failed.failure, options, io, options.scenario);
  const size = { faults: result.plan.length, faultsBefore: first.plan.length, runs };
  return failureReport(failed, size, story, replay(failed.seed)) +
    (others.length === 0 ? "" : `\nAlso:\n${failedList(others, replay)}`);
}

function replayOf(options: SimOptions, seed: number): string {
  return [`drafty sim --seed ${seed}`, ...argumentsOfRun(options)].join(" ");
}

// ---------------------------------------------------------------------------------------- the museum

function listMutants(io: CliIo, isJson: boolean): number {
  const exhibits = MUTANTS.map((mutant) => {
    const exhibit = exhibitOf(mutant);
    const scenario = scenarioNamed(exhibit.scenario);
    // Shows only the first part of "Raft §5.4.1; drafty #2", which is the paper.
    const section = scenario?.source.split(/[;:]/)[0] ?? null;
    return { bug: mutant.name, section, scenario: exhibit.scenario, breaks: titleOf(exhibit.breaks) };
  });
  if (isJson) {
    io.out(jsonLine(exhibits));
    return 0;
  }
  const rows = exhibits.map(({ bug, section, scenario, breaks }) => [bug, section, scenario, breaks]);
  io.out(table(["bug", "section", "scenario", "breaks"], rows, io));
  io.out("\ndrafty sim --bug NAME puts one back, says what is wrong with it, and tells what comes of it.\n");
  return 0;
}

function listScenarios(io: CliIo, isJson: boolean): number {
  const all = SCENARIOS.map(({ name, says, source }) => ({ scenario: name, says, source }));
  const lines = all.map(({ scenario, says, source }) => `${scenario}\n    ${says} (${source})\n`);
  io.out(isJson ? jsonLine(all) : lines.join(""));
  return 0;
}

/** Runs each known bug in turn. */
async function runMutants(given: Arguments, io: CliIo): Promise<number> {
  const clash = ["library", "storm"].find((flag) => given.flags.has(flag)) ?? [...given.values.keys()][0];
  if (clash !== undefined) throw new UsageError(`--${clash} does not go with --mutants; leave it out`);
  const isJson = given.flags.has("json");
  using progress = new Progress(io, { total: MUTANTS.length, quiet: isJson });
  const breathe = createYielder();
  const startMs = performance.now();
  const verdicts: MutantVerdict[] = [];
  for (const mutant of MUTANTS) {
    verdicts.push(hunt(mutant, HUNT_SEEDS, (seed, { records }) => runMutant(mutant, seed, records)));
    progress.update(verdicts.length, mutant.name);
    await breathe();
  }
  progress.stop();
  const survivors = verdicts.filter(({ killed }) => killed === undefined);
  if (isJson) {
    const mutants = verdicts.map(({ mutant, killed, seeds }) => (
      { name: mutant.name, killed_by: killed?.failure.invariant ?? null, seeds }
    ));
    io.out(JSON.stringify({ mutants, survivors: survivors.length }) + "\n");
  } else {
    io.out(mutantTable(verdicts, io.isColourful));
    const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
    io.out(`${verdicts.length - survivors.length} of ${verdicts.length} mutants killed in ${seconds} s\n`);
  }
  return survivors.length > 0 ? EXIT_FAILED : 0;
}

// ------------------------------------------------------------------------------------------- within

function showProgress(progress: Progress, tally: Tally, wallMs: number): void {
  const perSecond = (tally.seeds * 1_000 / Math.max(wallMs, 1)).toFixed(1);
  const ratio = Math.round(tally.simulatedMs / Math.max(wallMs, 1));
  progress.update(tally.seeds, `${perSecond} seeds/s, ${ratio} × real time, ${tally.failed.length} failed`);
}

function tallyOf(result: RunResult): Tally {
  const tally = new Tally();
  tally.add(result);
  return tally;
}

function drawSeed(): number {
  return crypto.getRandomValues(new Uint32Array(1))[0] ?? 0;
}

/**
 * `drafty sim --jobs`: shares the seeds of a campaign among several processes of this program.
 *
 * They are processes and not threads, because a program that is built into one file has no module that a thread could
 * begin with. Each runs long enough for its code to become fast, and ends with this process: a signal from the terminal
 * reaches all of them, and a process that is left alone ends when it cannot report its next seed.
 *
 * Runs the seeds, and calls `ended` for each: in order within each share, and among them as they come.
 */
async function runShared(options: SimOptions, ended: (outcome: Outcome) => void): Promise<void> {
  const children = sharesOf(options).map((args) => {
    const { program, args: all } = selfCommand(args);
    return new Deno.Command(program, { args: [...all], stdin: "null", stdout: "piped" }).spawn();
  });
  const end = () => killAll(children.map(({ pid }) => pid), "SIGKILL");
  using _ending = beforeSignalsEnd(end);
  try {
    await Promise.all(children.map((child) => follow(child, ended)));
  } finally {
    end();
  }
}

/** The arguments of each process: seeds that follow each other. */
function sharesOf(options: SimOptions): string[][] {
  const { firstSeed, seeds, jobs } = options;
  const common = ["sim", "--each", ...argumentsOfRun(options)];
  return Array.from({ length: jobs }, (_, job) => {
    const [from, upTo] = [job, job + 1].map((place) => Math.floor(place * seeds / jobs)) as [number, number];
    return [...common, "--seed", `${firstSeed + from}`, "--seeds", `${upTo - from}`];
  });
}

async function follow(child: Deno.ChildProcess, ended: (outcome: Outcome) => void): Promise<void> {
  for await (const line of linesOf(child.stdout)) ended(JSON.parse(line));
  const { code, signal } = await child.status;
  // 1 says that a seed failed, and that has been told.
  if (code > 1) throw new Error(`a process of this campaign ended with ${signal ?? `exit code ${code}`}`);
}

// Tells a simulated scenario as a story. The scenario can have a known bug put back.

/** Runs the chosen scenario on the first seed. */
function play(scenario: Scenario, { firstSeed, mutant }: SimOptions): RunResult {
  // A run with a bug continues after the first broken promise, to show the consequences.
  const options = mutant === undefined ? {} : { mutant, goesOn: true };
  return runScenario(scenario, firstSeed, { ...options, records: true });
}

/** The report on the run for people. */
function playReport(scenario: Scenario, result: RunResult, options: SimOptions, io: CliIo): string {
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
function tellingOf(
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
function saveTrace(path: string, { lines, traceHash }: RunResult, io: CliIo): void {
  const text = [...sentencesOfTrace(lines), `trace hash ${traceHash}`].join("\n") + "\n";
  if (path === "-") io.out(text);
  else io.save(path, new TextEncoder().encode(text));
}

/**
 * Makes a failing run smaller and shows the progress. Ctrl-C ends the search, and the smallest run so far is told.
 */
async function shrunk(
  options: RunOptions,
  failed: RunResult,
  io: CliIo,
  isQuiet: boolean,
): Promise<Shrunk> {
  using impatience = new Impatience();
  const breathe = createYielder();
  const steps = shrinking(options, failed);
  let step = steps.next();
  if (step.done === true) return step.value;
  using progress = new Progress(io, { total: step.value.maxRuns, quiet: isQuiet });
  while (step.done !== true) {
    const { runs, faultsLeft } = step.value;
    progress.update(runs, `making it small: ${faultsLeft} faults left; Ctrl-C tells it as it is`);
    await breathe();
    step = steps.next(impatience.isShown ? "enough" : undefined);
  }
  progress.stop();
  return step.value;
}

/** Listens for Ctrl-C. The second one ends the process, as always. */
class Impatience implements Disposable {
  isShown = false;
  readonly #listener = () => {
    if (this.isShown) Deno.exit(EXIT_INTERRUPTED);
    this.isShown = true;
  };

  constructor() {
    Deno.addSignalListener("SIGINT", this.#listener);
  }

  [Symbol.dispose](): void {
    Deno.removeSignalListener("SIGINT", this.#listener);
  }
}
