/**
 * Cluster helpers for the recovery benchmark: snapshots, timed restarts, and disk and memory usage.
 *
 * @module
 */
import { RpcClient } from "../src/client/mod.ts";
import type { TestCluster } from "../tests/chaos/cluster.ts";
import { eventually } from "../tests/chaos/waiting.ts";

/** Only meant to stop a benchmark that hangs. */
export const TIMEOUT_MS = 10 * 60_000;
/** The unit of `stat`'s block count, regardless of the file system's block size. */
const STAT_BLOCK_BYTES = 512;
const SAMPLE_INTERVAL_MS = 200;

/** Durations from process start. */
export interface RestartTimes {
  /** Until the node has read its data directory and is listening. */
  readonly listeningMs: number;
  /** Until the first ping response. */
  readonly pingMs: number;
  /** Until all previously committed entries are applied. */
  readonly appliedMs: number;
}

/** Replaces every node's `[storage]` table. */
export function setStorage(cluster: TestCluster, settings: Readonly<Record<string, number>>): void {
  const lines = Object.entries(settings).map(([name, value]) => `${name} = ${value}\n`);
  const table = lines.length === 0 ? "" : `\n[storage]\n${lines.join("")}`;
  for (const { id } of cluster.nodes) {
    const path = `${cluster.directory}/node-${id}.toml`;
    const [text = ""] = Deno.readTextFileSync(path).split("\n[storage]\n");
    Deno.writeTextFileSync(path, text + table);
  }
}

/** Resolves once the snapshot is durable. */
export async function takeSnapshot(cluster: TestCluster, id: number): Promise<{ totalBytes: number }> {
  using client = createNodeClient(cluster, id);
  return await client.snapshot();
}

/** Kills a follower with SIGKILL and restarts it. */
export async function restartFollower(cluster: TestCluster): Promise<RestartTimes> {
  const follower = await findFollower(cluster);
  const goal = await committed(cluster);
  const node = cluster.node(follower);
  await node.kill();
  const startMs = performance.now();
  const took = () => performance.now() - startMs;
  await node.start();
  const listeningMs = took();
  using client = createNodeClient(cluster, follower);
  await client.ping();
  const pingMs = took();
  await eventually("the follower to apply all entries", TIMEOUT_MS, async () => {
    return (await client.status()).lastApplied >= goal;
  });
  return { listeningMs, pingMs, appliedMs: took() };
}

/** Kills and restarts all nodes. Resolves to the time in ms until `key` can be read. */
export async function restartAll(cluster: TestCluster, key: string): Promise<number> {
  await cluster.killAll();
  const startMs = performance.now();
  await cluster.startAll();
  using client = cluster.client({ timeoutMs: TIMEOUT_MS });
  if (await client.get(key) === undefined) throw new Error(`${key} is missing after the restart`);
  return performance.now() - startMs;
}

export async function findFollower(cluster: TestCluster): Promise<number> {
  const leader = await cluster.waitForLeader();
  const follower = cluster.nodes.find(({ id }) => id !== leader);
  if (follower === undefined) throw new Error("the cluster has one node");
  return follower.id;
}

export async function committed(cluster: TestCluster): Promise<number> {
  return Math.max(...(await cluster.statuses()).map(({ commitIndex }) => commitIndex));
}

/** Creates a client whose only configured server is node `id`. */
export function createNodeClient(cluster: TestCluster, id: number): RpcClient {
  const { host, clientPort } = cluster.node(id).address;
  return new RpcClient({ servers: [{ host, port: clientPort }], timeoutMs: TIMEOUT_MS });
}

/** Disk usage of node `id`, as `du` counts it. */
export function diskBytes(cluster: TestCluster, id: number): number {
  const directory = `${cluster.dataDirectory}/${id}`;
  let bytes = 0;
  for (const { name } of Deno.readDirSync(directory)) {
    try {
      bytes += (Deno.statSync(`${directory}/${name}`).blocks ?? 0) * STAT_BLOCK_BYTES;
    } catch (error) {
      // Removed since the directory was read.
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
  }
  return bytes;
}

/** Resident memory of node `id`, or 0 if it is not running. */
export function memoryBytes(cluster: TestCluster, id: number): number {
  const node = cluster.node(id);
  if (!node.isRunning) return 0;
  const status = Deno.readTextFileSync(`/proc/${node.pid}/status`);
  return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1] ?? 0) * 1024;
}

/** Samples a value until disposed and tracks its maximum. */
export class Peak implements Disposable {
  readonly #read: () => number;
  readonly #timer: ReturnType<typeof setInterval>;
  #max = 0;

  constructor(read: () => number) {
    this.#read = read;
    this.#timer = setInterval(() => this.#sample(), SAMPLE_INTERVAL_MS);
    this.#sample();
  }

  get max(): number {
    this.#sample();
    return this.#max;
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }

  #sample(): void {
    this.#max = Math.max(this.#max, this.#read());
  }
}
