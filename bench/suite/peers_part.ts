/**
 * The same puts for drafty and for others that people keep such data in, one after the other. They promise different
 * things when they answer, and each name says what.
 *
 * @module
 */
import { benchValue, runKvLoad } from "../../src/cli/commands/bench/load/mod.ts";
import { freePorts } from "../../src/platform/deno/net/free_ports.ts";
import { eventually } from "../../tests/chaos/waiting.ts";
import { loadCluster, USUAL_VALUE_BYTES, withCluster } from "./cluster_load.ts";
import { buildEtcdLoad, EtcdCluster, etcdProblem } from "./etcd_cluster.ts";
import { ETCD_CONNECTIONS } from "./etcd_part.ts";
import type { Context, Figure } from "./figures.ts";
import { buildGo, goFlags, goProblem, outputOf, run, Workshop } from "./programs.ts";

const HOST = "127.0.0.1";
const INFLIGHT = 256;
/** Few enough that ZooKeeper, which has to create a key before it can set it, has all of them after the warm-up. */
const KEYS = 1_000;
const LOAD = { inflight: INFLIGHT, keys: KEYS, "value-bytes": USUAL_VALUE_BYTES };
const ZOOKEEPER_JAR = "/usr/share/java/zookeeper.jar";
/** `redis-benchmark` takes a number of requests, and no time. */
const REDIS_PUTS_PER_SECOND = 100_000;

/** Resolves to the puts a second. */
type Measure = (seconds: number, workshop: Workshop) => Promise<number>;

const DRAFTY = "drafty (3 copies, synced on 2)";
const PEERS: readonly (readonly [name: string, measure: Measure])[] = [
  [DRAFTY, drafty],
  ["etcd (3 copies, synced on 2)", etcd],
  ["ZooKeeper (3 copies, synced on 2)", zooKeeper],
  ["NATS JetStream (3 copies, not synced)", nats],
  ["Redis, 256 connections (1 copy, synced)", redis(INFLIGHT)],
  ["Redis, 4 connections with pipelines (1 copy, synced)", redis(4)],
  ["Deno.openKv(file) (1 copy, as SQLite commits it)", denoKv],
];

/** Why they cannot be measured here, or undefined where they can. */
export async function peersProblem(): Promise<string | undefined> {
  for (const program of ["nats-server", "redis-server", "redis-benchmark", "java"]) {
    if (await outputOf(program, ["--version"]) === undefined) return `${program} is not installed`;
  }
  if (await Deno.stat(ZOOKEEPER_JAR).catch(() => undefined) === undefined) {
    return "ZooKeeper is not installed";
  }
  return await etcdProblem() ??
    await goProblem("github.com/nats-io/nats.go", "github.com/samuel/go-zookeeper/zk");
}

export async function measurePeers({ seconds, round, say }: Context): Promise<Figure[]> {
  const perSecond = new Map<string, number>();
  for (const [name, measure] of round % 2 === 0 ? PEERS : PEERS.toReversed()) {
    say(name);
    await using workshop = new Workshop();
    perSecond.set(name, await measure(seconds, workshop));
  }
  return [...perSecond].flatMap(([name, value]): Figure[] => [
    { name: `${name}: puts`, value, unit: "/s" },
    { name: `${name}: drafty beside it`, value: (perSecond.get(DRAFTY) ?? NaN) / value, unit: "×" },
  ]);
}

function drafty(seconds: number): Promise<number> {
  return withCluster(async (cluster) => {
    const load = { work: "put", inflight: INFLIGHT, seconds, keys: KEYS } as const;
    await loadCluster(cluster, load); // a new process still compiles
    return (await loadCluster(cluster, load)).perSecond;
  });
}

async function etcd(seconds: number, { folder }: Workshop): Promise<number> {
  await buildEtcdLoad(`${folder}/load`);
  await using cluster = await EtcdCluster.start(`${folder}/load`);
  return (await cluster.load({ ...LOAD, work: "put", connections: ETCD_CONNECTIONS, seconds })).per_s;
}

function zooKeeper(seconds: number, workshop: Workshop): Promise<number> {
  const ports = freePorts(HOST, 9);
  const servers = [1, 2, 3].map((id) => `server.${id}=${HOST}:${ports[id + 2]}:${ports[id + 5]}`);
  for (const id of [1, 2, 3]) {
    const folder = `${workshop.folder}/${id}`;
    const own = [`dataDir=${folder}`, `clientPortAddress=${HOST}`, `clientPort=${ports[id - 1]}`];
    const usual = ["tickTime=2000", "initLimit=10", "syncLimit=5", "admin.enableServer=false"];
    Deno.mkdirSync(folder);
    Deno.writeTextFileSync(`${folder}/myid`, `${id}`);
    Deno.writeTextFileSync(`${folder}/zoo.cfg`, [...own, ...usual, ...servers].join("\n"));
    workshop.start("java", [
      "-cp",
      ZOOKEEPER_JAR,
      "org.apache.zookeeper.server.quorum.QuorumPeerMain",
      `${folder}/zoo.cfg`,
    ]);
  }
  return loadWithGo("zookeeper", `${HOST}:${ports[2]}`, seconds, workshop);
}

function nats(seconds: number, workshop: Workshop): Promise<number> {
  const ports = freePorts(HOST, 6);
  const routes = ports.slice(3).map((port) => `nats://${HOST}:${port}`);
  for (const [at, cluster] of routes.entries()) {
    const own = { name: `n${at}`, addr: HOST, port: `${ports[at]}`, store_dir: `${workshop.folder}/${at}` };
    workshop.start("nats-server", [
      "-js",
      ...goFlags({ ...own, cluster, cluster_name: "bench", routes: routes.join() }),
    ]);
  }
  return loadWithGo("nats", `${HOST}:${ports[0]}`, seconds, workshop);
}

async function loadWithGo(
  system: string,
  address: string,
  seconds: number,
  { folder }: Workshop,
): Promise<number> {
  await buildGo("peers", `${folder}/load`);
  return Number(await run(`${folder}/load`, goFlags({ ...LOAD, system, address, seconds })));
}

function redis(connections: number): Measure {
  return async (seconds, workshop) => {
    const port = `${freePorts(HOST, 1)[0]}`;
    const settings = { bind: HOST, port, dir: workshop.folder, appendonly: "yes", appendfsync: "always" };
    workshop.start("redis-server", Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value]));
    await eventually("Redis to listen", 30_000, () => outputOf("redis-cli", ["-p", port, "ping"]));
    const load = `-p ${port} -t set -r ${KEYS} -d ${USUAL_VALUE_BYTES} -n ${seconds * REDIS_PUTS_PER_SECOND}`;
    const table = await run(
      "redis-benchmark",
      `${load} -c ${connections} -P ${INFLIGHT / connections} --csv`.split(" "),
    );
    return Number(/^"SET","([\d.]+)"/m.exec(table)?.[1]);
  };
}

async function denoKv(seconds: number, { folder }: Workshop): Promise<number> {
  using kv = await Deno.openKv(`${folder}/kv.sqlite`);
  const value = benchValue(USUAL_VALUE_BYTES);
  return (await runKvLoad(kv, { work: "set", inflight: INFLIGHT, seconds, keys: KEYS, value })).perSecond;
}
