/**
 * Shrinks a failing run to the fewest faults, clients and nodes and the most reliable network that still
 * violate the same invariant.
 *
 * The fault plan is minimized by delta debugging (Zeller and Hildebrandt, "Simplifying and Isolating
 * Failure-Inducing Input", 2002). This works because removing a fault does not affect the other random
 * streams (`random.ts`). The budget counts runs and events rather than time, so shrinking is deterministic.
 *
 * @module
 */
import type { Action } from "../faults/actions.ts";
import { HEALTHY_NETWORK } from "../platform/mod.ts";
import { type RunOptions, type RunResult, runSeed } from "../run.ts";
import type { Settings } from "../settings.ts";

export interface ShrinkLimits {
  readonly maxRuns: number;
  /** Limit on simulated events across all runs, as a proxy for CPU time. */
  readonly maxEvents: number;
}

const LIMITS: ShrinkLimits = { maxRuns: 400, maxEvents: 6_000_000 };

export interface ShrinkResult {
  /** Options that reproduce the minimized failure. */
  readonly options: RunOptions;
  /** The result of the minimized run, including its recorded trace. */
  readonly result: RunResult;
  /** How many runs the shrinking took. */
  readonly runs: number;
}

export interface ShrinkStep {
  readonly runs: number;
  readonly maxRuns: number;
  readonly faultsLeft: number;
}

/** Deterministically shrinks `failed`, the result of running `options`. */
export async function shrink(
  options: RunOptions,
  failed: RunResult,
  limits: ShrinkLimits = LIMITS,
): Promise<ShrinkResult> {
  const steps = shrinkSteps(options, failed, limits);
  for (let step = await steps.next();; step = await steps.next()) if (step.done === true) return step.value;
}

/** Like `shrink`, but yields after each run. Pass "stop" to `next()` to get the best result so far. */
export async function* shrinkSteps(
  options: RunOptions,
  failed: RunResult,
  limits: ShrinkLimits = LIMITS,
): AsyncGenerator<ShrinkStep, ShrinkResult, "stop" | undefined> {
  const search = new Search(options, failed, limits);
  yield* search.dropLaterFaults();
  yield* search.minimizePlan();
  // Simpler settings may need even fewer faults.
  if (yield* search.simplifySettings()) yield* search.minimizePlan();
  const small = search.options;
  const result = await runSeed({ ...small, recordTrace: true });
  return { options: small, result, runs: search.runs + 1 };
}

/** A computation that yields after each run. */
type Steps<Result> = AsyncGenerator<ShrinkStep, Result, "stop" | undefined>;

class Search {
  runs = 0;
  #events = 0;
  #isStopped = false;
  #settings: Settings;
  #plan: readonly Action[];
  #failed: RunResult;
  readonly #given: RunOptions;
  readonly #limits: ShrinkLimits;

  constructor(given: RunOptions, failed: RunResult, limits: ShrinkLimits) {
    this.#given = given;
    this.#failed = failed;
    this.#settings = failed.settings;
    this.#plan = failed.plan;
    this.#limits = limits;
  }

  get options(): RunOptions {
    return this.#optionsWith(this.#settings, this.#plan);
  }

  /** Faults scheduled after the failure cannot have caused it. */
  async *dropLaterFaults(): Steps<void> {
    const atMs = this.#failed.failure?.atMs ?? Infinity;
    const plan = this.#plan.filter((action) => action.atMs <= atMs);
    const safetyMs = Math.min(this.#settings.safetyMs, Math.ceil(atMs) + 1);
    yield* this.#try({ ...this.#settings, safetyMs }, plan);
  }

  /** Removes ever smaller chunks of the plan, from halves down to single faults. */
  async *minimizePlan(): Steps<void> {
    let parts = 2;
    while (this.#plan.length > 0 && !this.#isExhausted) {
      const size = Math.ceil(this.#plan.length / parts);
      let isSmaller = false;
      for (let at = 0; at < this.#plan.length && !this.#isExhausted;) {
        const without = [...this.#plan.slice(0, at), ...this.#plan.slice(at + size)];
        if (yield* this.#try(this.#settings, without)) isSmaller = true;
        else at += size;
      }
      if (size === 1 && !isSmaller) return;
      parts = size === 1 ? this.#plan.length : Math.min(parts * 2, this.#plan.length);
    }
  }

  /** Simplifies the settings one at a time. Returns whether any changed. */
  async *simplifySettings(): Steps<boolean> {
    let isSimpler = false;
    for (const change of SIMPLIFICATIONS) {
      for (;;) {
        const simpler = change(this.#settings);
        if (simpler === undefined || !(yield* this.#try({ ...this.#settings, ...simpler }, this.#plan))) {
          break;
        }
        isSimpler = true;
      }
    }
    return isSimpler;
  }

  get #isExhausted(): boolean {
    return this.#isStopped || this.runs >= this.#limits.maxRuns || this.#events >= this.#limits.maxEvents;
  }

  /**
   * Runs the seed with these settings and this plan, and keeps them if the same invariant is still violated.
   * Returns whether they were kept.
   */
  async *#try(settings: Settings, plan: readonly Action[]): Steps<boolean> {
    if (this.#isExhausted) return false;
    this.runs++;
    const result = await runSeed(
      this.#optionsWith(settings, plan.filter(within(settings.nodes + settings.spares))),
    );
    this.#events += result.events;
    const isSame = result.failure?.invariant === this.#failed.failure?.invariant;
    if (isSame) {
      this.#settings = settings;
      this.#plan = result.plan;
      this.#failed = result;
    }
    const { runs } = this;
    const response = yield { runs, maxRuns: this.#limits.maxRuns, faultsLeft: this.#plan.length };
    this.#isStopped ||= response === "stop";
    return isSame;
  }

  #optionsWith(override: Settings, plan: readonly Action[]): RunOptions {
    return { ...this.#given, override, plan, recordTrace: false };
  }
}

/** Returns simpler settings, or undefined at the minimum. Repeated while the run still fails. */
type Simplification = (settings: Settings) => Partial<Settings> | undefined;

const SIMPLIFICATIONS: readonly Simplification[] = [
  ({ nodes }) => nodes > 3 ? { nodes: nodes % 2 === 1 ? nodes - 2 : nodes - 1 } : undefined,
  ({ network }) => network.loss > 0 ? { network: { ...network, loss: 0 } } : undefined,
  ({ network }) => network.duplicate > 0 ? { network: { ...network, duplicate: 0 } } : undefined,
  ({ network }) => network.straggle > 0 ? { network: { ...network, straggle: 0 } } : undefined,
  ({ network }) =>
    network.meanDelayMs > HEALTHY_NETWORK.meanDelayMs
      ? { network: { ...network, meanDelayMs: HEALTHY_NETWORK.meanDelayMs } }
      : undefined,
  ({ leaderIsolation }) => leaderIsolation > 0 ? { leaderIsolation: 0 } : undefined,
  ({ shortWrite }) => shortWrite > 0 ? { shortWrite: 0 } : undefined,
  ({ lingerMs }) => lingerMs === 0 ? { lingerMs: 10_000 } : undefined,
  ({ clients }) => clients > 1 ? { clients: clients - 1 } : undefined,
  ({ queueClients }) => queueClients > 0 ? { queueClients: queueClients - 1 } : undefined,
  ({ etcdClients }) => etcdClients > 0 ? { etcdClients: etcdClients - 1 } : undefined,
  ({ storeClients }) => storeClients > 0 ? { storeClients: storeClients - 1 } : undefined,
  ({ libraryClients }) => libraryClients > 0 ? { libraryClients: libraryClients - 1 } : undefined,
  ({ pipeliningClients }) => pipeliningClients > 0 ? { pipeliningClients: pipeliningClients - 1 } : undefined,
  ({ coordinationClients }) =>
    coordinationClients > 0 ? { coordinationClients: coordinationClients - 1 } : undefined,
  ({ socketBufferBytes = Infinity }) =>
    socketBufferBytes < Infinity ? { socketBufferBytes: Infinity } : undefined,
  ({ inFlight }) => inFlight > 1 ? { inFlight: 1 } : undefined,
  ({ keys }) => keys > 1 ? { keys: keys - 1 } : undefined,
  ({ safetyMs }) => safetyMs > 2_000 ? { safetyMs: Math.ceil(safetyMs * 0.6) } : undefined,
  ({ thinkMs }) => thinkMs < 5_000 ? { thinkMs: thinkMs * 2 } : undefined,
];

/** Whether a fault concerns only nodes that exist. */
function within(nodes: number): (action: Action) => boolean {
  return ({ fault }) => {
    switch (fault.kind) {
      case "partition":
        return fault.groups.every((group) => group.every((node) => node <= nodes));
      case "heal":
      case "moveCluster":
        return true;
      case "cut":
      case "clog":
        return fault.from <= nodes && fault.to <= nodes;
      case "wrongDirectory":
        return fault.node <= nodes && fault.of <= nodes;
      default:
        return fault.node <= nodes;
    }
  };
}
