/**
 * Range reads while writes go on: pages from random places on, forward and back. Where etcd is installed, its ranges are
 * read the same way, before or after drafty's; who is first changes with the rounds.
 *
 * @module
 */
import { benchKey, LatencyHistogram } from "../../src/cli/commands/bench/load/mod.ts";
import { type Client, connect } from "../../src/client/mod.ts";
import type { TestCluster } from "../../tests/chaos/cluster.ts";
import { takeSnapshot } from "../recovery_cluster.ts";
import { preloadCluster, USUAL_VALUE_BYTES, withCluster } from "./cluster_load.ts";
import { buildEtcdLoad, EtcdCluster, type EtcdLoad, etcdProblem } from "./etcd_cluster.ts";
import { ETCD_CONNECTIONS, pairOf } from "./etcd_part.ts";
import type { Context, Figure } from "./figures.ts";
import { runSteadyPuts, type SteadyFigures } from "./steady_puts.ts";

/** As the load program of etcd has it. */
const PAGE_SIZE = 100;
/** Few: etcd holds all that a page back could have been about, for each of them. */
const PAGES_INFLIGHT = 4;
const PUTS = { perSecond: 10_000, inflight: 256, valueBytes: USUAL_VALUE_BYTES } as const;
/** Time enough for the process of the puts to start. */
const WARM_UP_SECONDS = 2;
const PRELOAD_INFLIGHT = 16;
const DIRECTIONS = ["forward", "back"] as const;
type Direction = typeof DIRECTIONS[number];

/** What was measured of one of the two, in one direction. */
interface Reading {
  readonly pages: SteadyFigures;
  readonly puts: SteadyFigures;
}

export async function measureRanges(context: Context): Promise<Figure[]> {
  const problem = await etcdProblem();
  if (problem !== undefined) {
    context.say(`without etcd: ${problem}`);
    return figuresOf(context, await measureDrafty(context));
  }
  if (context.round % 2 === 0) {
    const ours = await measureDrafty(context);
    return figuresOf(context, ours, await measureEtcd(context));
  }
  const theirs = await measureEtcd(context);
  return figuresOf(context, await measureDrafty(context), theirs);
}

async function measureDrafty({ keys, seconds, say }: Context): Promise<Reading[]> {
  return await withCluster(async (cluster) => {
    say(`drafty: writing ${keys} keys`);
    await preloadCluster(cluster, keys);
    // Those that all the writing has made due are taken now, and none falls into what is measured.
    say("drafty: snapshots");
    for (const { id } of cluster.nodes) await takeSnapshot(cluster, id);
    const readings: Reading[] = [];
    for (const direction of DIRECTIONS) {
      say(`drafty: pages ${direction}`);
      readings.push(await readDrafty(cluster, direction, keys, seconds));
    }
    return readings;
  });
}

async function readDrafty(
  cluster: TestCluster,
  direction: Direction,
  keys: number,
  seconds: number,
): Promise<Reading> {
  await using store = await connect({ servers: cluster.servers });
  const over = new AbortController();
  const load = { ...PUTS, servers: cluster.servers, keys, seconds, warmUpSeconds: WARM_UP_SECONDS };
  const [puts, pages] = await Promise.all([
    runSteadyPuts(load).finally(() => over.abort()),
    readPages(store, direction, keys, over.signal),
  ]);
  return { puts, pages };
}

/** Reads pages until it is over, so that the puts never have the cluster to themselves. */
async function readPages(
  store: Client,
  direction: Direction,
  keys: number,
  over: AbortSignal,
): Promise<SteadyFigures> {
  const latencies = new LatencyHistogram();
  const fromMs = performance.now() + WARM_UP_SECONDS * 1_000;
  const reverse = direction === "back";
  const loop = async () => {
    for (let beganMs = performance.now(); !over.aborted;) {
      const key = benchKey(Math.floor(Math.random() * keys));
      await store.list(reverse ? { end: key } : { start: key }, { limit: PAGE_SIZE, reverse }).toArray();
      const nowMs = performance.now();
      if (nowMs >= fromMs) latencies.add(nowMs - beganMs);
      beganMs = nowMs;
    }
  };
  await Promise.all(Array.from({ length: PAGES_INFLIGHT }, loop));
  return {
    perSecond: latencies.count * 1_000 / (performance.now() - fromMs),
    p50Ms: latencies.percentileMs(0.5),
    p99Ms: latencies.percentileMs(0.99),
    errors: 0,
  };
}

async function measureEtcd({ keys, seconds, say }: Context): Promise<Reading[]> {
  const folder = await Deno.makeTempDir({ prefix: "drafty-bench-" });
  try {
    say("etcd: building its load program");
    await buildEtcdLoad(`${folder}/load`);
    await using cluster = await EtcdCluster.start(`${folder}/load`);
    const common = { keys, "value-bytes": USUAL_VALUE_BYTES, connections: ETCD_CONNECTIONS };
    say(`etcd: writing ${keys} keys`);
    await cluster.preload({ ...common, inflight: PRELOAD_INFLIGHT });
    const readings: Reading[] = [];
    for (const direction of DIRECTIONS) {
      say(`etcd: pages ${direction}`);
      const load = { ...common, seconds, "warm-up": WARM_UP_SECONDS };
      const [puts, pages] = await Promise.all([
        cluster.load({ ...load, work: "put", inflight: PUTS.inflight, "per-second": PUTS.perSecond }),
        cluster.load({
          ...load,
          work: direction === "back" ? "page-back" : "page",
          inflight: PAGES_INFLIGHT,
          connections: PAGES_INFLIGHT,
        }),
      ]);
      // By their mean, since few of them or none may end within the time that is measured.
      const pagesPerSecond = PAGES_INFLIGHT * 1_000 / pages.mean_ms;
      readings.push({ puts: steadyOf(puts), pages: steadyOf({ ...pages, per_s: pagesPerSecond }) });
    }
    return readings;
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

function steadyOf({ per_s, p50_ms, p99_ms, errors }: EtcdLoad): SteadyFigures {
  return { perSecond: per_s, p50Ms: p50_ms, p99Ms: p99_ms, errors };
}

function figuresOf({ keys }: Context, ours: readonly Reading[], theirs?: readonly Reading[]): Figure[] {
  return DIRECTIONS.flatMap((direction, at) => {
    const pages = `pages ${direction} over ${keys.toLocaleString("en-US")} keys`;
    const puts = `puts during pages ${direction}`;
    const row = (name: string, unit: Figure["unit"], of: (reading: Reading) => number): Figure[] => {
      const [our, their] = [ours[at], theirs?.[at]].map((reading) => reading && of(reading));
      return theirs === undefined
        ? [{ name: `${name}: drafty`, value: our ?? NaN, unit }]
        : pairOf(name, unit, our, their);
    };
    return [
      ...row(`${pages}, throughput`, "/s", (reading) => reading.pages.perSecond),
      ...row(`${pages}, p50`, "ms", (reading) => reading.pages.p50Ms),
      ...row(`${pages}, p99`, "ms", (reading) => reading.pages.p99Ms),
      ...row(`${puts}, throughput`, "/s", (reading) => reading.puts.perSecond),
      ...row(`${puts}, p99`, "ms", (reading) => reading.puts.p99Ms),
      ...row(`${puts}, failed`, "count", (reading) => reading.puts.errors + reading.pages.errors),
    ];
  });
}
