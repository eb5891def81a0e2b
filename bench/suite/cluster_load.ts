/**
 * Helpers for running a load against three node processes.
 *
 * @module
 */
import {
  benchValue,
  defaultConnections,
  type HostLimits,
  LoadClients,
  type LoadOperation,
  type LoadResult,
  measureLimits,
  preload,
  runLoad,
} from "../../src/cli/commands/bench/load/mod.ts";
import { TestCluster, type TestClusterOptions } from "../../tests/chaos/cluster.ts";

export const DEFAULT_KEYS = 100_000;
export const DEFAULT_VALUE_BYTES = 256;
const WARM_UP_SECONDS = 1;
const PRELOAD_CONNECTIONS = 4;

export interface ClusterLoad {
  readonly work: LoadOperation;
  readonly inflight: number;
  readonly seconds: number;
  readonly keys?: number;
  readonly valueBytes?: number;
  readonly oneShot?: boolean;
}

/** Calls `use` with a cluster that has a leader. Throws if a node exits unexpectedly. */
export async function withCluster<Result>(
  use: (cluster: TestCluster) => Promise<Result>,
  options: TestClusterOptions = {},
): Promise<Result> {
  await using cluster = await TestCluster.start(options);
  await cluster.waitForLeader();
  const result = await use(cluster);
  if (cluster.unexpectedExits.length > 0) {
    throw new Error(`${cluster.unexpectedExits.join("\n")}\n${cluster.lastLines()}`);
  }
  return result;
}

/** Measures per load after a warm-up. */
export async function loadCluster(cluster: TestCluster, load: ClusterLoad): Promise<LoadResult> {
  const { work, inflight, seconds, keys = DEFAULT_KEYS, valueBytes = DEFAULT_VALUE_BYTES, oneShot } = load;
  using clients = new LoadClients(cluster.servers, defaultConnections(inflight), oneShot);
  const value = benchValue(valueBytes);
  return await runLoad(clients, {
    operation: work,
    inflight,
    seconds,
    warmUpSeconds: WARM_UP_SECONDS,
    keys,
    value,
  });
}

/** Writes each key once. */
export async function preloadCluster(cluster: TestCluster, keys = DEFAULT_KEYS): Promise<void> {
  using clients = new LoadClients(cluster.servers, PRELOAD_CONNECTIONS);
  await preload(clients, keys, benchValue(DEFAULT_VALUE_BYTES));
}

/** Measures raw fsync latency on the cluster's file system, and loopback latency. */
export async function measureHostLimits(
  cluster: TestCluster,
  valueBytes = DEFAULT_VALUE_BYTES,
): Promise<HostLimits> {
  return await measureLimits(cluster.directory, valueBytes);
}
