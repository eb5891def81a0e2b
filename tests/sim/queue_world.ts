/** The simulated cluster and client processes that the queue models share. */
import { assert, assertEquals } from "@std/assert";
import { QUEUE_DATABASE } from "../../packraft/mod.ts";
import { Client, pause, type Queue, RpcCalls, RpcClient } from "../../src/client/mod.ts";
import { addressAt } from "../../sim/bootstrap.ts";
import { CHECKED_QUEUE } from "../../sim/checkers/queue_jobs.ts";
import type { Mutant } from "../../sim/mutant.ts";
import { HEALTHY_NETWORK } from "../../sim/platform/network.ts";
import { advanceAsync, prepareRun } from "../../sim/run.ts";
import { NO_ASYNC_CLIENTS, NO_FAULTS } from "../../sim/settings.ts";
import { VirtualClientPlatform } from "../../sim/workload/library_platform.ts";
import type { World } from "../../sim/world.ts";

export type Faults = "none" | "workers" | "all";

export const TTL_MS = 1_500;
export const FAULTS_MS = 15_000;
export const DRAIN_LIMIT_MS = 180_000;
const CLUSTER_FAULTS = {
  partition: 10,
  clog: 10,
  kill: 15,
  powerCut: 5,
  pause: 10,
  diskStall: 5,
  transfer: 10,
};

/** A process with a client. */
export class Application {
  readonly platform: VirtualClientPlatform;
  readonly counts = { ok: 0, unknown: 0 };
  readonly client: Client;
  readonly queue: Queue<number>;
  readonly stop = new AbortController();
  /** Whether the run has killed or paused it. */
  isDisturbed = false;
  /** When it was dead, paused or waiting for a slow response. */
  readonly delays = new Set<{ fromMs: number; upToMs: number }>();

  /** @param slowRequestMs how long a request must take to count as a fault; Infinity if none does */
  constructor(world: World, id: number, readonly slowRequestMs: number) {
    const platform = this.platform = new VirtualClientPlatform(world.process(`application ${id}`));
    const servers = world.hosts.map(({ port }) => ({ host: "sim", port: addressAt(port).clientPort }));
    const clientId = new Uint8Array(16).fill(id);
    const rpc = new RpcClient({
      servers,
      platform,
      clientId,
      attemptTimeoutMs: 400,
      timeoutMs: DRAIN_LIMIT_MS,
    });
    // As if the nodes were short of memory, so that some workers have to read their claims.
    if (id % 3 === 0) {
      const submit = rpc.submit.bind(rpc);
      rpc.submit = (...args) => submit(...args).then(({ result, index }) => ({ result, index }));
    }
    if (slowRequestMs < Infinity) {
      const submit = rpc.submit.bind(rpc);
      const query = rpc.query.bind(rpc);
      rpc.submit = (...args) => this.#time(submit(...args));
      rpc.query = (...args) => this.#time(query(...args));
    }
    this.client = new Client(new RpcCalls(rpc, platform));
    this.queue = this.client.queue("jobs");
  }

  get nowMs(): number {
    return this.platform.process.trueMs;
  }

  /** Infinity kills the process. */
  freeze(durationMs: number): void {
    this.delays.add({ fromMs: this.nowMs, upToMs: this.nowMs + durationMs });
    if (durationMs === Infinity) this.platform.process.kill();
    else this.platform.process.pause(durationMs);
  }

  #time<T>(request: Promise<T>): Promise<T> {
    const delay = { fromMs: this.nowMs, upToMs: Infinity };
    this.delays.add(delay);
    return request.finally(() => {
      delay.upToMs = this.nowMs;
      if (delay.upToMs - delay.fromMs <= this.slowRequestMs) this.delays.delete(delay);
    });
  }
}

export function createQueueWorld(seed: number, faults: Faults, mutant?: Mutant): World {
  const { world } = prepareRun({
    seed,
    ...mutant && { mutant },
    // Delays follow the cluster's wall clock, which jumps at a failover if the hosts' clocks differ.
    onCreate: ({ hosts }) => hosts.forEach(({ wallClock }) => wallClock.synchronize()),
    override: {
      nodes: 3,
      safetyMs: FAULTS_MS,
      ...NO_ASYNC_CLIENTS,
      leaderIsolation: 0,
      network: HEALTHY_NETWORK,
      faults: { ...NO_FAULTS, ...faults === "all" && CLUSTER_FAULTS },
      snapshotAfterBytes: 20_000,
    },
  });
  world.queue.at(FAULTS_MS, () => world.healCore(world.nodes));
  return world;
}

/** A new cluster accepts the controls only once every member has been reachable, which a fault can delay. */
export async function waitForLevel({ client, platform }: Application): Promise<void> {
  while (!await client.queue(CHECKED_QUEUE).resume().then(() => true, () => false)) {
    await pause(platform, 200);
  }
}

/** Throws unless the queues, which are empty, have only the keys that expire by themselves. */
export async function checkNoKeysLeft({ client }: Application): Promise<void> {
  for await (const { keyTuple: [, , kind] } of client.database(QUEUE_DATABASE).list()) {
    assert(
      [undefined, "activity", "idle", "wake", "precedence"].includes(kind as string),
      `a "${kind}" key is left`,
    );
  }
}

/** Advances the world until `work` has ended, and throws if the run has had any problem. */
export async function finishRun(
  run: { readonly world: World; readonly applications: Application[]; readonly problems: string[] },
  producer: Application,
  work: Promise<void>,
  label: string,
): Promise<void> {
  let isDone = false;
  work.catch((error) => run.problems.push(`${error}`)).finally(() => isDone = true);
  // Listing yields through more promises than one round of settling covers.
  while (!isDone && run.world.queue.nowMs < DRAIN_LIMIT_MS) {
    producer.platform.hasPendingEvents = true;
    await advanceAsync(run.world, run.applications, 100);
  }
  const problems = [...run.problems, ...isDone ? [] : ["the queue did not drain"]];
  for (const { client } of run.applications) void client.close();
  assertEquals(problems, [], label);
}
