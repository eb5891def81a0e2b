/**
 * Runs the same workloads on drafty and etcd, one at a time. The order alternates between rounds to cancel
 * out drift in host speed.
 *
 * @module
 */
import { defaultConnections } from "../../src/cli/commands/bench/load/mod.ts";
import {
  DEFAULT_KEYS,
  DEFAULT_VALUE_BYTES,
  loadCluster,
  measureHostLimits,
  preloadCluster,
  withCluster,
} from "./cluster_load.ts";
import { buildEtcdLoad, EtcdCluster, etcdVersionCommand } from "./etcd_cluster.ts";
import { type Context, type Goal, loadName, type Measurement, summarizeLimits } from "./measurements.ts";
import { leaderMemoryBytes } from "./memory_part.ts";
import { timeCommands, withExecutable } from "./version_part.ts";

/** More than drafty's client uses, because etcd is slower with fewer. */
export const ETCD_CONNECTIONS = 16;
const FEW_IN_FLIGHT = 16;
const PRELOAD_INFLIGHT = 256;

interface Workload {
  readonly work: "put" | "get";
  readonly inflight: number;
  /** The metric whose ratio to etcd's must meet `goal`. */
  readonly goalMetric: "throughput" | "p50";
  readonly goal: Goal;
  readonly p99Goal?: Goal;
}

const WORKLOADS: readonly Workload[] = [
  { work: "put", inflight: 1, goalMetric: "p50", goal: { atMost: 0.5 }, p99Goal: { atMost: 1 } },
  { work: "put", inflight: 16, goalMetric: "throughput", goal: { atLeast: 6 } },
  { work: "put", inflight: 64, goalMetric: "throughput", goal: { atLeast: 10 } },
  { work: "put", inflight: 256, goalMetric: "throughput", goal: { atLeast: 10 }, p99Goal: { atMost: 0.3 } },
  { work: "get", inflight: 256, goalMetric: "throughput", goal: { atLeast: 15 } },
];
const MEMORY_GOAL: Goal = { atMost: 0.6 };
const VERSION_GOAL: Goal = { atMost: 1 };

interface Side {
  readonly loads: readonly { readonly perSecond: number; readonly p50Ms: number; readonly p99Ms: number }[];
  readonly memoryMb: number;
  readonly more: readonly Measurement[];
}

export async function compareWithEtcd(context: Context): Promise<Measurement[]> {
  const drafty = () => measureDrafty(context);
  const etcd = () => measureEtcd(context);
  const isEtcdFirst = context.round % 2 === 1;
  const first = await (isEtcdFirst ? etcd : drafty)();
  const second = await (isEtcdFirst ? drafty : etcd)();
  const [ours, theirs] = isEtcdFirst ? [second, first] : [first, second];
  return [
    ...ours.more,
    ...WORKLOADS.flatMap((workload, at) => compare(workload, ours.loads[at], theirs.loads[at])),
    ...compareValues("resident memory of the leader", "MB", ours.memoryMb, theirs.memoryMb, MEMORY_GOAL),
    // This takes its own repeated samples, so one round is enough.
    ...(context.round === 0 ? await compareVersions(context) : []),
  ];
}

async function measureDrafty({ seconds, log }: Context): Promise<Side> {
  return await withCluster(async (cluster) => {
    const more = summarizeLimits(await measureHostLimits(cluster));
    log("drafty: writing keys");
    await preloadCluster(cluster);
    const loads: Side["loads"][number][] = [];
    for (const { work, inflight } of WORKLOADS) {
      log(`drafty: ${loadName(work, inflight)}`);
      const { perSecond, latencies } = await loadCluster(cluster, { work, inflight, seconds });
      loads.push({ perSecond, p50Ms: latencies.percentileMs(0.5), p99Ms: latencies.percentileMs(0.99) });
    }
    return { loads, memoryMb: await leaderMemoryBytes(cluster) / 1e6, more };
  });
}

async function measureEtcd({ seconds, log }: Context): Promise<Side> {
  const folder = await Deno.makeTempDir({ prefix: "drafty-bench-" });
  try {
    log("etcd: building the load generator");
    await buildEtcdLoad(`${folder}/load`);
    await using cluster = await EtcdCluster.start(`${folder}/load`);
    const common = { keys: DEFAULT_KEYS, "value-bytes": DEFAULT_VALUE_BYTES };
    log("etcd: writing keys");
    await cluster.preload({ ...common, inflight: PRELOAD_INFLIGHT, connections: ETCD_CONNECTIONS });
    const loads: Side["loads"][number][] = [];
    for (const { work, inflight } of WORKLOADS) {
      log(`etcd: ${loadName(work, inflight)}`);
      const connections = inflight < FEW_IN_FLIGHT ? defaultConnections(inflight) : ETCD_CONNECTIONS;
      const load = await cluster.load({ ...common, work, inflight, connections, seconds });
      loads.push({ perSecond: load.per_s, p50Ms: load.p50_ms, p99Ms: load.p99_ms });
    }
    return { loads, memoryMb: cluster.leaderMemoryBytes() / 1e6, more: [] };
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

async function compareVersions({ log }: Context): Promise<Measurement[]> {
  const call = await etcdVersionCommand();
  log(`drafty --version, ${call.join(" ")}`);
  return await withExecutable(async (path) => {
    const [ours = NaN, theirs = NaN] = await timeCommands([[path, "--version"], call]);
    return compareValues(`--version, wall time (${call.join(" ")})`, "ms", ours, theirs, VERSION_GOAL);
  });
}

function compare(
  { work, inflight, goalMetric, goal, p99Goal }: Workload,
  ours: Side["loads"][number] | undefined,
  theirs: Side["loads"][number] | undefined,
): Measurement[] {
  const name = loadName(work, inflight);
  const goals = { [goalMetric]: goal };
  return [
    ...compareValues(`${name}, throughput`, "/s", ours?.perSecond, theirs?.perSecond, goals.throughput),
    ...compareValues(`${name}, p50`, "ms", ours?.p50Ms, theirs?.p50Ms, goals.p50),
    ...compareValues(`${name}, p99`, "ms", ours?.p99Ms, theirs?.p99Ms, p99Goal),
  ];
}

/** Returns drafty's value, etcd's value and their ratio. */
export function compareValues(
  name: string,
  unit: Measurement["unit"],
  ours = NaN,
  theirs = NaN,
  goal?: Goal,
): Measurement[] {
  return [
    { name: `${name}: drafty`, value: ours, unit },
    { name: `${name}: etcd`, value: theirs, unit },
    { name: `${name}: drafty / etcd`, value: ours / theirs, unit: "×", ...(goal && { goal }) },
  ];
}
