/**
 * Puts beside the floor: processes that send, sync and answer the same bytes as a cluster does, with nothing in between
 * (`bench/floor/node.ts`). Both clusters stand there all the time and take short turns, so that what else the machine does
 * falls on both alike. Shares of 1 would mean that drafty's own work costs nothing.
 *
 * @module
 */
import {
  benchValue,
  connectionsFor,
  type LatencyHistogram,
  LoadClients,
  medianOf,
  runLoad,
} from "../../src/cli/commands/bench/load/mod.ts";
import type { TestCluster } from "../../tests/chaos/cluster.ts";
import { FloorCluster } from "../floor/cluster.ts";
import { processorNsOf } from "../processor_time.ts";
import { USUAL_KEYS, USUAL_VALUE_BYTES, withCluster } from "./cluster_load.ts";
import { type Context, type Figure, type Goal, loadName } from "./figures.ts";

const INFLIGHTS = [1, 16, 64, 256, 1_024];
const TURNS = 5;
const WARM_UP_SECONDS = 2;
const SHARE_GOAL: Goal = { atLeast: 0.5 };
const LATENCY_GOAL: Goal = { atMost: 1.5 };
const WHO = ["client", "leader", "a follower"] as const;

/** One turn of one of the two. */
interface Turn {
  readonly perSecond: number;
  readonly p50Ms: number;
  /** Processor time of a put, in the order of `WHO`. */
  readonly processorUs: readonly number[];
}

/** Loads one of the two for so long. */
type Load = (seconds: number) => Promise<Turn>;

export async function measureFloor({ seconds, say }: Context): Promise<Figure[]> {
  await using floor = await FloorCluster.start();
  return await withCluster(async (cluster) => {
    const nodePids = await pidsOf(cluster);
    const figures: Figure[] = [];
    for (const inflight of INFLIGHTS) {
      say(loadName("put", inflight));
      const connections = connectionsFor(inflight);
      using clients = new LoadClients(cluster.servers, connections);
      figures.push(...figuresOf(
        inflight,
        await inTurns(
          seconds,
          (seconds) => turnOf(floor.pids, () => floor.load({ inflight, connections, seconds })),
          (seconds) => turnOf(nodePids, () => putsOf(clients, inflight, seconds)),
        ),
      ));
    }
    return figures;
  });
}

/** Short loads, one of each after the other. Who is first changes, as the machine may grow slower or faster. */
async function inTurns(seconds: number, floor: Load, drafty: Load): Promise<[floor: Turn, drafty: Turn][]> {
  await floor(WARM_UP_SECONDS);
  await drafty(WARM_UP_SECONDS);
  const turns: [Turn, Turn][] = [];
  while (turns.length < TURNS) {
    const isFloorFirst = turns.length % 2 === 0;
    const first = await (isFloorFirst ? floor : drafty)(seconds / TURNS);
    const second = await (isFloorFirst ? drafty : floor)(seconds / TURNS);
    turns.push(isFloorFirst ? [first, second] : [second, first]);
  }
  return turns;
}

function figuresOf(inflight: number, turns: readonly [floor: Turn, drafty: Turn][]): Figure[] {
  const name = loadName("put", inflight);
  const pairOf = (what: string, unit: Figure["unit"], of: (turn: Turn) => number): Figure[] => [
    { name: `${name}, ${what}: floor`, unit, value: medianOf(turns.map(([floor]) => of(floor))) },
    { name: `${name}, ${what}: drafty`, unit, value: medianOf(turns.map(([, drafty]) => of(drafty))) },
  ];
  const ratio = (of: (floor: Turn, drafty: Turn) => number) => medianOf(turns.map((turn) => of(...turn)));
  return [
    ...pairOf("throughput", "/s", ({ perSecond }) => perSecond),
    {
      name: `${name}, throughput: share of the floor`,
      unit: "×",
      value: ratio((floor, drafty) => drafty.perSecond / floor.perSecond),
      ...(inflight >= 64 && { goal: SHARE_GOAL }),
    },
    ...pairOf("p50", "ms", ({ p50Ms }) => p50Ms),
    {
      name: `${name}, p50: drafty / floor`,
      unit: "×",
      value: ratio((floor, drafty) => drafty.p50Ms / floor.p50Ms),
      ...(inflight === 1 && { goal: LATENCY_GOAL }),
    },
    ...WHO.flatMap((who, i) =>
      pairOf(`processor time, ${who}`, "µs", ({ processorUs }) => processorUs[i] ?? NaN)
    ),
    {
      name: `${name}, processor time of all: share of the floor`,
      unit: "×",
      value: ratio((floor, drafty) => sumOf(floor) / sumOf(drafty)),
    },
  ];
}

/** Of the client, the leader and both followers. */
function sumOf({ processorUs: [client = NaN, leader = NaN, follower = NaN] }: Turn): number {
  return client + leader + 2 * follower;
}

async function putsOf(clients: LoadClients, inflight: number, seconds: number): Promise<LatencyHistogram> {
  const { latencies } = await runLoad(clients, {
    work: "put",
    inflight,
    seconds,
    warmUpSeconds: 0,
    keys: USUAL_KEYS,
    value: benchValue(USUAL_VALUE_BYTES),
  });
  return latencies;
}

/** The processes of the nodes, the leader's first. */
async function pidsOf(cluster: TestCluster): Promise<number[]> {
  const leader = await cluster.waitForLeader();
  const followers = cluster.nodes.filter(({ id }) => id !== leader);
  return [cluster.node(leader), ...followers].map(({ pid }) => pid);
}

/** Measures a load. `pids` are the nodes', the leader's first; the client is this process. */
async function turnOf(
  pids: readonly number[],
  load: () => Promise<LatencyHistogram>,
): Promise<Turn> {
  const before = [Deno.pid, ...pids].map(processorNsOf);
  const startMs = performance.now();
  const latencies = await load();
  const elapsedSeconds = (performance.now() - startMs) / 1_000;
  const { count } = latencies;
  const [client = NaN, leader = NaN, ...followers] = [Deno.pid, ...pids].map((pid, i) =>
    (processorNsOf(pid) - (before[i] ?? NaN)) / 1_000 / count
  );
  const follower = followers.reduce((sum, us) => sum + us, 0) / followers.length;
  return {
    perSecond: count / elapsedSeconds,
    p50Ms: latencies.percentileMs(0.5),
    processorUs: [client, leader, follower],
  };
}
