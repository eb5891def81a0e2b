/**
 * Turns a link into a recording. Every request replays the run from its start, so the link is the only state.
 * `docs/learn/playground.md` lists a link's parameters.
 *
 * @module
 */
import { closest } from "fastest-levenshtein";
import { encodePacket } from "../../packraft/mod.ts";
import {
  catchFailure,
  decodePackets,
  findKnownBug,
  runVariant,
  SETTINGS,
  type Settings,
  World,
} from "../mod.ts";
import { MUTANTS } from "../mutants/mod.ts";
import { findScenario, SCENARIOS } from "../scenarios/mod.ts";
import { BUGS } from "./bugs.ts";
import { DELAY_MS, favour, type Lesson, LessonContext } from "./context.ts";
import { Recorder } from "./recorder.ts";
import type { LessonInfo, Recording } from "./recording.ts";
import { reviewRun } from "./reviews.ts";
import { findExcerpts, findRuleSource } from "./source.ts";
import { SANDBOX, TOUR } from "./tour.ts";

const LESSONS = [SANDBOX, ...TOUR, ...BUGS];
const MAX_NODES = 7;
/**
 * The longest simulated time of a lesson, which bounds the cost of a replay. A run of this length takes 100
 * minutes to watch at the default speed.
 */
const MAX_RUN_MS = 300_000;

/** Thrown through a lesson's script when the user intervenes. */
class Interruption extends Error {}

/**
 * Runs the lesson or simulation that a playground link describes, and returns its recording.
 * @param fragment the link's fragment, without the "#"
 * @param untilMs how far to continue a lesson after its script and the user's commands
 * @throws RangeError if the link is invalid
 */
export async function record(fragment: string, untilMs = 0): Promise<Recording> {
  const link = new URLSearchParams(fragment);
  const run = isSimulation(link) ? await recordSimulation(link) : recordLesson(link, untilMs);
  return { ...run, lessons: LESSONS.map(describeLesson) };
}

function isSimulation(link: URLSearchParams): boolean {
  return ["seed", "scenario", "bug", "nodes", "storm"].some((field) => link.has(field));
}

/**
 * Runs a lesson's script, which the first of the user's commands in `link` cuts short, and then those
 * commands. Continues until `untilMs`, and returns the recording. Tests vary `seed`, to show that the lessons
 * do not depend on it. After `bugEndMs`, no bug has any effect.
 */
export function recordLesson(
  link: URLSearchParams,
  untilMs: number,
  { seed = 1, bugEndMs = Infinity } = {},
): Omit<Recording, "lessons"> {
  const lesson = findNamed(link, "lesson", LESSONS) ?? SANDBOX;
  const hasBug = lesson.rule !== undefined && !link.has("fixed");
  const commands = link.getAll("do").map((text) => {
    const [time = "", ...words] = text.split(" ");
    return { atMs: parseInteger("a command's time", time, 0, MAX_RUN_MS), command: words.join(" ") };
  });
  const bugs = MUTANTS.filter(({ name }) => BUGS.some((bug) => bug.name === name));
  const recorder = new Recorder();
  recorder.bugEndMs = bugEndMs;
  const world = new World({
    seed,
    settings: createSettings(lesson),
    mutant: { name: "switchable", summary: "", origin: "", rules: recorder.instrumentRules(bugs) },
    recordTrace: true,
    onCreate(world) {
      recorder.attach(world);
      recorder.tolerateViolations();
      // Messages that are written together must not be dropped together.
      world.streams.split = (bytes) => [...decodePackets(bytes)].map((packet) => encodePacket(packet));
      favour(world, 1);
      // With skewed clocks, a partition changes the majority's time, which the leader logs in an extra no-op.
      for (const { wallClock } of world.hosts) wallClock.synchronize();
    },
  });
  const context = new LessonContext(world, recorder, bugs, hasBug ? lesson.name : undefined);
  const failure = catchFailure(world, () => {
    runScript(world, commands[0]?.atMs ?? Infinity, () => lesson.run(context, hasBug));
    context.clear();
    for (const { atMs, command } of commands) {
      while (world.step(atMs));
      context.perform(command);
    }
    while (world.step(Math.min(untilMs, MAX_RUN_MS)));
  });
  if (failure !== undefined) recorder.addViolation(failure.invariant, failure.detail);
  const run = recorder.finish();
  const isUsersTurn = context.captions.at(-1)?.text.includes("Your turn");
  return {
    ...run,
    title: lesson.title,
    lesson: describeLesson(lesson),
    captions: context.captions,
    reviews: lesson.review && isUsersTurn ? reviewRun(lesson.review, run.frames, commands) : [],
    isFinal: failure !== undefined || untilMs >= MAX_RUN_MS,
  };
}

function createSettings({ nodes, settings }: Lesson): Settings {
  return {
    ...SETTINGS,
    nodes,
    spares: MAX_NODES - nodes,
    heartbeatMs: 100,
    electionTimeoutMs: { min: 400, max: 800 },
    // Without jitter, a broadcast arrives in a single step.
    network: { ...SETTINGS.network, minDelayMs: DELAY_MS, meanDelayMs: 0 },
    ...settings,
  };
}

/** Runs a script, but not beyond `untilMs`. */
function runScript(world: World, untilMs: number, script: () => void): void {
  let isRunning = true;
  world.queue.at(untilMs, () => {
    if (isRunning) throw new Interruption();
  });
  try {
    script();
  } catch (error) {
    if (!(error instanceof Interruption)) throw error;
  }
  isRunning = false;
}

async function recordSimulation(link: URLSearchParams): Promise<Omit<Recording, "lessons">> {
  const seed = parseInteger("seed", link.get("seed") ?? "1", 0, Number.MAX_SAFE_INTEGER);
  for (const [one, other] of [["nodes", "scenario"], ["storm", "scenario"], ["storm", "bug"]] as const) {
    if (link.has(one) && link.has(other)) {
      throw new RangeError(`${one} cannot be used with ${other}; omit one`);
    }
  }
  const nodes = link.get("nodes");
  const recorder = new Recorder();
  const bug = recorder.bug = findNamed(link, "bug", MUTANTS);
  // As on the command line, a bug alone opens the scenario that demonstrates it.
  const scenarioOfBug = link.has("seed") || nodes !== null
    ? bug?.scenario
    : bug && findKnownBug(bug).scenario;
  const scenario = findNamed(link, "scenario", SCENARIOS) ?? findScenario(scenarioOfBug ?? "");
  const variant = {
    scenario,
    mutant: bug && { ...bug, rules: recorder.instrumentRules([bug]) },
    nodes: nodes === null ? undefined : parseInteger("nodes", nodes, 1, MAX_NODES),
    hasStorm: link.has("storm"),
  };
  const { failure } = await runVariant(variant, seed, {
    recordTrace: true,
    continueOnFailure: bug !== undefined,
    onCreate: (world) => recorder.attach(world),
  });
  if (failure !== undefined) recorder.addViolation(failure.invariant, failure.detail);
  const run = recorder.finish();
  const text = [
    scenario === undefined
      ? "A simulator run with random faults."
      : `This scenario checks that ${scenario.description}.`,
    ...(bug === undefined ? [] : [`Injected bug: ${bug.summary}.`]),
    `Trace hash ${run.traceHash}.`,
  ].join(" ");
  const title = scenario?.name ?? `Seed ${seed}`;
  return { ...run, title, lesson: undefined, captions: [{ atMs: 0, text }], reviews: [], isFinal: true };
}

function describeLesson({ run: _, review: __, code, ...info }: Lesson): LessonInfo {
  if (info.rule !== undefined) return { ...info, source: findRuleSource(info.name) };
  return code === undefined ? info : { ...info, source: { excerpts: code.flatMap(findExcerpts) } };
}

function findNamed<T extends { readonly name: string }>(
  link: URLSearchParams,
  field: string,
  all: readonly T[],
): T | undefined {
  const found = all.find(({ name }) => name === link.get(field));
  if (found === undefined && link.has(field)) {
    const names = all.map(({ name }) => name);
    throw new RangeError(
      `unknown ${field} "${link.get(field)}"; the closest is "${closest(link.get(field) ?? "", names)}"`,
    );
  }
  return found;
}

function parseInteger(field: string, text: string, min: number, max: number): number {
  if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
  throw new RangeError(`${field} must be an integer from ${min} to ${max}, got "${text}"`);
}
