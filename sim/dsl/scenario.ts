/**
 * Scenarios: named, scripted sequences of faults and client operations.
 *
 * ```ts
 * scenario("paused-leader", {
 *   nodes: 3,
 *   description: "a paused leader serves no stale read",
 *   source: "Raft §8",
 * }, (c) => {
 *   c.elect(1);
 *   c.put("x", "old");
 *   c.pause(1, 3_000);
 *   c.elect(2);
 *   c.put("x", "new", { at: 2 });
 *   c.advance(3_000);
 *   c.expectEqual("x", c.get("x", { at: 1 }), "new");
 * });
 * ```
 *
 * The steps are methods of {@linkcode ScenarioContext}. Time advances only in steps that wait. All randomness
 * derives from the seed, and a scenario must pass on every seed. Invariants are checked after every event. A
 * scenario ends like any other run: a healed majority must serve requests and converge, and the client
 * history must be linearizable.
 *
 * @module
 */
import { type InvariantName, INVARIANTS } from "../checkers/invariants.ts";
import type { Mutant } from "../mutant.ts";
import { HEALTHY_NETWORK, Random } from "../platform/mod.ts";
import {
  catchFailure,
  checkOperations,
  countFaults,
  countOperations,
  type Failure,
  livenessPhase,
  type RunResult,
} from "../run.ts";
import { NO_FAULTS, type Settings, SYNC_MS } from "../settings.ts";
import { ScenarioContext } from "./context.ts";
import { Violation } from "../checkers/violation.ts";
import { World, type WorldOptions } from "../world.ts";
import type { TraceLine } from "../report/trace.ts";

export interface ScenarioOptions {
  readonly nodes: number;
  /** One-line statement of the property under test. */
  readonly description: string;
  /** The paper section or bug report that the scenario comes from. */
  readonly source: string;
  /** Overrides for {@linkcode SETTINGS}. */
  readonly settings?: Partial<Settings>;
  /** Selects trace lines that the report must include. */
  readonly highlights?: (line: TraceLine) => boolean;
  /**
   * An invariant that the scenario is expected to violate, because no implementation could uphold it under
   * the scenario's faults. The scenario fails unless the checker detects the violation.
   */
  readonly violates?: InvariantName;
}

export interface Scenario extends ScenarioOptions {
  readonly name: string;
  readonly run: (c: ScenarioContext) => void;
}

export interface ScenarioResult extends RunResult {
  readonly scenario: string;
}

export interface ScenarioRunOptions extends Pick<WorldOptions, "onCreate"> {
  readonly mutant?: Mutant;
  /**
   * Continue after a failed expectation, to show which Raft invariant is violated as a result. Default:
   * false.
   */
  readonly continueOnFailure?: boolean;
  readonly recordTrace?: boolean;
}

/** Defaults for scenarios: short timeouts, a reliable network and no random faults. */
export const SETTINGS: Omit<Settings, "nodes"> = {
  spares: 0,
  heartbeatMs: 50,
  electionTimeoutMs: { min: 300, max: 600 },
  clients: 0,
  storeClients: 0,
  etcdClients: 0,
  queueClients: 0,
  libraryClients: 0,
  pipeliningClients: 0,
  coordinationClients: 0,
  keys: 0,
  thinkMs: 100,
  inFlight: 1,
  safetyMs: 0,
  // Nearly constant delay, so messages arrive in order unless the scenario reorders them.
  network: { ...HEALTHY_NETWORK, minDelayMs: 0.5, meanDelayMs: 0.02 },
  faults: NO_FAULTS,
  fileLossRatio: 0,
  leaderIsolation: 0,
  hasTls: false,
  lingerMs: 10_000,
  maxAppendBytes: 1_000_000,
  maxInflightAppends: 64,
  maxBatchCommands: 512,
  applyStepMs: 0,
  shortWrite: 0,
  syncMs: SYNC_MS,
  segmentBytes: 1_000_000,
  snapshotAfterBytes: 1_000_000_000,
  snapshotChunkBytes: 1_000,
  keptLogBytes: 0,
  loadedLogBytes: 1_000_000,
  isBootstrapped: true,
  bootstrap: "auto",
};

export function scenario(
  name: string,
  options: ScenarioOptions,
  run: (c: ScenarioContext) => void,
): Scenario {
  return { name, ...options, run };
}

/** Runs a scenario deterministically. A mutant's settings are ignored in favour of the scenario's. */
export function runScenario(
  scenario: Scenario,
  seed: number,
  options: ScenarioRunOptions = {},
): ScenarioResult {
  const settings: Settings = { ...SETTINGS, nodes: scenario.nodes, ...scenario.settings };
  const { mutant, onCreate, recordTrace = false, continueOnFailure = false } = options;
  const world = new World({
    seed,
    settings,
    recordTrace,
    onCreate,
    ...(mutant === undefined ? {} : { mutant }),
  });
  let unmet: Failure | undefined;
  let linesUpToUnmet = 0;
  const context = new ScenarioContext(world, seed, (detail) => {
    if (!continueOnFailure) throw new Violation("expectation", detail);
    if (unmet === undefined) linesUpToUnmet = world.trace.lines.length;
    unmet ??= { invariant: "expectation", detail, atMs: world.queue.nowMs };
  });
  const finalFailure = catchFailure(world, () => {
    scenario.run(context);
    context.clear();
    livenessPhase(world, new Random(seed, "liveness"));
    context.readAll();
    checkOperations(world);
  });
  const failure = finalFailure === undefined || finalFailure.invariant === "expectation"
    ? unmet ?? finalFailure
    : finalFailure;
  const lines = failure !== undefined && failure === unmet
    ? world.trace.lines.slice(0, linesUpToUnmet)
    : world.trace.lines;
  const operations = countOperations(world);
  return {
    scenario: scenario.name,
    seed,
    settings,
    plan: [],
    failure: scenario.violates === undefined ? failure : expectViolation(world, scenario.violates, failure),
    traceHash: world.trace.hash,
    lines: lines.map((line) => scenario.highlights?.(line) ? { ...line, kind: "highlight" } : line),
    simulatedMs: world.queue.nowMs,
    events: world.events,
    faults: { ...countFaults(world), intercepted: context.interceptedCount },
    operations: {
      ...operations,
      ok: operations.ok + context.requests.doneCount,
      unknown: operations.unknown + context.requests.pendingCount,
    },
    fencedWrites: world.checker.store.fencedWrites,
  };
}

/** Inverts the result of a scenario that must violate an invariant. */
function expectViolation(
  world: World,
  violates: InvariantName,
  failure: Failure | undefined,
): Failure | undefined {
  const { nowMs } = world.queue;
  if (failure === undefined) {
    return {
      invariant: "expectation",
      detail: `the checker missed an expected violation of: ${INVARIANTS[violates].description}`,
      atMs: nowMs,
    };
  }
  if (failure.invariant !== violates) return failure;
  world.trace.log(nowMs, () => `"${violates}" is violated, as expected: ${failure.detail}`);
  return undefined;
}
