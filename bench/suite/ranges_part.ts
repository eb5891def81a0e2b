/**
 * Forward and reverse range reads from random keys under write load. If etcd is installed it runs the same
 * workload, and the order alternates between rounds.
 *
 * @module
 */
import { benchKey, LatencyHistogram } from "../../src/cli/commands/bench/load/mod.ts";
import { type Client, connect } from "../../src/client/mod.ts";
import type { TestCluster } from "../../tests/chaos/cluster.ts";
import { takeSnapshot } from "../recovery_cluster.ts";
import { DEFAULT_VALUE_BYTES, preloadCluster, withCluster } from "./cluster_load.ts";
import { buildEtcdLoad, checkEtcdInstalled, EtcdCluster, type EtcdLoad } from "./etcd_cluster.ts";
import { compareValues, ETCD_CONNECTIONS } from "./etcd_part.ts";
import type { Context, Measurement } from "./measurements.ts";
import { type LoadSummary, runSteadyPuts } from "./steady_puts.ts";

/** Must match `bench/etcd/main.go`. */
const PAGE_SIZE = 100;
/** Kept low because etcd loads the whole range for each reverse page. */
const PAGES_INFLIGHT = 4;
const PUTS = { perSecond: 10_000, inflight: 256, valueBytes: DEFAULT_VALUE_BYTES } as const;
/** Long enough for the writer process to start. */
const WARM_UP_SECONDS = 2;
const PRELOAD_INFLIGHT = 16;
const DIRECTIONS = ["forward", "back"] as const;
type Direction = typeof DIRECTIONS[number];

interface RangeResult {
  readonly pages: LoadSummary;
  readonly puts: LoadSummary;
}

export async function measureRanges(context: Context): Promise<Measurement[]> {
  const problem = await checkEtcdInstalled();
  if (problem !== undefined) {
    context.log(`without etcd: ${problem}`);
    return summarize(context, await measureDrafty(context));
  }
  if (context.round % 2 === 0) {
    const ours = await measureDrafty(context);
    return summarize(context, ours, await measureEtcd(context));
  }
  const theirs = await measureEtcd(context);
  return summarize(context, await measureDrafty(context), theirs);
}

async function measureDrafty({ keys, seconds, log }: Context): Promise<RangeResult[]> {
  return await withCluster(async (cluster) => {
    log(`drafty: writing ${keys} keys`);
    await preloadCluster(cluster, keys);
    // Snapshot now, so that the preload does not trigger one during the measurement.
    log("drafty: snapshots");
    for (const { id } of cluster.nodes) await takeSnapshot(cluster, id);
    const results: RangeResult[] = [];
    for (const direction of DIRECTIONS) {
      log(`drafty: pages ${direction}`);
      results.push(await readDrafty(cluster, direction, keys, seconds));
    }
    return results;
  });
}

async function readDrafty(
  cluster: TestCluster,
  direction: Direction,
  keys: number,
  seconds: number,
): Promise<RangeResult> {
  await using store = await connect({ servers: cluster.servers });
  const over = new AbortController();
  const load = { ...PUTS, servers: cluster.servers, keys, seconds, warmUpSeconds: WARM_UP_SECONDS };
  const [puts, pages] = await Promise.all([
    runSteadyPuts(load).finally(() => over.abort()),
    readPages(store, direction, keys, over.signal),
  ]);
  return { puts, pages };
}

/** Reads until aborted, so that the puts always compete with reads. */
async function readPages(
  store: Client,
  direction: Direction,
  keys: number,
  over: AbortSignal,
): Promise<LoadSummary> {
  const latencies = new LatencyHistogram();
  const fromMs = performance.now() + WARM_UP_SECONDS * 1_000;
  const reverse = direction === "back";
  const loop = async () => {
    for (let startedMs = performance.now(); !over.aborted;) {
      const key = benchKey(Math.floor(Math.random() * keys));
      await store.list(reverse ? { end: key } : { start: key }, { limit: PAGE_SIZE, reverse }).toArray();
      const nowMs = performance.now();
      if (nowMs >= fromMs) latencies.add(nowMs - startedMs);
      startedMs = nowMs;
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

async function measureEtcd({ keys, seconds, log }: Context): Promise<RangeResult[]> {
  const folder = await Deno.makeTempDir({ prefix: "drafty-bench-" });
  try {
    log("etcd: building the load generator");
    await buildEtcdLoad(`${folder}/load`);
    await using cluster = await EtcdCluster.start(`${folder}/load`);
    const common = { keys, "value-bytes": DEFAULT_VALUE_BYTES, connections: ETCD_CONNECTIONS };
    log(`etcd: writing ${keys} keys`);
    await cluster.preload({ ...common, inflight: PRELOAD_INFLIGHT });
    const results: RangeResult[] = [];
    for (const direction of DIRECTIONS) {
      log(`etcd: pages ${direction}`);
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
      // Derived from mean latency, because few or no reads may complete within the measurement window.
      const pagesPerSecond = PAGES_INFLIGHT * 1_000 / pages.mean_ms;
      results.push({ puts: toLoadSummary(puts), pages: toLoadSummary({ ...pages, per_s: pagesPerSecond }) });
    }
    return results;
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

function toLoadSummary({ per_s, p50_ms, p99_ms, errors }: EtcdLoad): LoadSummary {
  return { perSecond: per_s, p50Ms: p50_ms, p99Ms: p99_ms, errors };
}

function summarize(
  { keys }: Context,
  ours: readonly RangeResult[],
  theirs?: readonly RangeResult[],
): Measurement[] {
  return DIRECTIONS.flatMap((direction, at) => {
    const pages = `pages ${direction} over ${keys.toLocaleString("en-US")} keys`;
    const puts = `puts during pages ${direction}`;
    const row = (
      name: string,
      unit: Measurement["unit"],
      of: (result: RangeResult) => number,
    ): Measurement[] => {
      const [our, their] = [ours[at], theirs?.[at]].map((result) => result && of(result));
      return theirs === undefined
        ? [{ name: `${name}: drafty`, value: our ?? NaN, unit }]
        : compareValues(name, unit, our, their);
    };
    return [
      ...row(`${pages}, throughput`, "/s", (result) => result.pages.perSecond),
      ...row(`${pages}, p50`, "ms", (result) => result.pages.p50Ms),
      ...row(`${pages}, p99`, "ms", (result) => result.pages.p99Ms),
      ...row(`${puts}, throughput`, "/s", (result) => result.puts.perSecond),
      ...row(`${puts}, p99`, "ms", (result) => result.puts.p99Ms),
      ...row(`${puts}, failed`, "count", (result) => result.puts.errors + result.pages.errors),
    ];
  });
}
