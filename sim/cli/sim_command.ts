/**
 * `deno task sim` runs the deterministic simulator over a range of seeds.
 *
 * @module
 */
import { killAll } from "../../src/cli/commands/lock/process_tree.ts";
import { onExitSignal } from "../../src/cli/commands/serve/stop_signals.ts";
import { UsageError } from "../../src/cli/errors.ts";
import { jsonLine } from "../../src/cli/formats/json.ts";
import { type CliIo, ClosedPipe } from "../../src/cli/terminal/io.ts";
import { readLines } from "../../src/cli/terminal/lines.ts";
import { Progress } from "../../src/cli/terminal/progress.ts";
import { colourize } from "../../src/cli/terminal/table.ts";
import { wrapList } from "../../src/cli/terminal/word_wrap.ts";
import {
  campaign,
  CampaignTotals,
  findKnownBug,
  formatReport,
  formatTrace,
  invariantTitle,
  type Mutant,
  type MutantResult,
  type Outcome,
  runMutant,
  type Runner,
  type RunOptions,
  type RunResult,
  runUntilKilled,
  runVariant,
  type Scenario,
  selectScenario,
  type ShrinkResult,
  shrinkSteps,
  toRunOptions,
} from "../mod.ts";
import { CLASSIC_BUGS, findMutant, MUTANT_GROUPS, MUTANTS } from "../mutants/mod.ts";
import { findScenario, runScenario, SCENARIOS } from "../scenarios/mod.ts";
import {
  MUTANT_SEARCH_SEEDS,
  parseSimOptions,
  replayArguments,
  type SimArguments,
  type SimOptions,
} from "./sim_options.ts";
import { failedList, failureReport, formatSummary, mutantTable, tallyToJson } from "./sim_report.ts";

const EXIT_INTERRUPTED = 130;

const EXIT_FAILED = 1;

export function runSim(args: SimArguments, words: readonly string[], io: CliIo): Promise<number> {
  // The exit code is the test result, so a closed pipe must not turn a failure into a success.
  return simulate(args, words, args.each ? io : { ...io, out: (text) => tryPrint(text, io) });
}

/** Returns false if standard output is closed. */
function tryPrint(text: string | Uint8Array, io: CliIo): boolean {
  try {
    io.out(text);
    return true;
  } catch (error) {
    if (error instanceof ClosedPipe) return false;
    throw error;
  }
}

async function simulate(args: SimArguments, [extra]: readonly string[], io: CliIo): Promise<number> {
  if (extra !== undefined) throw new UsageError(`unexpected argument "${extra}"; sim takes only options`);
  if (args.mutants) return await runMutants(args, io);
  if (args.bug === "list") return listMutants(io, args.json === true);
  if (args.scenario === "list") return listScenarios(io, args.json === true);
  const options = await parseSimOptions(args, drawSeed);
  if (options.reportedScenario !== undefined) {
    const startMs = performance.now();
    const result = recordScenario(options.reportedScenario, options);
    // If this seed does not trigger the bug, fall through to a search.
    if (options.mutant === undefined || result.failure !== undefined) {
      if (options.tracePath !== undefined) saveTrace(options.tracePath, result, io);
      if (options.isJson) io.out(tallyToJson(createTally(result), performance.now() - startMs));
      else io.out(formatScenarioReport(options.reportedScenario, result, options));
      return result.failure === undefined ? 0 : EXIT_FAILED;
    }
  }
  const run: Runner = (seed, recording) => runVariant(options, seed, recording);
  if (options.printEach) return await printEachSeed(options, run, io);
  if (!options.isJson) io.out(formatHeader(options));
  using progress = new Progress(io, { total: options.seeds, quiet: options.isJson });
  const tally = new CampaignTotals();
  const startMs = performance.now();
  const onOutcome = (outcome: Outcome) => {
    tally.add(outcome);
    showProgress(progress, tally, performance.now() - startMs);
  };
  const traced = await (options.jobs > 1 ? runAllParallel : runAll)(options, run, tally, onOutcome);
  const wallMs = performance.now() - startMs;
  progress.stop();
  if (options.tracePath !== undefined && traced === undefined) {
    saveTrace(options.tracePath, await run(options.firstSeed, { recordTrace: true }), io);
  }
  // With --bug, only the failure report is of interest.
  if (options.mutant === undefined && !options.isJson) io.out(formatSummary(tally, wallMs, io));
  const needsReport = !options.isJson || options.tracePath !== undefined;
  const failures = needsReport ? await reportFailures(options, tally, traced, run, io) : "";
  io.out(options.isJson ? tallyToJson(tally, wallMs) : failures);
  return tally.failed.length > 0 ? EXIT_FAILED : 0;
}

/** Runs the seeds one after another in this process, and returns the first failing result, if any. */
async function runAll(
  { firstSeed, seeds, mutant }: SimOptions,
  run: Runner,
  _tally: CampaignTotals,
  onOutcome: (outcome: Outcome) => void,
): Promise<RunResult | undefined> {
  const maybeYield = createYielder();
  let traced: RunResult | undefined;
  for await (const result of campaign(firstSeed, seeds, run)) {
    onOutcome(result);
    if (result.failure !== undefined) traced ??= result;
    // One failure is enough to show a bug.
    if (mutant !== undefined && result.failure !== undefined) break;
    await maybeYield();
  }
  return traced;
}

/**
 * Runs the seeds in child processes. Then reruns the lowest failing seed, if any, in this process and returns
 * its full result.
 */
async function runAllParallel(
  options: SimOptions,
  run: Runner,
  { failed }: CampaignTotals,
  onOutcome: (outcome: Outcome) => void,
): Promise<RunResult | undefined> {
  await runInChildProcesses(options, onOutcome);
  failed.sort((a, b) => a.seed - b.seed);
  const [first] = failed;
  return first === undefined ? undefined : run(first.seed, { recordTrace: false });
}

async function printEachSeed({ firstSeed, seeds }: SimOptions, run: Runner, io: CliIo): Promise<number> {
  const maybeYield = createYielder();
  let exitCode = 0;
  for await (const result of campaign(firstSeed, seeds, run)) {
    const { seed, failure, simulatedMs, events, faults, operations, fencedWrites } = result;
    if (failure !== undefined) exitCode = EXIT_FAILED;
    // A child process exits when its parent stops reading.
    if (!tryPrint(jsonLine({ seed, failure, simulatedMs, events, faults, operations, fencedWrites }), io)) {
      break;
    }
    await maybeYield();
  }
  return exitCode;
}

function formatHeader(options: SimOptions): string {
  const { firstSeed, seeds, nodes, mutant, scenario } = options;
  const lines = [
    seeds === 1
      ? `seed ${firstSeed}`
      : `${mutant === undefined ? "" : "up to "}${seeds} seeds from ${firstSeed}`,
  ];
  if (nodes !== undefined) lines[0] += `, ${nodes} ${nodes === 1 ? "node" : "nodes"}`;
  if (options.hasStorm) lines[0] += seeds === 1 ? ", with a fault storm" : ", with fault storms";
  if (mutant !== undefined) lines.push(`bug ${mutant.name}: ${mutant.summary} (${mutant.origin})`);
  if (scenario !== undefined) {
    lines.push(`scenario ${scenario.name}: ${scenario.description} (${scenario.source})`);
  }
  return lines.join("\n") + "\n\n";
}

/** Reports the first failure in full, and the others in one line each. */
async function reportFailures(
  options: SimOptions,
  tally: CampaignTotals,
  first: RunResult | undefined,
  run: Runner,
  io: CliIo,
): Promise<string> {
  const [failed, ...others] = tally.failed;
  if (failed === undefined || first === undefined) {
    return options.mutant === undefined ? "" : `bug ${options.mutant.name} was not detected\n`;
  }
  const scenario = selectScenario(options, failed.seed);
  // Scenarios are already minimal, and nondeterministic runs cannot be shrunk.
  const isShrinkable = scenario === undefined &&
    failed.failure.invariant !== "determinism";
  const { result, runs } = isShrinkable
    ? await shrinkWithProgress(toRunOptions(options, failed.seed), first, io, options.isJson)
    : { result: await run(failed.seed, { recordTrace: true }), runs: 0 };
  if (options.tracePath !== undefined) saveTrace(options.tracePath, result, io);
  const replay = (seed: number) => replayCommand("sim", options, seed);
  const report = formatReport(result, result.failure ?? failed.failure, scenario);
  const size = { faults: result.plan.length, faultsBefore: first.plan.length, runs };
  return failureReport(failed, size, report, replay(failed.seed)) +
    `${playgroundHint(options, failed.seed)}\n` +
    (others.length === 0 ? "" : `\nOther failures:\n${failedList(others, replay)}`);
}

/**
 * Returns a hint with the command that opens this run in the playground. The command runs from source,
 * because a built executable may contain different code, on which the same seed produces a different run.
 */
function playgroundHint(options: SimOptions, seed: number): string {
  return `To step through it: ${
    replayCommand("start playground", options, seed).replace("--nodes", "--size")
  }`;
}

function replayCommand(command: string, options: SimOptions, seed: number): string {
  return [`deno task ${command} --seed ${seed}`, ...replayArguments(options)].join(" ");
}

function listMutants(io: CliIo, isJson: boolean): number {
  if (isJson) {
    const groups = Object.entries(MUTANT_GROUPS);
    io.out(jsonLine(groups.flatMap(([group, mutants]) => mutants.map((mutant) => bugToJson(mutant, group)))));
    return 0;
  }
  // The classic bugs come last, so that they are still on screen after the long list.
  const groups = { ...MUTANT_GROUPS, "Start here": CLASSIC_BUGS.flatMap((name) => findMutant(name) ?? []) };
  for (const [title, mutants] of Object.entries(groups)) {
    const list = wrapList(mutants.map(({ name, summary }) => [name, summary]), io.columns ?? Infinity);
    io.out(`${colourize(title, "head", io)}\n${list.trimEnd()}\n\n`);
  }
  io.out(`To inject a bug and see what it breaks: deno task sim --bug ${CLASSIC_BUGS[0]}\n`);
  return 0;
}

function bugToJson(mutant: Mutant, group: string): object {
  const { scenario, violates } = findKnownBug(mutant);
  return {
    bug: mutant.name,
    description: mutant.summary,
    group,
    classic: CLASSIC_BUGS.includes(mutant.name),
    // Keep only the paper reference from a source such as "Raft §5.4.1; drafty #2".
    section: findScenario(scenario)?.source.split(/[;:]/)[0] ?? null,
    scenario,
    violates: invariantTitle(violates),
  };
}

function listScenarios(io: CliIo, isJson: boolean): number {
  const all = SCENARIOS.map(({ name, description, source }) => ({ scenario: name, description, source }));
  const lines = all.map(({ scenario, description, source }) =>
    `${scenario}\n    ${description} (${source})\n`
  );
  io.out(isJson ? jsonLine(all) : lines.join(""));
  return 0;
}

async function runMutants(args: SimArguments, io: CliIo): Promise<number> {
  const conflict = args.storm ? "storm" : Object.keys(args.sources ?? {})[0];
  if (conflict !== undefined) throw new UsageError(`--${conflict} cannot be used with --mutants`);
  const isJson = args.json === true;
  using progress = new Progress(io, { total: MUTANTS.length, quiet: isJson });
  const maybeYield = createYielder();
  const startMs = performance.now();
  const results: MutantResult[] = [];
  for (const mutant of MUTANTS) {
    results.push(
      await runUntilKilled(
        mutant,
        MUTANT_SEARCH_SEEDS,
        (seed, { recordTrace }) => runMutant(mutant, seed, recordTrace),
      ),
    );
    progress.update(results.length, mutant.name);
    await maybeYield();
  }
  progress.stop();
  const survivors = results.filter(({ killed }) => killed === undefined);
  if (isJson) {
    const mutants = results.map(({ mutant, killed, seeds }) => (
      { name: mutant.name, killed_by: killed?.failure.invariant ?? null, seeds }
    ));
    io.out(JSON.stringify({ mutants, survivors: survivors.length }) + "\n");
  } else {
    io.out(mutantTable(results, io));
    const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
    io.out(`${results.length - survivors.length} of ${results.length} mutants killed in ${seconds} s\n`);
  }
  return survivors.length > 0 ? EXIT_FAILED : 0;
}

function showProgress(progress: Progress, tally: CampaignTotals, wallMs: number): void {
  const perSecond = (tally.seeds * 1_000 / Math.max(wallMs, 1)).toFixed(1);
  const ratio = Math.round(tally.simulatedMs / Math.max(wallMs, 1));
  progress.update(tally.seeds, `${perSecond} seeds/s, ${ratio} × real time, ${tally.failed.length} failed`);
}

function createTally(result: RunResult): CampaignTotals {
  const tally = new CampaignTotals();
  tally.add(result);
  return tally;
}

function drawSeed(): number {
  return crypto.getRandomValues(new Uint32Array(1))[0] ?? 0;
}

/**
 * Splits the seeds across child processes for `--jobs`. `onOutcome` is called in seed order only within each
 * child.
 *
 * Each child runs long enough to amortize JIT warm-up. None outlives this process: terminal signals reach them
 * all, and an orphan exits when it cannot report its next seed.
 */
async function runInChildProcesses(
  options: SimOptions,
  onOutcome: (outcome: Outcome) => void,
): Promise<void> {
  const run = ["run", "--quiet", "--no-prompt", import.meta.resolve("./main.ts")];
  const children = partitionSeeds(options).map((args) =>
    new Deno.Command(Deno.execPath(), { args: [...run, ...args], stdin: "null", stdout: "piped" }).spawn()
  );
  const killChildren = () => killAll(children.map(({ pid }) => pid), "SIGKILL");
  using _cleanup = onExitSignal(killChildren);
  try {
    await Promise.all(children.map((child) => readOutcomes(child, onOutcome)));
  } finally {
    killChildren();
  }
}

/** Assigns each child a contiguous range of seeds. */
function partitionSeeds(options: SimOptions): string[][] {
  const { firstSeed, seeds, jobs } = options;
  const common = ["--each", ...replayArguments(options)];
  return Array.from({ length: jobs }, (_, job) => {
    const [from, upTo] = [job, job + 1].map((index) => Math.floor(index * seeds / jobs)) as [number, number];
    return [...common, "--seed", `${firstSeed + from}`, "--seeds", `${upTo - from}`];
  });
}

async function readOutcomes(child: Deno.ChildProcess, onOutcome: (outcome: Outcome) => void): Promise<void> {
  for await (const line of readLines(child.stdout)) onOutcome(JSON.parse(line));
  const { code, signal } = await child.status;
  // Code 1 means a failed seed, which has already been reported.
  if (code > 1) throw new Error(`a simulator child process terminated with ${signal ?? `exit code ${code}`}`);
}

/** Runs the scenario on the first seed, with the selected bug injected, if any. */
function recordScenario(scenario: Scenario, { firstSeed, mutant }: SimOptions): RunResult {
  // With a bug, continue past the first violation to show its consequences.
  const options = mutant === undefined ? {} : { mutant, continueOnFailure: true };
  return runScenario(scenario, firstSeed, { ...options, recordTrace: true });
}

function formatScenarioReport(scenario: Scenario, result: RunResult, options: SimOptions): string {
  const { mutant } = options;
  const more = [
    options.tracePath === undefined ? "every message: --trace FILE" : "",
    result.failure === undefined ? "on many seeds: --seeds 100" : "",
  ].filter((hint) => hint !== "");
  return [
    ...(mutant === undefined ? [] : [`bug ${mutant.name}: ${mutant.summary} (${mutant.origin})`]),
    `scenario ${scenario.name}: ${scenario.description} (${scenario.source})`,
    "",
    ...formatReport(result, result.failure, scenario),
    ...(result.failure === undefined ? ["Passed: all invariants held."] : []),
    "",
    ...(more.length === 0 ? [] : [`More: ${more.join("; ")}`]),
    playgroundHint({ ...options, scenario }, result.seed),
    "",
  ].join("\n");
}

function saveTrace(path: string, { lines, traceHash }: RunResult, io: CliIo): void {
  const text = [...formatTrace(lines), `trace hash ${traceHash}`].join("\n") + "\n";
  if (path === "-") io.out(text);
  else io.save(path, new TextEncoder().encode(text));
}

/** Shrinks a failing run. Ctrl-C stops early and returns the smallest run so far. */
async function shrinkWithProgress(
  options: RunOptions,
  failed: RunResult,
  io: CliIo,
  isQuiet: boolean,
): Promise<ShrinkResult> {
  using interrupt = new InterruptListener();
  const maybeYield = createYielder();
  const steps = shrinkSteps(options, failed);
  let step = await steps.next();
  if (step.done === true) return step.value;
  using progress = new Progress(io, { total: step.value.maxRuns, quiet: isQuiet });
  while (step.done !== true) {
    const { runs, faultsLeft } = step.value;
    progress.update(runs, `shrinking: ${faultsLeft} faults left; Ctrl-C to stop and report`);
    await maybeYield();
    step = await steps.next(interrupt.received ? "stop" : undefined);
  }
  progress.stop();
  return step.value;
}

/** Records the first Ctrl-C, and exits on the second. */
class InterruptListener implements Disposable {
  received = false;
  readonly #listener = () => {
    if (this.received) Deno.exit(EXIT_INTERRUPTED);
    this.received = true;
  };

  constructor() {
    Deno.addSignalListener("SIGINT", this.#listener);
  }

  [Symbol.dispose](): void {
    Deno.removeSignalListener("SIGINT", this.#listener);
  }
}

const YIELD_INTERVAL_MS = 100;

/**
 * Returns a function to await between runs, which yields to the event loop at most once per
 * `YIELD_INTERVAL_MS`. Runs never yield by themselves, so signals would otherwise not be handled.
 */
function createYielder(): () => Promise<void> {
  let dueMs = performance.now() + YIELD_INTERVAL_MS;
  return async () => {
    if (performance.now() < dueMs) return;
    await new Promise((resolve) => setTimeout(resolve, 0));
    dueMs = performance.now() + YIELD_INTERVAL_MS;
  };
}
