/**
 * A run whose clients use the promise API of `RpcClient` instead of the callback layer below it. Microtasks
 * are drained after each event that reaches a client. Some seeds add watches, leases and locks.
 *
 * @module
 */
import { Random } from "../platform/mod.ts";
import { firstPort } from "../bootstrap.ts";
import { CoordinationClient } from "./coordination_client.ts";
import { LibraryClient } from "./library_client.ts";
import {
  advanceAsync,
  buildResult,
  checkOperations,
  livenessPhase,
  prepareRun,
  type RunOptions,
  type RunResult,
  toFailure,
} from "../run.ts";
import { Violation } from "../checkers/violation.ts";
import type { World } from "../world.ts";

/** Time allowed for a client's write once a majority is healthy. */
const SERVICE_LIMIT_MS = 20_000;
/** Lower ids belong to the clients of the liveness phase. */
const FIRST_CLIENT = 101;
const FIRST_COORDINATION_CLIENT = 151;
const COORDINATION_CLIENTS = 3;
const COORDINATION_RATIO = 1 / 3;
/** These runs are busier, so they are shorter. The watch buffer is small enough to force resyncs. */
const COORDINATION_SETTINGS = { safetyMs: 20_000, changeLogBytes: 500 };
/** The smallest is below the size of most frames. */
const SOCKET_BUFFER_BYTES = [48, 200, Infinity];
/** Allows for a pause, a restart with new addresses, a watch's timeout and the leases of killed contenders. */
const COORDINATION_LIMIT_MS = 60_000;

/**
 * Runs one seed deterministically.
 *
 * @param hasCoordination whether to add the watch, lease and lock workload. By default the seed decides.
 */
export async function runWithLibrary(
  options: RunOptions,
  hasCoordination = new Random(options.seed, "coordination").chance(COORDINATION_RATIO),
): Promise<RunResult> {
  const { seed } = options;
  const override = { ...(hasCoordination && COORDINATION_SETTINGS), ...options.override };
  const { world, plan } = prepareRun({ ...options, override });
  if (hasCoordination) {
    world.streams.bufferBytes = new Random(seed, "socket buffers").pick(SOCKET_BUFFER_BYTES);
  }
  const clients = Array.from(
    { length: world.settings.clients },
    (_, i) => new LibraryClient(FIRST_CLIENT + i, seed, world),
  );
  const coordinators = Array.from(
    { length: hasCoordination ? COORDINATION_CLIENTS : 0 },
    (_, i) => new CoordinationClient(FIRST_COORDINATION_CLIENT + i, seed, world),
  );
  const failure = await runPhases(world, clients, coordinators, seed).then(
    () => undefined,
    (error) => toFailure(error, world),
  );
  const result = buildResult(world, seed, plan, failure, [...clients, ...coordinators]);
  for (const client of clients) client.close();
  return result;
}

async function runPhases(
  world: World,
  clients: readonly LibraryClient[],
  coordinators: readonly CoordinationClient[],
  seed: number,
): Promise<void> {
  const all = [...clients, ...coordinators];
  for (const client of clients) void client.work();
  for (const client of coordinators) client.start();
  await advanceAsync(world, all, world.settings.safetyMs);
  for (const client of clients) client.isStopped = true;
  for (const client of coordinators) client.stop();
  livenessPhase(world, new Random(seed, "liveness")); // synchronous, so the clients are paused
  if (isAtKnownAddress(world)) {
    for (const client of clients) void client.probeAvailability();
    const areClientsDone = () => clients.every(({ isServed, isIdle }) => isServed && isIdle);
    if (!await advanceAsync(world, all, SERVICE_LIMIT_MS, areClientsDone)) {
      throw new Violation("availability", `a client was not served within ${SERVICE_LIMIT_MS} ms`);
    }
  }
  const findUnmetGoal = () => coordinators.find(({ unmetGoal }) => unmetGoal)?.unmetGoal;
  if (!await advanceAsync(world, all, COORDINATION_LIMIT_MS, () => findUnmetGoal() === undefined)) {
    throw new Violation(
      "availability",
      `a client did not ${findUnmetGoal()} within ${COORDINATION_LIMIT_MS} ms`,
    );
  }
  checkOperations(world);
}

/** Whether any member is still running at an address the clients know. */
function isAtKnownAddress(world: World): boolean {
  return world.hosts.some(({ id, port, isUp }) =>
    isUp && port === firstPort(id) &&
    world.activeConfigurations().every(({ members }) => members.some((member) => member.id === id))
  );
}
