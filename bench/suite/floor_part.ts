/**
 * Compares puts with the floor, an I/O-only baseline (`bench/floor/node.ts`). Both clusters stay up and run
 * in short alternating slices, so that host noise affects them equally. A ratio of 1 would mean that drafty
 * adds no overhead.
 *
 * @module
 */
import {
  benchValue,
  defaultConnections,
  type LatencyHistogram,
  LoadClients,
  lowerMedian,
  runLoad,
} from "../../src/cli/commands/bench/load/mod.ts";
import type { TestCluster } from "../../tests/chaos/cluster.ts";
import { FloorCluster } from "../floor/cluster.ts";
import { readCpuTimeNs } from "../cpu_time.ts";
import { DEFAULT_KEYS, DEFAULT_VALUE_BYTES, withCluster } from "./cluster_load.ts";
import { type Context, type Goal, loadName, type Measurement } from "./measurements.ts";

const INFLIGHTS = [1, 16, 64, 256, 1_024];
const SLICES = 5;
const WARM_UP_SECONDS = 2;
const THROUGHPUT_GOAL: Goal = { atLeast: 0.5 };
const LATENCY_GOAL: Goal = { atMost: 1.5 };
const PROCESSES = ["client", "leader", "follower"] as const;

interface Slice {
  readonly perSecond: number;
  readonly p50Ms: number;
  /** CPU time per put, in the order of `PROCESSES`. */
  readonly cpuUs: readonly number[];
}

type Load = (seconds: number) => Promise<Slice>;

export async function measureFloor({ seconds, log }: Context): Promise<Measurement[]> {
  await using floor = await FloorCluster.start();
  return await withCluster(async (cluster) => {
    const nodePids = await findNodePids(cluster);
    const measurements: Measurement[] = [];
    for (const inflight of INFLIGHTS) {
      log(loadName("put", inflight));
      const connections = defaultConnections(inflight);
      using clients = new LoadClients(cluster.servers, connections);
      measurements.push(...summarize(
        inflight,
        await alternate(
          seconds,
          (seconds) => measureSlice(floor.pids, () => floor.load({ inflight, connections, seconds })),
          (seconds) => measureSlice(nodePids, () => runPuts(clients, inflight, seconds)),
        ),
      ));
    }
    return measurements;
  });
}

/** Alternates which cluster runs first, to cancel out drift in host speed. */
async function alternate(
  seconds: number,
  floor: Load,
  drafty: Load,
): Promise<[floor: Slice, drafty: Slice][]> {
  await floor(WARM_UP_SECONDS);
  await drafty(WARM_UP_SECONDS);
  const slices: [Slice, Slice][] = [];
  while (slices.length < SLICES) {
    const isFloorFirst = slices.length % 2 === 0;
    const first = await (isFloorFirst ? floor : drafty)(seconds / SLICES);
    const second = await (isFloorFirst ? drafty : floor)(seconds / SLICES);
    slices.push(isFloorFirst ? [first, second] : [second, first]);
  }
  return slices;
}

function summarize(inflight: number, slices: readonly [floor: Slice, drafty: Slice][]): Measurement[] {
  const name = loadName("put", inflight);
  const compareValues = (
    what: string,
    unit: Measurement["unit"],
    of: (slice: Slice) => number,
  ): Measurement[] => [
    { name: `${name}, ${what}: floor`, unit, value: lowerMedian(slices.map(([floor]) => of(floor))) },
    { name: `${name}, ${what}: drafty`, unit, value: lowerMedian(slices.map(([, drafty]) => of(drafty))) },
  ];
  const ratio = (of: (floor: Slice, drafty: Slice) => number) =>
    lowerMedian(slices.map((slice) => of(...slice)));
  return [
    ...compareValues("throughput", "/s", ({ perSecond }) => perSecond),
    {
      name: `${name}, throughput: drafty / floor`,
      unit: "×",
      value: ratio((floor, drafty) => drafty.perSecond / floor.perSecond),
      ...(inflight >= 64 && { goal: THROUGHPUT_GOAL }),
    },
    ...compareValues("p50", "ms", ({ p50Ms }) => p50Ms),
    {
      name: `${name}, p50: drafty / floor`,
      unit: "×",
      value: ratio((floor, drafty) => drafty.p50Ms / floor.p50Ms),
      ...(inflight === 1 && { goal: LATENCY_GOAL }),
    },
    ...PROCESSES.flatMap((role, i) =>
      compareValues(`CPU time, ${role}`, "µs", ({ cpuUs }) => cpuUs[i] ?? NaN)
    ),
    {
      name: `${name}, total CPU time: floor / drafty`,
      unit: "×",
      value: ratio((floor, drafty) => totalCpuUs(floor) / totalCpuUs(drafty)),
    },
  ];
}

function totalCpuUs({ cpuUs: [client = NaN, leader = NaN, follower = NaN] }: Slice): number {
  return client + leader + 2 * follower;
}

async function runPuts(clients: LoadClients, inflight: number, seconds: number): Promise<LatencyHistogram> {
  const { latencies } = await runLoad(clients, {
    operation: "put",
    inflight,
    seconds,
    warmUpSeconds: 0,
    keys: DEFAULT_KEYS,
    value: benchValue(DEFAULT_VALUE_BYTES),
  });
  return latencies;
}

/** Leader first. */
async function findNodePids(cluster: TestCluster): Promise<number[]> {
  const leader = await cluster.waitForLeader();
  const followers = cluster.nodes.filter(({ id }) => id !== leader);
  return [cluster.node(leader), ...followers].map(({ pid }) => pid);
}

/** `pids` lists the nodes, leader first. The client is this process. */
async function measureSlice(
  pids: readonly number[],
  load: () => Promise<LatencyHistogram>,
): Promise<Slice> {
  const before = [Deno.pid, ...pids].map(readCpuTimeNs);
  const startMs = performance.now();
  const latencies = await load();
  const elapsedSeconds = (performance.now() - startMs) / 1_000;
  const { count } = latencies;
  const [client = NaN, leader = NaN, ...followers] = [Deno.pid, ...pids].map((pid, i) =>
    (readCpuTimeNs(pid) - (before[i] ?? NaN)) / 1_000 / count
  );
  const follower = followers.reduce((sum, us) => sum + us, 0) / followers.length;
  return {
    perSecond: count / elapsedSeconds,
    p50Ms: latencies.percentileMs(0.5),
    cpuUs: [client, leader, follower],
  };
}
