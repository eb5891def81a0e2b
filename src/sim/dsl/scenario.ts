/**
 * Scenarios: what may happen to a cluster, told step by step and given a name.
 *
 * ```ts
 * scenario("paused-leader", {
 *   nodes: 3,
 *   says: "a leader that slept serves no stale read",
 *   source: "Raft §8",
 * }, (c) => {
 *   c.elect(1);
 *   c.put("x", "old");
 *   c.pause(1, 3_000);
 *   c.elect(2);
 *   c.put("x", "new", { at: 2 });
 *   c.advance(3_000);
 *   c.expectSame("x", c.get("x", { at: 1 }), "new");
 * });
 * ```
 *
 * The steps are methods of {@linkcode Stage}. Time passes only in a step that says so, and what a step leaves to
 * chance follows from the seed: a scenario holds on every seed. All invariants are checked after every event, and
 * unless a scenario says otherwise it ends as every run does: a healed majority must serve and agree, and what the
 * clients saw must be linearizable.
 *
 * @module
 */
import { type InvariantName, INVARIANTS } from "../checkers/invariants.ts";
import type { Mutant } from "../mutant.ts";
import { CALM_NETWORK, Random } from "../../platform/virtual/mod.ts";
import { logsOf } from "../report/node_logs.ts";
import {
  type Failure,
  failureOf,
  faultsOf,
  judgeHistory,
  livenessPhase,
  operationsOf,
  type RunResult,
} from "../run.ts";
import { NO_FAULTS, type Settings } from "../settings.ts";
import { Stage } from "./context.ts";
import { Violation } from "../checkers/violation.ts";
import { World } from "../world.ts";
import type { TraceLine } from "../report/trace.ts";

export interface ScenarioOptions {
  readonly nodes: number;
  /** What the scenario shows, in one sentence. */
  readonly says: string;
  /** Where it is stated, or where it went wrong. */
  readonly source: string;
  /** Settings that differ from those of all scenarios. */
  readonly settings?: Partial<Settings>;
  /** The lines of the trace that its story must not leave out. */
  readonly stresses?: (line: TraceLine) => boolean;
  /** The promise that no server can keep here: the scenario fails unless the checker sees it broken. */
  readonly breaks?: InvariantName;
}

export interface Scenario extends ScenarioOptions {
  readonly name: string;
  readonly play: (c: Stage) => void;
}

/** What came of a scenario. */
export interface ScenarioResult extends RunResult {
  readonly scenario: string;
}

export interface ScenarioRunOptions {
  readonly mutant?: Mutant;
  /**
   * Whether the play goes on when something is not as expected, to show which promise of Raft breaks as a result. By
   * default it ends there.
   */
  readonly goesOn?: boolean;
  readonly records?: boolean;
}

/** Short timeouts, a calm network, and no fault that the scenario does not name. */
export const SETTINGS: Omit<Settings, "nodes"> = {
  spares: 0,
  heartbeatMs: 50,
  electionTimeoutMs: { min: 300, max: 600 },
  clients: 0,
  storeClients: 0,
  keys: 0,
  thinkMs: 100,
  inFlight: 1,
  safetyMs: 0,
  // Almost the same delay for all: what is sent first arrives first, unless a scenario sees to it.
  network: { ...CALM_NETWORK, minDelayMs: 0.5, meanDelayMs: 0.02 },
  faults: NO_FAULTS,
  fileLossShare: 0,
  ambush: 0,
  hasTls: false,
  lingerMs: 10_000,
  maxAppendBytes: 1_000_000,
  maxInflightAppends: 64,
  maxCommandsAtOnce: 512,
  shortWrite: 0,
  segmentBytes: 1_000_000,
  snapshotAfterBytes: 1_000_000_000,
  snapshotChunkBytes: 1_000,
  keptLogBytes: 0,
  loadedLogBytes: 1_000_000,
  hasBegun: true,
};

export function scenario(name: string, options: ScenarioOptions, play: (c: Stage) => void): Scenario {
  return { name, ...options, play };
}

/** Runs a scenario. Equal arguments give equal results. A mutant's settings are left out: the scenario has its own. */
export function runScenario(
  scenario: Scenario,
  seed: number,
  options: ScenarioRunOptions = {},
): ScenarioResult {
  const settings: Settings = { ...SETTINGS, nodes: scenario.nodes, ...scenario.settings };
  const { mutant, records = false, goesOn = false } = options;
  const world = new World({ seed, settings, records, ...(mutant === undefined ? {} : { mutant }) });
  let unmet: Failure | undefined;
  let linesUpToUnmet = 0;
  const stage = new Stage(world, seed, (detail) => {
    if (!goesOn) throw new Violation("expectation", detail);
    if (unmet === undefined) linesUpToUnmet = world.trace.lines.length;
    unmet ??= { invariant: "expectation", detail, atMs: world.queue.nowMs };
  });
  const end = failureOf(world, () => {
    scenario.play(stage);
    stage.clear();
    livenessPhase(world, new Random(seed, "liveness"));
    stage.readAll();
    judgeHistory(world);
  });
  const failure = end === undefined || end.invariant === "expectation" ? unmet ?? end : end;
  const lines = failure !== undefined && failure === unmet
    ? world.trace.lines.slice(0, linesUpToUnmet)
    : world.trace.lines;
  const operations = operationsOf(world);
  return {
    scenario: scenario.name,
    seed,
    settings,
    plan: [],
    failure: scenario.breaks === undefined ? failure : failureToNotice(world, scenario.breaks, failure),
    traceHash: world.trace.hash,
    lines: lines.map((line) => scenario.stresses?.(line) ? { ...line, kind: "deed" } : line),
    logs: records ? logsOf(world) : [],
    simulatedMs: world.queue.nowMs,
    events: world.events,
    faults: { ...faultsOf(world), intercepted: stage.interceptedCount },
    operations: {
      ...operations,
      ok: operations.ok + stage.requests.doneCount,
      unknown: operations.unknown + stage.requests.undoneCount,
    },
  };
}

/** Where a promise must break, the failure is that it does not. */
function failureToNotice(
  world: World,
  breaks: InvariantName,
  failure: Failure | undefined,
): Failure | undefined {
  const { nowMs } = world.queue;
  if (failure === undefined) {
    return {
      invariant: "expectation",
      detail: `the checker did not notice that this breaks: ${INVARIANTS[breaks].says}`,
      atMs: nowMs,
    };
  }
  if (failure.invariant !== breaks) return failure;
  world.trace.say(nowMs, () => `as expected, "${breaks}" is broken: ${failure.detail}`);
  return undefined;
}
