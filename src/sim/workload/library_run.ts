/**
 * A run whose clients use the promise API of `RpcClient` instead of the callback layer below it. Microtasks
 * are drained after each event that reaches a client.
 *
 * @module
 */
import { Random } from "../../platform/virtual/mod.ts";
import { firstPort } from "../bootstrap.ts";
import { LibraryClient } from "./library_client.ts";
import {
  advanceAsync,
  buildResult,
  checkHistory,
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

/** Runs one seed deterministically. */
export async function runWithLibrary(options: RunOptions): Promise<RunResult> {
  const { seed } = options;
  const { world, plan } = prepareRun(options);
  const clients = Array.from(
    { length: world.settings.clients },
    (_, i) => new LibraryClient(FIRST_CLIENT + i, seed, world),
  );
  const failure = await runPhases(world, clients, seed).then(
    () => undefined,
    (error) => toFailure(error, world),
  );
  const result = buildResult(world, seed, plan, failure, clients);
  for (const client of clients) client.close();
  return result;
}

async function runPhases(world: World, clients: readonly LibraryClient[], seed: number): Promise<void> {
  for (const client of clients) void client.work();
  await advanceAsync(world, clients, world.settings.safetyMs);
  for (const client of clients) client.isStopped = true;
  livenessPhase(world, new Random(seed, "liveness")); // synchronous, so the clients are paused
  if (isAtKnownAddress(world)) {
    for (const client of clients) void client.probeAvailability();
    const areClientsDone = () => clients.every(({ isServed, isIdle }) => isServed && isIdle);
    if (!await advanceAsync(world, clients, SERVICE_LIMIT_MS, areClientsDone)) {
      throw new Violation("availability", `a client was not served within ${SERVICE_LIMIT_MS} ms`);
    }
  }
  checkHistory(world);
}

/** Whether any member is still running at an address the clients know. */
function isAtKnownAddress(world: World): boolean {
  return world.hosts.some(({ id, port, isUp }) =>
    isUp && port === firstPort(id) &&
    world.activeConfigurations().every(({ members }) => members.some((member) => member.id === id))
  );
}
