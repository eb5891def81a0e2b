/**
 * Puts where the nodes are as far from each other as in one data centre, or in neighbouring ones. All that they tell each
 * other passes a proxy that delays it (`bench/delay`). The client is beside the leader.
 *
 * The proxy takes processor time too. So "no delay" goes through it as well, and the round trip that counts is the one
 * that is measured through it.
 *
 * @module
 */
import { medianOf } from "../../src/cli/commands/bench/load/mod.ts";
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import type { TestCluster } from "../../tests/chaos/cluster.ts";
import { limitsOf, loadCluster, preloadCluster, withCluster } from "./cluster_load.ts";
import type { Context, Figure } from "./figures.ts";
import { buildGo } from "./programs.ts";

const HOST = "127.0.0.1";
const ROUND_TRIPS_MS = [0, 0.5, 5];
const MANY = 1_024;
const PINGS = 100;

export function measureNetwork({ seconds, round, say }: Context): Promise<Figure[]> {
  return withCluster(async (cluster) => {
    await buildGo("delay", `${cluster.directory}/delay`);
    await preloadCluster(cluster);
    await loadCluster(cluster, { work: "put", inflight: 16, seconds }); // a new process still compiles
    const { syncMs } = await limitsOf(cluster);
    for (const link of cluster.links) link.close(); // the proxy takes their ports
    const all = [];
    for (const addedMs of round % 2 === 0 ? ROUND_TRIPS_MS : ROUND_TRIPS_MS.toReversed()) {
      say(`${addedMs} ms`);
      all.push({ addedMs, ...await loadThroughProxy(cluster, addedMs, seconds) });
    }
    const undelayed = all.find(({ addedMs }) => addedMs === 0)?.perSecond ?? NaN;
    return all.flatMap(({ addedMs, roundTripMs, loneMs, perSecond }): Figure[] => {
      const name = `${addedMs} ms more there and back`;
      const isDelayed = addedMs > 0;
      return [
        { name: `${name}: round trip`, value: roundTripMs, unit: "ms" },
        { name: `${name}: lone put`, value: loneMs, unit: "ms" },
        {
          name: `${name}: lone put / (round trip + sync)`,
          value: loneMs / (roundTripMs + syncMs),
          unit: "×",
          ...(isDelayed && { goal: { atMost: 1.2 } }),
        },
        { name: `${name}: 1,024 in flight`, value: perSecond, unit: "/s" },
        {
          name: `${name}: beside no delay`,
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
    // Each line sleeps in a thread. With fewer, Go would let one line wait for another.
    env: { GOMAXPROCS: "16" },
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  await proxy.stdout.getReader().read();
  await cluster.waitForLeader();
  const roundTripMs = await ping(pingPort, echo);
  const { latencies } = await loadCluster(cluster, { work: "put", inflight: 1, seconds });
  const { perSecond } = await loadCluster(cluster, { work: "put", inflight: MANY, seconds });
  return { roundTripMs, loneMs: latencies.percentileMs(0.5), perSecond };
}

/** How long a byte takes from `port` to `echo` and back. */
async function ping(port: number, echo: Deno.TcpListener): Promise<number> {
  using near = await Deno.connect({ hostname: HOST, port });
  using far = await echo.accept();
  const byte = new Uint8Array(1);
  const timesMs: number[] = [];
  while (timesMs.length < PINGS) {
    const beganMs = performance.now();
    await near.write(byte);
    await far.read(byte);
    await far.write(byte);
    await near.read(byte);
    timesMs.push(performance.now() - beganMs);
  }
  return medianOf(timesMs);
}
