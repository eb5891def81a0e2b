/**
 * A leaked timer, file or connection changes no result, so no checker of results notices it. These tests compare a
 * cluster that has run a workload with one that has never had a client.
 */
import { assert, assertEquals, assertGreater } from "@std/assert";
import { advanceAsync, countOperations, prepareRun } from "../../sim/run.ts";
import { NO_FAULTS, type SettingsOverride } from "../../sim/settings.ts";
import { HEALTHY_NETWORK } from "../../sim/platform/mod.ts";
import { EtcdClient } from "../../sim/etcd/client.ts";
import { CoordinationClient } from "../../sim/workload/coordination_client.ts";
import { LibraryClient } from "../../sim/workload/library_client.ts";
import type { SimClient } from "../../sim/workload/client.ts";
import type { StoreClient } from "../../sim/workload/store_client.ts";
import type { World } from "../../sim/world.ts";
import { slowTest } from "../support/slow.ts";

const SEED = 1;
const WORKLOAD_MS = 6_000;
/** Longer than the timeout of a request, and than the leases of clients that have gone. */
const COOL_DOWN_MS = 25_000;
const SAMPLES = { count: 50, intervalMs: 37 };

const SETTINGS: SettingsOverride = {
  nodes: 3,
  spares: 0,
  etcdClients: 1, // makes the nodes run their service
  heartbeatMs: 200,
  electionTimeoutMs: { min: 600, max: 1_200 },
  lingerMs: 3_000,
  thinkMs: 200,
  safetyMs: WORKLOAD_MS,
  network: HEALTHY_NETWORK,
  // None of these restarts a node, which would free what it has leaked.
  faults: { ...NO_FAULTS, partition: 20, pause: 20, diskStall: 10, transfer: 20 },
  leaderIsolation: 0,
};

type Client = SimClient | StoreClient | LibraryClient | CoordinationClient | EtcdClient;

const WORKLOADS: Record<string, (world: World) => Client[]> = {
  "reads and writes": (world) => [world.addClient({ hasTcp: true }), new LibraryClient(101, SEED, world)],
  "transactions and watches": (world) => [world.addStoreClient(), world.addStoreClient()],
  "locks, leases and elections": (world) => [151, 152].map((id) => new CoordinationClient(id, SEED, world)),
  "etcd's calls": (world) => [new EtcdClient(201, SEED, world)],
};

/** Runs a workload under faults, and then cuts off its clients, whatever they are doing. */
async function runWorkload(addClients: (world: World) => Client[]): Promise<World> {
  const { world } = prepareRun({ seed: SEED, override: SETTINGS });
  const clients = addClients(world);
  const applications = clients.filter((client) => "platform" in client);
  for (const client of clients) client.start();
  await advanceAsync(world, applications, WORKLOAD_MS);
  for (const client of clients) client.stop();
  world.healCore(world.nodes);
  // An etcd client calls a node's service without a connection, so it has to close its watches itself.
  const hasFinished = () =>
    applications.every((client) => !(client instanceof EtcdClient && client.unmetGoal));
  assert(await advanceAsync(world, applications, COOL_DOWN_MS, hasFinished), `seed ${SEED}`);
  assertGreater(countOperations(world, applications).ok, 0, `seed ${SEED}`);
  for (const host of world.hosts) host.disconnectClients();
  await advanceAsync(world, applications, 3_000);
  return world;
}

/**
 * What the cluster holds once it is idle. Each count is the lowest of many samples, because a heartbeat in flight
 * briefly needs more, whereas a leak is in every sample.
 */
function measureIdleLevel(world: World): Record<string, number> {
  world.advance(COOL_DOWN_MS);
  const lowest: Record<string, number> = {};
  for (let sample = 0; sample < SAMPLES.count; sample++) {
    world.advance(SAMPLES.intervalMs);
    const hosts = world.hosts.map((host) => host.countResources());
    for (const kind of Object.keys(hosts[0]!)) {
      const total = hosts.reduce((sum, counts) => sum + counts[kind]!, 0);
      lowest[kind] = Math.min(lowest[kind] ?? Infinity, total);
    }
  }
  return lowest;
}

let idleLevel: Record<string, number> | undefined;

for (const [name, addClients] of Object.entries(WORKLOADS)) {
  slowTest(
    `the nodes' timers, files, connections and pools return to their idle level after ${name}`,
    async () => {
      idleLevel ??= measureIdleLevel(prepareRun({ seed: SEED, override: SETTINGS, plan: [] }).world);
      assertEquals(measureIdleLevel(await runWorkload(addClients)), idleLevel, `seed ${SEED}`);
    },
  );
}
