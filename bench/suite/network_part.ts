/**
 * Puts with network latency typical of one data center or of neighboring ones. Peer traffic passes through a
 * delay proxy (`bench/delay`); client traffic does not.
 *
 * The proxy has overhead of its own, so the zero-delay case and the round-trip measurement also go through
 * it.
 *
 * @module
 */
import { lowerMedian } from "../../src/cli/commands/bench/load/mod.ts";
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import type { TestCluster } from "../../tests/chaos/cluster.ts";
import { loadCluster, measureHostLimits, preloadCluster, withCluster } from "./cluster_load.ts";
import type { Context, Measurement } from "./measurements.ts";
import { buildGo } from "./programs.ts";

const HOST = "127.0.0.1";
const ROUND_TRIPS_MS = [0, 0.5, 5];
const HIGH_CONCURRENCY = 1_024;
const PINGS = 100;

export function measureNetwork({ seconds, round, log }: Context): Promise<Measurement[]> {
  return withCluster(async (cluster) => {
    await buildGo("delay", `${cluster.directory}/delay`);
    await preloadCluster(cluster);
    await loadCluster(cluster, { work: "put", inflight: 16, seconds }); // JIT warm-up
    const { fsyncMs } = await measureHostLimits(cluster);
    for (const link of cluster.links) link.close(); // the proxy takes their ports
    const all = [];
    for (const addedMs of round % 2 === 0 ? ROUND_TRIPS_MS : ROUND_TRIPS_MS.toReversed()) {
      log(`${addedMs} ms`);
      all.push({ addedMs, ...await loadThroughProxy(cluster, addedMs, seconds) });
    }
    const undelayed = all.find(({ addedMs }) => addedMs === 0)?.perSecond ?? NaN;
    return all.flatMap(({ addedMs, roundTripMs, sequentialMs, perSecond }): Measurement[] => {
      const name = `${addedMs} ms added RTT`;
      const isDelayed = addedMs > 0;
      return [
        { name: `${name}: round trip`, value: roundTripMs, unit: "ms" },
        { name: `${name}: sequential put`, value: sequentialMs, unit: "ms" },
        {
          name: `${name}: sequential put / (round trip + fsync)`,
          value: sequentialMs / (roundTripMs + fsyncMs),
          unit: "×",
          ...(isDelayed && { goal: { atMost: 1.2 } }),
        },
        { name: `${name}: 1,024 in flight`, value: perSecond, unit: "/s" },
        {
          name: `${name}: relative to no delay`,
          value: perSecond / undelayed,
          unit: "×",
          ...(isDelayed && { goal: { atLeast: 0.9 } }),
        },
      ];
    });
  }, { hasLinks: true });
}

async function loadThroughProxy(cluster: TestCluster, addedMs: number, seconds: number) {
  using echo = Deno.listen({ hostname: HOST, port: 0 });
  const [pingPort = 0] = freePorts(HOST, 1);
  const routes = cluster.links.map(({ port, to }) => `${port}:${cluster.node(to).address.peerPort}`);
  await using proxy = new Deno.Command(`${cluster.directory}/delay`, {
    args: [`${addedMs * 1_000 / 2}`, `${pingPort}:${echo.addr.port}`, ...routes],
    // Each link sleeps in its own thread. With fewer threads, links would delay each other.
    env: { GOMAXPROCS: "16" },
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  await proxy.stdout.getReader().read();
  await cluster.waitForLeader();
  const roundTripMs = await ping(pingPort, echo);
  const { latencies } = await loadCluster(cluster, { work: "put", inflight: 1, seconds });
  const { perSecond } = await loadCluster(cluster, { work: "put", inflight: HIGH_CONCURRENCY, seconds });
  return { roundTripMs, sequentialMs: latencies.percentileMs(0.5), perSecond };
}

/** Median round-trip time from `port` to `echo`, in ms. */
async function ping(port: number, echo: Deno.TcpListener): Promise<number> {
  using near = await Deno.connect({ hostname: HOST, port });
  using far = await echo.accept();
  const byte = new Uint8Array(1);
  const timesMs: number[] = [];
  while (timesMs.length < PINGS) {
    const startedMs = performance.now();
    await near.write(byte);
    await far.read(byte);
    await far.write(byte);
    await near.read(byte);
    timesMs.push(performance.now() - startedMs);
  }
  return lowerMedian(timesMs);
}
