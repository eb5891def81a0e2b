/**
 * One run: a phase of faults in which nothing wrong may happen (safety), then a healed majority that must come
 * to agree and serve while the rest stays dead (liveness), then the judgement of what the clients saw.
 *
 * @module
 */
import type { NodeId } from "../raft/mod.ts";
import { type Action, planOf } from "./faults/actions.ts";
import type { InvariantName } from "./checkers/invariants.ts";
import { checkLinearizability, describeViolation } from "./linearizability/linearizability.ts";
import { isMajority } from "./faults/membership.ts";
import type { Mutant } from "./mutant.ts";
import { logsOf, type NodeLog } from "./report/node_logs.ts";
import { Random } from "../platform/virtual/mod.ts";
import { type Settings, settingsOf, type SettingsOverride } from "./settings.ts";
import type { TraceLine } from "./report/trace.ts";
import { Violation } from "./checkers/violation.ts";
import { World } from "./world.ts";

/** How long a healed majority may take to serve a write and to agree. */
const LIVENESS_LIMIT_MS = 60_000;
const LIVENESS_STEP_MS = 200;

export interface RunOptions {
  readonly seed: number;
  /** Settings that do not follow from the seed. */
  readonly override?: SettingsOverride;
  /** A plan of faults instead of the seed's own. */
  readonly plan?: readonly Action[];
  readonly mutant?: Mutant;
  readonly records?: boolean;
}

export interface Failure {
  readonly invariant: InvariantName;
  readonly detail: string;
  readonly atMs: number;
}

export interface RunResult {
  readonly seed: number;
  readonly settings: Settings;
  readonly plan: readonly Action[];
  readonly failure: Failure | undefined;
  readonly traceHash: string;
  /** Empty unless recorded. */
  readonly lines: readonly TraceLine[];
  /** The logs as they are at the end, one for each node; none unless recorded. */
  readonly logs: readonly NodeLog[];
  readonly simulatedMs: number;
  readonly events: number;
  readonly faults: Readonly<Record<string, number>>;
  readonly operations: { readonly ok: number; readonly unknown: number; readonly retries: number };
}

/** Runs one seed. Equal arguments give equal results, byte for byte. */
export function runSeed(options: RunOptions): RunResult {
  const { world, plan } = prepareRun(options);
  const failure = failureOf(world, () => {
    safetyPhase(world);
    livenessPhase(world, new Random(options.seed, "liveness"));
    judgeHistory(world);
  });
  return resultOf(world, options.seed, plan, failure);
}

/** The world of a seed, with its faults ahead of it. */
export function prepareRun(options: RunOptions): { world: World; plan: readonly Action[] } {
  const { seed, mutant } = options;
  const settings = settingsOf(seed, { ...mutant?.settings, ...options.override });
  const plan = options.plan ?? planOf(seed, settings);
  const world = new World({
    seed,
    settings,
    ...(mutant === undefined ? {} : { mutant }),
    records: options.records ?? false,
  });
  for (const { atMs, fault } of plan) {
    // A fault that would end later ends when all is healed.
    if (atMs < settings.safetyMs) world.queue.at(atMs, () => world.apply(fault));
  }
  return { world, plan };
}

export function resultOf(
  world: World,
  seed: number,
  plan: readonly Action[],
  failure: Failure | undefined,
): RunResult {
  return {
    seed,
    settings: world.settings,
    plan,
    failure,
    traceHash: world.trace.hash,
    lines: world.trace.lines,
    logs: world.trace.isRecording ? logsOf(world) : [],
    simulatedMs: world.queue.nowMs,
    events: world.events,
    faults: faultsOf(world),
    operations: operationsOf(world),
  };
}

/** Runs `phases` and catches the first violation. */
export function failureOf(world: World, phases: () => void): Failure | undefined {
  try {
    phases();
    return undefined;
  } catch (error) {
    return failureFrom(error, world);
  }
}

/** Throws any error that is not a violation. */
export function failureFrom(error: unknown, world: World): Failure {
  if (!(error instanceof Violation)) throw error;
  return { invariant: error.invariant, detail: error.message, atMs: world.queue.nowMs };
}

function safetyPhase(world: World): void {
  for (let i = 0; i < world.settings.clients; i++) world.addClient({ hasTcp: i % 2 === 1 }).start();
  for (let i = 0; i < world.settings.storeClients; i++) world.addStoreClient().start();
  world.advance(world.settings.safetyMs);
  for (const client of [...world.clients, ...world.storeClients]) client.stop();
}

/** Heals a majority of the nodes that can be healed, and demands service and agreement of it. */
export function livenessPhase(world: World, random: Random): void {
  const core = coreOf(world, random);
  world.healCore(core);
  const probe = world.addClient();
  let isServed = false;
  const write = () =>
    probe.put("probe", (outcome) => {
      if (outcome === "unknown") write();
      else isServed = true;
    });
  write();
  let startMs = world.queue.nowMs;
  while (!world.advanceUntil(() => isServed, LIVENESS_LIMIT_MS)) {
    startMs = world.queue.nowMs;
    if (world.membership.maybeMoveBack() || world.membership.maybeStartRemoved()) continue;
    throw new Violation(
      "availability",
      `nodes ${core.join(", ")} served no write within ${LIVENESS_LIMIT_MS} ms`,
    );
  }
  while (!isConverged(world, core)) {
    if (world.queue.nowMs - startMs > LIVENESS_LIMIT_MS) {
      throw new Violation(
        "convergence",
        `nodes ${core.join(", ")} do not agree after ${LIVENESS_LIMIT_MS} ms`,
      );
    }
    world.advance(LIVENESS_STEP_MS);
  }
  // At this very moment: a write that was held up in the network may be applied later, and is then on its way.
  checkDurability(world, core);
  readAll(world);
}

/**
 * Chooses the nodes to heal. Either all members: a cluster that was moved needs the answers of all. Or only a majority
 * that remembers everything, of each configuration that may be in force, and some of those that have forgotten
 * something: they find their way back with its help alone.
 */
function coreOf(world: World, random: Random): NodeId[] {
  const inPlay = world.configurationsInPlay();
  const members = world.nodes.filter((node) =>
    inPlay.some((one) => one.members.some(({ id }) => id === node))
  );
  // What is under way may need any of them.
  const isForAll = random.chance(0.3) || world.membership.isChanging;
  const isEnough = (nodes: readonly NodeId[]) => isMajority(nodes, inPlay);
  // Even if nothing was ever committed: a node that has not begun cannot tell that from a disk that it has lost.
  const sound = world.soundness.sound.filter((node) => !world.soundness.isOutside(node));
  // Files that were copied may not say that a removal is committed. Then the removed node has to answer too.
  if (!isEnough(sound)) {
    return world.nodes.filter((node) => members.includes(node) || world.machine(node).isUp);
  }
  if (isForAll) return members;
  let core = sound.filter((node) => members.includes(node) && node !== world.membership.moving);
  for (const node of random.shuffled(core)) {
    const without = core.filter((other) => other !== node);
    if (isEnough(without) && random.chance(0.7)) core = without;
  }
  if (!isEnough(core)) return members;
  const forgetful = members.filter((node) => !sound.includes(node) && random.chance(0.5));
  return [...core, ...forgetful].sort((a, b) => a - b);
}

/** The nodes of the core that are members still: a change of the members may have been under way. */
function membersAmong(world: World, core: readonly NodeId[]): NodeId[] {
  const [committed] = world.checker.configurationsInPlay();
  return core.filter((node) => committed?.members.some(({ id }) => id === node));
}

function isConverged(world: World, core: readonly NodeId[]): boolean {
  const views = membersAmong(world, core).map((node) => world.machine(node).view());
  const first = views[0];
  return first !== undefined && world.clients.every((client) => client.isIdle) &&
    world.storeClients.every((client) => client.isUpToDate) &&
    views.every((view) =>
      view?.lastApplied === first.lastLogIndex && view.lastLogIndex === first.lastLogIndex
    ) &&
    new Set(membersAmong(world, core).map((node) => world.machine(node).replica?.store.digest)).size === 1;
}

/** The last word of the history: what every key holds now. */
function readAll(world: World): void {
  const reader = world.addClient();
  let left = 0;
  for (let i = 0; i < world.settings.keys; i++) {
    left++;
    reader.get(`k${i}`, () => left--);
  }
  if (!world.advanceUntil(() => left === 0, LIVENESS_LIMIT_MS)) {
    throw new Violation("availability", `reads were not answered within ${LIVENESS_LIMIT_MS} ms`);
  }
}

/** Every entry that was ever applied is in every log of the core, or under its snapshot; acknowledged writes are among them. */
function checkDurability(world: World, core: readonly NodeId[]): void {
  for (const node of membersAmong(world, core)) {
    const view = world.machine(node).view();
    // When a node starts from a snapshot or installs it, the checker verifies that it stands for what was applied.
    for (let index = (view?.snapshot.index ?? 0) + 1; index <= world.checker.committedUpTo; index++) {
      const applied = world.checker.appliedAt(index);
      if (applied === undefined || view?.log.termAt(index) === applied.term) continue;
      throw new Violation(
        "durability",
        `node ${node} lacks entry ${index} of term ${applied.term}, which was applied`,
      );
    }
  }
}

/** Whether what the clients saw can be explained by doing one thing at a time. */
export function judgeHistory(world: World): void {
  const verdict = checkLinearizability(world.history.operations());
  if (verdict.outcome === "linearizable") return;
  throw new Violation("linearizability", describeViolation(verdict));
}

/** How often each fault came about in `world`. */
export function faultsOf(world: World): Record<string, number> {
  const counts: Record<string, number> = { ...world.faultCounts };
  const { lost, duplicated, straggled, cut, clogged } = world.network.counts;
  Object.assign(counts, { lost, duplicated, straggled, cutOff: cut, clogged });
  for (const machine of world.machines) {
    for (const [name, count] of Object.entries(machine.disk.counts)) {
      counts[`disk ${name}`] = (counts[`disk ${name}`] ?? 0) + count;
    }
  }
  return counts;
}

/** How the operations of the clients of `world` ended. */
export function operationsOf(world: World): RunResult["operations"] {
  const sum = { ok: 0, unknown: 0, retries: 0 };
  for (const { counts } of world.clients) {
    sum.ok += counts.ok;
    sum.unknown += counts.unknown;
    sum.retries += counts.retries;
  }
  return sum;
}
