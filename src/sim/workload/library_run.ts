/**
 * A seed whose programs use `RpcClient` itself, through its promises. Other seeds call the client just beneath them.
 * This run lets promises have their turns after each event that has told a client something.
 *
 * @module
 */
import { Random } from "../../platform/virtual/mod.ts";
import { firstPort } from "../bootstrap.ts";
import { LibraryClient } from "./library_client.ts";
import {
  failureFrom,
  judgeHistory,
  livenessPhase,
  prepareRun,
  resultOf,
  type RunOptions,
  type RunResult,
} from "../run.ts";
import { Violation } from "../checkers/violation.ts";
import type { World } from "../world.ts";

/** How long a client may take to write something when a majority is well. */
const SERVICE_LIMIT_MS = 20_000;
/** The clients that probe the healed cluster have lower numbers. */
const FIRST_CLIENT = 101;

/** Equal arguments give equal results. */
export async function runWithLibrary(options: RunOptions): Promise<RunResult> {
  const { seed } = options;
  const { world, plan } = prepareRun(options);
  const clients = Array.from(
    { length: world.settings.clients },
    (_, i) => new LibraryClient(FIRST_CLIENT + i, seed, world),
  );
  const failure = await runPhases(world, clients, seed).then(
    () => undefined,
    (error) => failureFrom(error, world),
  );
  const result = resultOf(world, seed, plan, failure);
  const operations = { ...result.operations };
  for (const client of clients) {
    operations.ok += client.counts.ok;
    operations.unknown += client.counts.unknown;
    client.close();
  }
  return { ...result, operations };
}

async function runPhases(world: World, clients: readonly LibraryClient[], seed: number): Promise<void> {
  const advance = async (forMs: number, isReached: () => boolean) => {
    const untilMs = world.queue.nowMs + forMs;
    do {
      for (const client of clients) if (client.isTold) await client.settle();
    } while (!isReached() && world.step(untilMs));
    return isReached();
  };
  for (const client of clients) void client.work();
  await advance(world.settings.safetyMs, () => false);
  for (const client of clients) client.isStopped = true;
  livenessPhase(world, new Random(seed, "liveness")); // to the clients this is a pause
  if (isAtKnownAddress(world)) {
    for (const client of clients) void client.proveService();
    if (!await advance(SERVICE_LIMIT_MS, () => clients.every(({ isServed, isIdle }) => isServed && isIdle))) {
      throw new Violation("availability", `a client was not served within ${SERVICE_LIMIT_MS} ms`);
    }
  }
  judgeHistory(world);
}

/** Whether a member runs where the clients were told to look. All may have moved. */
function isAtKnownAddress(world: World): boolean {
  return world.machines.some(({ id, port, isUp }) =>
    isUp && port === firstPort(id) &&
    world.configurationsInPlay().every(({ members }) => members.some((member) => member.id === id))
  );
}
