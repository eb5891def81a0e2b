/**
 * One simulation run: a safety phase with faults, a liveness phase in which a healed majority (the core) must
 * serve requests and converge while the other nodes stay down, and a final linearizability check.
 *
 * @module
 */
import type { NodeId } from "../src/raft/mod.ts";
import { type Action, generatePlan } from "./faults/actions.ts";
import type { InvariantName } from "./checkers/invariants.ts";
import { checkLinearizability, describeViolation } from "./linearizability/linearizability.ts";
import { isMajority } from "./faults/membership.ts";
import type { Mutant } from "./mutant.ts";
import { Random } from "./platform/mod.ts";
import { generateSettings, NO_ASYNC_CLIENTS, type Settings, type SettingsOverride } from "./settings.ts";
import type { TraceLine } from "./report/trace.ts";
import { Violation } from "./checkers/violation.ts";
import { EtcdClient } from "./etcd/client.ts";
import { CoordinationClient } from "./workload/coordination_client.ts";
import { LibraryClient } from "./workload/library_client.ts";
import type { VirtualClientPlatform } from "./workload/library_platform.ts";
import { PipeliningClient } from "./workload/pipelining_client.ts";
import { World, type WorldOptions } from "./world.ts";

/** Time allowed for a healed majority to serve a write and converge. */
const LIVENESS_LIMIT_MS = 60_000;
const LIVENESS_STEP_MS = 200;
/** Time allowed for a library client's write once a majority is healthy. */
const SERVICE_LIMIT_MS = 20_000;
/** The id of the first `LibraryClient`. Lower ids belong to the callback-based `SimClient`s. */
const FIRST_LIBRARY_CLIENT = 101;
const FIRST_PIPELINING_CLIENT = 141;
const FIRST_COORDINATION_CLIENT = 151;
const FIRST_ETCD_CLIENT = 201;

/** A client that uses promises. It makes progress only in `advanceAsync`. */
interface AsyncClient {
  readonly platform: VirtualClientPlatform;
  readonly counts: { readonly ok: number; readonly unknown: number; readonly retries?: number };
}

/** An async client of a random run. */
interface Application extends AsyncClient {
  start(): void;
  /** Ends the workload. The client keeps working until it has no `unmetGoal`. */
  stop(): void;
  /**
   * What the client must still achieve after the faults have ended, such as "acquire the lock"; undefined if
   * nothing is left.
   */
  readonly unmetGoal: string | undefined;
}

export interface RunOptions extends Pick<WorldOptions, "onCreate"> {
  readonly seed: number;
  /** Overrides for the settings generated from the seed. */
  readonly override?: SettingsOverride;
  /** Replaces the fault plan generated from the seed. */
  readonly plan?: readonly Action[];
  readonly mutant?: Mutant;
  readonly recordTrace?: boolean;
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
  readonly simulatedMs: number;
  readonly events: number;
  readonly faults: Readonly<Record<string, number>>;
  readonly operations: { readonly ok: number; readonly unknown: number; readonly retries: number };
  /** The fenced writes in the committed log. Those that a client rejected by itself are not included. */
  readonly fencedWrites: { readonly accepted: number; readonly rejected: number };
}

/** Runs one seed deterministically. */
export async function runSeed(options: RunOptions): Promise<RunResult> {
  const { seed } = options;
  const { world, plan } = prepareRun(options);
  const create = <T>(
    Client: new (id: number, seed: number, world: World) => T,
    firstId: number,
    count: number,
  ) => Array.from({ length: count }, (_, i) => new Client(firstId + i, seed, world));
  const { libraryClients, pipeliningClients, coordinationClients, etcdClients } = world.settings;
  const library = create(LibraryClient, FIRST_LIBRARY_CLIENT, libraryClients);
  const applications = [
    ...library,
    ...create(PipeliningClient, FIRST_PIPELINING_CLIENT, pipeliningClients),
    ...create(CoordinationClient, FIRST_COORDINATION_CLIENT, coordinationClients),
    ...create(EtcdClient, FIRST_ETCD_CLIENT, etcdClients),
  ];
  let failure: Failure | undefined;
  try {
    await safetyPhase(world, applications);
    livenessPhase(world, new Random(seed, "liveness")); // synchronous, so the applications are paused
    const healedMs = world.queue.nowMs;
    const requireGoals = async (clients: readonly Application[], limitMs: number) => {
      const findUnmetGoal = () => clients.find(({ unmetGoal }) => unmetGoal)?.unmetGoal;
      const leftMs = healedMs + limitMs - world.queue.nowMs;
      if (await advanceAsync(world, applications, leftMs, () => findUnmetGoal() === undefined)) return;
      throw new Violation("availability", `a client did not ${findUnmetGoal()} within ${limitMs} ms`);
    };
    for (const client of library) void client.probeAvailability();
    await requireGoals(library, SERVICE_LIMIT_MS);
    await requireGoals(applications, LIVENESS_LIMIT_MS);
    checkOperations(world);
    await checkAccounts(world, applications);
  } catch (error) {
    failure = toFailure(error, world);
  }
  const result = buildResult(world, seed, plan, failure, applications);
  for (const client of library) client.close();
  return result;
}

/**
 * Disconnects all clients, and throws unless every node's resource accounting then balances: nothing leaked
 * and nothing was released twice. No other check would notice, because a leak harms no client until a pool
 * has filled up, which can take weeks.
 */
async function checkAccounts(world: World, applications: readonly Application[]): Promise<void> {
  const findImbalances = () => world.hosts.flatMap((host) => host.findImbalances());
  for (let waitedMs = 0; waitedMs < LIVENESS_LIMIT_MS; waitedMs += LIVENESS_STEP_MS) {
    for (const host of world.hosts) host.disconnectClients(); // each time, since a node may restart
    if (await advanceAsync(world, applications, LIVENESS_STEP_MS, () => findImbalances().length === 0)) {
      return;
    }
  }
  throw new Violation("balanced-accounts", findImbalances().join("; "));
}

/** Like `World.advanceUntil`, but drains microtasks after each event that reaches one of `clients` or a service. */
export async function advanceAsync(
  world: World,
  clients: readonly AsyncClient[],
  forMs: number,
  isReached = () => false,
): Promise<boolean> {
  const untilMs = world.queue.nowMs + forMs;
  do {
    for (const { platform } of clients) if (platform.hasPendingEvents) await platform.settle();
    for (const { service } of world.hosts) {
      if (service?.platform.hasPendingEvents) await service.platform.settle();
    }
  } while (!isReached() && world.step(untilMs));
  return isReached();
}

/** Creates the world for a seed and schedules its faults. */
export function prepareRun(options: RunOptions): { world: World; plan: readonly Action[] } {
  const { seed, mutant } = options;
  const mutantSettings = mutant && { ...NO_ASYNC_CLIENTS, ...mutant.settings };
  const settings = generateSettings(seed, { ...mutantSettings, ...options.override });
  const plan = options.plan ?? generatePlan(seed, settings);
  const world = new World({
    seed,
    settings,
    ...(mutant === undefined ? {} : { mutant }),
    recordTrace: options.recordTrace ?? false,
    onCreate(world) {
      world.checker.etcd.isEnabled = settings.etcdClients > 0;
      options.onCreate?.(world);
    },
  });
  for (const { atMs, fault } of plan) {
    // Faults that outlast the safety phase are cleared when the core is healed.
    if (atMs < settings.safetyMs) world.queue.at(atMs, () => world.apply(fault));
  }
  return { world, plan };
}

function buildResult(
  world: World,
  seed: number,
  plan: readonly Action[],
  failure: Failure | undefined,
  asyncClients: readonly AsyncClient[],
): RunResult {
  return {
    seed,
    settings: world.settings,
    plan,
    failure,
    traceHash: world.trace.hash,
    lines: world.trace.lines,
    simulatedMs: world.queue.nowMs,
    events: world.events,
    faults: countFaults(world),
    operations: countOperations(world, asyncClients),
    fencedWrites: world.checker.store.fencedWrites,
  };
}

/** Runs `phases` and catches the first violation. */
export function catchFailure(world: World, phases: () => void): Failure | undefined {
  try {
    phases();
    return undefined;
  } catch (error) {
    return toFailure(error, world);
  }
}

/** Converts a violation into the run's failure. Rethrows any other error. */
function toFailure(error: unknown, world: World): Failure {
  if (!(error instanceof Violation)) throw error;
  return { invariant: error.invariant, detail: error.message, atMs: world.queue.nowMs };
}

async function safetyPhase(world: World, applications: readonly Application[]): Promise<void> {
  for (let i = 0; i < world.settings.clients; i++) world.addClient({ hasTcp: i % 2 === 1 }).start();
  for (let i = 0; i < world.settings.storeClients; i++) world.addStoreClient().start();
  const queueClients = Array.from({ length: world.settings.queueClients }, () => world.addQueueClient());
  for (const client of [...queueClients, ...applications]) client.start();
  await advanceAsync(world, applications, world.settings.safetyMs);
  for (const client of [...applications, ...world.clients, ...world.storeClients, ...queueClients]) {
    client.stop();
  }
}

/** Heals a majority and requires it to serve requests and converge. */
export function livenessPhase(world: World, random: Random): void {
  const core = chooseCore(world, random);
  world.healCore(core);
  const probe = world.addClient();
  let isServed = false;
  // A full store rejects puts, but must still commit deletes.
  const operation = world.settings.quotaBytes === undefined ? "put" : "delete";
  const write = () =>
    probe[operation]("probe", (outcome) => {
      if (outcome === "unknown") write();
      else isServed = true;
    });
  write();
  let startMs = world.queue.nowMs;
  while (!world.advanceUntil(() => isServed, LIVENESS_LIMIT_MS)) {
    startMs = world.queue.nowMs;
    if (world.membership.maybeMoveBack() || world.membership.maybeStartRemoved()) continue;
    // All other damage is injected only if an intact majority remains. This kind shows when a node starts.
    const down = world.nodes.filter((node) => !core.includes(node));
    if (world.hasUnfinishedRecord && !world.membership.hasIntactMajority(down)) return;
    throw new Violation(
      "availability",
      `nodes ${core.join(", ")} served no write within ${LIVENESS_LIMIT_MS} ms`,
    );
  }
  while (!isConverged(world, core)) {
    if (world.queue.nowMs - startMs > LIVENESS_LIMIT_MS) {
      throw new Violation(
        "convergence",
        `nodes ${core.join(", ")} did not converge within ${LIVENESS_LIMIT_MS} ms`,
      );
    }
    world.advance(LIVENESS_STEP_MS);
  }
  // Check before time advances: a delayed write could otherwise be in the middle of replication.
  checkDurability(world, core);
  readAll(world);
}

/**
 * Chooses the core: the nodes that the liveness phase heals. These are either all members, which a cluster
 * restarted from copied directories needs, or an intact majority of every configuration possibly in use, plus
 * some damaged nodes that must rejoin through that majority.
 */
function chooseCore(world: World, random: Random): NodeId[] {
  const configurations = world.activeConfigurations();
  const members = world.nodes.filter((node) =>
    configurations.some((one) => one.members.some(({ id }) => id === node))
  );
  // A pending membership change may need any member.
  const healsAll = random.chance(0.3) || world.membership.isChanging;
  const isEnough = (nodes: readonly NodeId[]) => isMajority(nodes, configurations);
  // This applies even before the first commit: a node cannot distinguish a new disk from a wiped one.
  // A message that is still in flight may commit the uid, and a founder that lacks it then cannot vote.
  const { diskIntegrity } = world;
  const intact = diskIntegrity.intact.filter((node) =>
    !diskIntegrity.needsRejoin(node) && !diskIntegrity.lacksUid(node)
  );
  // Copied files may not record that a removal is committed, in which case the removed node must respond too.
  if (!isEnough(intact)) {
    return world.nodes.filter((node) => members.includes(node) || world.host(node).isUp);
  }
  if (healsAll) return members;
  let core = intact.filter((node) => members.includes(node) && node !== world.membership.moving);
  for (const node of random.shuffled(core)) {
    const without = core.filter((other) => other !== node);
    if (isEnough(without) && random.chance(0.7)) core = without;
  }
  if (!isEnough(core)) return members;
  const damaged = members.filter((node) => !intact.includes(node) && random.chance(0.5));
  return [...core, ...damaged].sort((a, b) => a - b);
}

/** The nodes of `core` that are still members, since a pending change may have removed some. */
function membersAmong(world: World, core: readonly NodeId[]): NodeId[] {
  const [committed] = world.checker.activeConfigurations();
  return core.filter((node) => committed?.members.some(({ id }) => id === node));
}

function isConverged(world: World, core: readonly NodeId[]): boolean {
  const views = membersAmong(world, core).map((node) => world.host(node).view());
  const first = views[0];
  return first !== undefined && world.clients.every((client) => client.isIdle) &&
    world.storeClients.every((client) => client.isUpToDate) &&
    views.every((view) =>
      view?.lastApplied === first.lastLogIndex && view.lastLogIndex === first.lastLogIndex
    ) &&
    new Set(membersAmong(world, core).map((node) => world.host(node).replica?.store.digest)).size === 1;
}

/** Adds the final value of every key to the history. */
function readAll(world: World): void {
  const reader = world.addClient();
  let left = 0;
  for (let i = 0; i < world.settings.keys; i++) {
    left++;
    reader.get(`k${i}`, () => left--);
  }
  if (!world.advanceUntil(() => left === 0, LIVENESS_LIMIT_MS)) {
    throw new Violation("availability", `reads did not complete within ${LIVENESS_LIMIT_MS} ms`);
  }
}

/**
 * Throws unless every applied entry, and so every acknowledged write, is in the log or snapshot of each
 * healed member in `core`.
 */
function checkDurability(world: World, core: readonly NodeId[]): void {
  for (const node of membersAmong(world, core)) {
    const view = world.host(node).view();
    // The checker verifies snapshots when they are restored or installed.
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

/** Throws unless the client history is linearizable. */
export function checkOperations(world: World): void {
  const verdict = checkLinearizability(world.history.operations());
  if (verdict.outcome === "linearizable") return;
  throw new Violation("linearizability", describeViolation(verdict));
}

export function countFaults(world: World): Record<string, number> {
  const counts: Record<string, number> = { ...world.faultCounts };
  const { lost, duplicated, straggled, cut, clogged } = world.network.counts;
  Object.assign(counts, { lost, duplicated, straggled, cutOff: cut, clogged });
  for (const host of world.hosts) {
    for (const [name, count] of Object.entries(host.disk.counts)) {
      counts[`disk ${name}`] = (counts[`disk ${name}`] ?? 0) + count;
    }
  }
  return counts;
}

export function countOperations(
  world: World,
  asyncClients: readonly AsyncClient[] = [],
): RunResult["operations"] {
  const sum = { ok: 0, unknown: 0, retries: 0 };
  for (const { counts } of [...world.clients, ...asyncClients]) {
    sum.ok += counts.ok;
    sum.unknown += counts.unknown;
    sum.retries += counts.retries ?? 0;
  }
  return sum;
}
